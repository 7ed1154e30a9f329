//! The forms of a file with a key: the key alone, the JSON that a command printed with it, or the file of `skep dev`.

use std::path::{Path, PathBuf};

use serde::Deserialize;

/// The longest file with a key.
pub(super) const BYTES_MAX: u64 = 64 << 10;

/// The parts of `dev.json` that a client needs.
#[derive(Clone, Deserialize)]
pub(super) struct DevFile {
    pub(super) admin_key: String,
    pub(super) tenant: WithKey,
    pub(super) ca: Option<PathBuf>,
    pub(super) nodes: Vec<DevNode>,
}

/// An object with a key, as `skep init`, `skep key create` and `skep tenant create` print it, or with the token of
/// `skep login`.
#[derive(Clone, Deserialize)]
pub(super) struct WithKey {
    #[serde(alias = "access_token")]
    pub(super) api_key: String,
}

#[derive(Clone, Deserialize)]
pub(super) struct DevNode {
    pub(super) http: String,
}

impl DevFile {
    /// `None` for any other file; its errors are reported when its key is needed.
    pub(super) fn read(path: &Path) -> Option<Self> {
        // A pipe can be read only once.
        if path == Path::new("-") || !path.is_file() {
            return None;
        }
        serde_json::from_str(&formats::text::read(path, BYTES_MAX).ok()?.content).ok()
    }
}

impl std::fmt::Debug for DevFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("dev.json")
    }
}

/// The key in the text of a file; `None` if the text is something else.
pub(super) fn key_in(text: &str) -> Option<String> {
    if let Ok(WithKey { api_key }) = serde_json::from_str(text) {
        return Some(api_key);
    }
    let text = text.trim();
    let is_word = !text.starts_with('{') && !text.contains(char::is_whitespace);
    is_word.then(|| text.to_owned())
}

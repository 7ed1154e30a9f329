//! A root key in a file: 32 bytes in base64. The file is read for each use, so the key does not stay in memory.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use encryption::Key;

use super::reference::read_file;
use super::{RootKeyError, damaged, decode_key, refused};

pub(super) const KIND: &str = "file";
/// The purpose of the ciphertext, so that no other ciphertext of the same key is taken for a wrapped key.
const PLACE: &[u8] = b"wrapped key";

#[derive(Debug)]
pub(super) struct KeyFile {
    path: PathBuf,
}

impl KeyFile {
    pub(super) fn parse(path: &str) -> Result<Self, RootKeyError> {
        if path.is_empty() {
            return Err(refused("file: needs a path"));
        }
        Ok(Self { path: path.into() })
    }

    pub(super) async fn encrypt(&self, key: &[u8; 32]) -> Result<String, RootKeyError> {
        Ok(BASE64.encode(self.read().await?.encrypt(PLACE, key)))
    }

    pub(super) async fn decrypt(&self, text: &str) -> Result<[u8; 32], RootKeyError> {
        let bytes = BASE64.decode(text).map_err(|_| damaged())?;
        let Some(key) = self.read().await?.decrypt(PLACE, &bytes) else {
            let path = self.path.display();
            return Err(refused(format!("{path} is not the root key that wrapped the keys")));
        };
        key.try_into().map_err(|_| damaged())
    }

    async fn read(&self) -> Result<Key, RootKeyError> {
        let text = read_file(&self.path).await?;
        decode_key(text.trim()).map(Key::from).ok_or_else(|| {
            let path = self.path.display();
            refused(format!("{path} must contain 32 bytes in base64: openssl rand -base64 32"))
        })
    }
}

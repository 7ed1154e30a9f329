//! References to secrets, which a setting may have in place of its value.

use std::fmt;
use std::path::{Path, PathBuf};

use super::vault::Field;
use super::{RootKeyError, Variables, blocking, refused};

/// Largest file with a secret.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// `file:PATH`, `env:NAME` or `vault:URL/PATH#FIELD`.
pub struct Reference(Target);

enum Target {
    File(PathBuf),
    /// The value of a variable.
    Value(String),
    Vault(Box<Field>),
}

impl Reference {
    /// Whether the value of a setting has the form of a reference.
    #[must_use]
    pub fn is_one(text: &str) -> bool {
        matches!(text.split_once(':'), Some(("file" | "env" | "vault", _)))
    }

    /// Parses the value of a setting; `None` if it is no reference.
    pub fn parse(text: &str, variable: Variables<'_>) -> Result<Option<Self>, RootKeyError> {
        let target = match text.split_once(':') {
            Some(("file", path)) => Target::File(path.into()),
            Some(("env", name)) => {
                let unset = || refused(format!("the variable {name} is not set"));
                Target::Value(variable(name).ok_or_else(unset)?)
            }
            Some(("vault", field)) => Target::Vault(Box::new(Field::parse(field, variable)?)),
            Some(_) | None => return Ok(None),
        };
        Ok(Some(Self(target)))
    }

    /// Reads the secret, and blocks until then. It uses a thread of its own, because settings are loaded both
    /// inside and outside of a runtime.
    pub fn read(&self) -> Result<String, RootKeyError> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|error| RootKeyError::Unavailable(error.to_string()))?;
            runtime.block_on(self.0.read())
        };
        let secret = std::thread::scope(|scope| scope.spawn(run).join());
        let secret = secret.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        // An empty value would turn the feature off without a word.
        if secret.is_empty() {
            return Err(refused("the secret that it refers to is empty"));
        }
        Ok(secret)
    }
}

impl Target {
    async fn read(&self) -> Result<String, RootKeyError> {
        match self {
            Self::File(path) => read_file(path).await,
            Self::Value(value) => Ok(value.clone()),
            Self::Vault(field) => field.read().await,
        }
    }
}

/// Reads a file with a secret, without the line break at its end.
pub(super) async fn read_file(path: &Path) -> Result<String, RootKeyError> {
    let path = path.to_owned();
    blocking(move || match formats::text::read(&path, FILE_BYTES_MAX) {
        Ok(text) => Ok(text.content.trim_end_matches(['\r', '\n']).to_owned()),
        Err(error) => Err(refused(format!("{}: {error}", path.display()))),
    })
    .await
}

impl fmt::Debug for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reference")
    }
}

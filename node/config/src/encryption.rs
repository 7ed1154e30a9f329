//! The settings `encryption.*`: where the root key is.

use backup::S3;
use base::root_key::{RootKeySettings, RootKeys};
use serde::Deserialize;

use crate::ConfigError;
use crate::secrets::Secrets;

/// The settings `encryption.*`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Encryption {
    root_key: String,
    previous_root_key: String,
    /// The parsed form of the settings.
    #[serde(skip)]
    pub root_keys: RootKeys,
}

impl Encryption {
    pub(crate) fn parse(&mut self, s3: &S3, secrets: &Secrets<'_>) -> Result<(), ConfigError> {
        let settings = RootKeySettings {
            root_key: &self.root_key,
            previous_root_key: &self.previous_root_key,
            credentials_file: &s3.credentials_file,
        };
        self.root_keys = RootKeys::parse(settings, &|name| secrets.variable(name))?;
        Ok(())
    }
}

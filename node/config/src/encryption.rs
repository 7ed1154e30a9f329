//! The settings `encryption.*` and `kms.*`: where the root key is, and the credentials for it.

use backup::S3;
use base::credentials::{CredentialSettings, RoleSettings};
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

/// The settings `kms.*`. If none is set, KMS gets the credentials of S3.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kms {
    credentials_file: String,
    role: RoleSettings,
}

impl Encryption {
    pub(crate) fn parse(
        &mut self,
        kms: &Kms,
        s3: &S3,
        secrets: &Secrets<'_>,
    ) -> Result<(), ConfigError> {
        let credentials = if *kms != Kms::default() || secrets.has_keys("kms") {
            CredentialSettings {
                section: "kms",
                file: &kms.credentials_file,
                role: Some(&kms.role),
            }
        } else {
            s3.credentials()
        };
        let variable = |name: &str| secrets.variable_for(credentials.section, name);
        let settings = RootKeySettings {
            root_key: &self.root_key,
            previous_root_key: &self.previous_root_key,
            credentials,
        };
        self.root_keys = RootKeys::parse(settings, &variable)?;
        Ok(())
    }
}

//! The settings that are or contain a secret. Each may be a reference, which is read when the settings are loaded.

use std::collections::BTreeMap;

use base::root_key::{Reference, RootKeyError};
use serde::Deserialize;
use toml::{Table, Value};

use crate::{ConfigError, Sources, place};

/// The settings that are a secret, apart from [`AWS`].
const KEYS: [&str; 4] =
    ["answers.key", "inference.embeddings_key", "payments.api_key", "payments.webhook_secret"];
/// The settings that are a URL, which may have a password.
pub(crate) const URLS: [&str; 1] = ["mail.url"];
/// The sections that have credentials for AWS.
const AWS_SECTIONS: [&str; 2] = ["s3", "kms"];
/// The credentials in such a section, each with the variable that it replaces.
const AWS: [(&str, &str); 3] = [
    ("access_key_id", "AWS_ACCESS_KEY_ID"),
    ("secret_access_key", "AWS_SECRET_ACCESS_KEY"),
    ("session_token", "AWS_SESSION_TOKEN"),
];

/// The value of a secret setting, which `{:?}` does not show.
#[derive(Clone, Default, Deserialize)]
pub struct Secret(String);

/// The environment, in which the credentials of the settings replace those of the variables.
pub(crate) struct Secrets<'a> {
    environment: &'a [(String, String)],
    /// For each section that has credentials, their values by the names of the variables.
    aws: BTreeMap<&'static str, BTreeMap<&'static str, String>>,
}

impl Secret {
    /// The secret; `None` if it is not set.
    #[must_use]
    pub fn expose(&self) -> Option<&str> {
        Some(self.0.as_str()).filter(|secret| !secret.is_empty())
    }
}

impl<'a> Secrets<'a> {
    /// Takes the credentials for AWS out of a table of all settings, and reads those that are references.
    pub(crate) fn take(table: &mut Table, sources: &'a Sources<'_>) -> Result<Self, ConfigError> {
        let mut secrets = Self { environment: &sources.environment, aws: BTreeMap::new() };
        for section in AWS_SECTIONS {
            if let Some(Value::Table(settings)) = table.get_mut(section) {
                secrets.take_keys(section, settings)?;
            }
        }
        Ok(secrets)
    }

    /// Replaces the other references in a table of all settings by their secrets.
    pub(crate) fn resolve(&self, table: &mut Table) -> Result<(), ConfigError> {
        for key in KEYS.into_iter().chain(URLS) {
            if let Some(Value::String(text)) = place(table, key) {
                *text = self.read(key, text)?;
            }
        }
        Ok(())
    }

    pub(crate) fn has_keys(&self, section: &str) -> bool {
        self.aws.contains_key(section)
    }

    /// A variable as the service of a section sees it.
    pub(crate) fn variable_for(&self, section: &str, name: &str) -> Option<String> {
        let of_settings = self.aws.get(section).and_then(|keys| keys.get(name));
        of_settings.cloned().or_else(|| self.variable(name))
    }

    fn variable(&self, name: &str) -> Option<String> {
        let found = self.environment.iter().find(|(variable, _)| variable == name);
        found.map(|(_, value)| value.clone())
    }

    fn take_keys(
        &mut self,
        section: &'static str,
        settings: &mut Table,
    ) -> Result<(), ConfigError> {
        let mut keys = Vec::new();
        for (name, variable) in AWS {
            let Some(Value::String(text)) = settings.remove(name) else { continue };
            keys.push((variable, self.read(&format!("{section}.{name}"), &text)?));
        }
        let is_set: Vec<bool> = keys.iter().map(|(_, value)| !value.is_empty()).collect();
        let has_file = settings["credentials_file"].as_str() != Some("");
        let has_role = settings["role"]["source"].as_str() != Some("none");
        if has_role && (has_file || is_set.contains(&true)) {
            return Err(ConfigError::Value(format!(
                "set {section}.role.source without {section}.credentials_file and {section}.access_key_id"
            )));
        }
        match is_set[..] {
            [false, false, false] => Ok(()),
            [true, true, _] if !has_file => {
                self.aws.insert(section, keys.into_iter().collect());
                Ok(())
            }
            _ => Err(ConfigError::Value(format!(
                "set {section}.access_key_id and {section}.secret_access_key together, and without \
                 {section}.credentials_file"
            ))),
        }
    }

    fn read(&self, key: &str, text: &str) -> Result<String, RootKeyError> {
        let secret = match Reference::parse(text, &|name| self.variable(name)) {
            Ok(Some(reference)) => reference.read(),
            Ok(None) => Ok(text.to_owned()),
            Err(error) => Err(error),
        };
        secret.map_err(|error| error.about(key))
    }
}

/// The keys of the settings whose whole value is a secret.
pub(crate) fn keys() -> impl Iterator<Item = String> {
    let aws = AWS_SECTIONS
        .into_iter()
        .flat_map(|section| AWS.map(|(name, _)| format!("{section}.{name}")));
    KEYS.into_iter().map(str::to_owned).chain(aws)
}

impl From<RootKeyError> for ConfigError {
    fn from(error: RootKeyError) -> Self {
        match error {
            RootKeyError::Unavailable(why) => Self::Unavailable(why),
            RootKeyError::Refused(why) => Self::Value(why),
        }
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

#[cfg(test)]
mod tests {
    use crate::{Config, load, mask_passwords, merged};

    use super::*;

    fn sources(flags: &[(&str, &str)]) -> Sources<'static> {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let environment = [("SECRET", "hidden"), ("EMPTY", "")].iter().map(owned).collect();
        Sources { environment, flags: flags.iter().map(owned).collect(), ..Sources::default() }
    }

    fn loaded(flags: &[(&str, &str)]) -> Result<Config, String> {
        let loaded = load(&sources(flags)).map_err(|error| error.to_string());
        assert!(!format!("{loaded:?}").contains("hidden"), "{loaded:?}");
        loaded
    }

    #[test]
    fn a_reference_is_replaced_by_its_secret_and_a_broken_one_names_its_setting() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "hidden\n").unwrap();
        let in_file = format!("file:{}", file.path().display());
        for (text, wanted) in [
            ("hidden", Ok("hidden")),
            ("env:SECRET", Ok("hidden")),
            (&in_file, Ok("hidden")),
            ("env:ABSENT", Err("answers.key: the variable ABSENT is not set")),
            ("env:EMPTY", Err("answers.key: the secret that it refers to is empty")),
            ("vault:https://vault.example/a", Err("answers.key: must be vault:URL/PATH#FIELD")),
            ("vault:https://vault.example/a#b", Err("answers.key: VAULT_TOKEN is not set")),
        ] {
            let key = loaded(&[("answers.key", text)]).map(|config| config.answers.key);
            assert_eq!(key.as_ref().map(|key| &*key.0).map_err(String::as_str), wanted);
        }
    }

    #[test]
    fn credentials_in_the_settings_reach_the_bucket_and_must_be_complete() {
        let bucket = ("backup.location", "s3://backups");
        let id = ("s3.access_key_id", "AKIA");
        let config = loaded(&[bucket, id, ("s3.secret_access_key", "env:SECRET")]).unwrap();
        assert_eq!(config.backup.parsed_location.unwrap().check(), Ok(()));
        assert!(loaded(&[bucket, id]).unwrap_err().contains("together"));
    }

    #[test]
    fn the_keys_of_kms_do_not_reach_the_bucket_and_exclude_a_role() {
        let id = ("kms.access_key_id", "AKIA");
        let secret = ("kms.secret_access_key", "hidden");
        let config = loaded(&[id, secret, ("backup.location", "s3://backups")]).unwrap();
        assert!(config.backup.parsed_location.unwrap().check().is_err());
        let error = loaded(&[id, secret, ("kms.role.source", "container")]).unwrap_err();
        assert!(error.starts_with("set kms.role.source without"), "{error}");
    }

    #[test]
    fn a_table_shows_references_and_no_secrets() {
        let flags = [("answers.key", "hidden"), ("s3.secret_access_key", "env:SECRET")];
        let mut settings = merged(&sources(&flags)).unwrap();
        mask_passwords(&mut settings);
        assert_eq!(settings["answers"]["key"].as_str(), Some("…"));
        assert_eq!(settings["s3"]["secret_access_key"].as_str(), Some("env:SECRET"));
    }

    #[test]
    fn a_syntax_error_does_not_quote_the_line_of_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "[s3]\nsecret_access_key = hidden\n").unwrap();
        let error = load(&Sources { file: Some(file.path()), ..Sources::default() }).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("line 2") && !error.contains("hidden"), "{error}");
    }
}

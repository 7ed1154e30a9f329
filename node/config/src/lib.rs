//! Settings of a node: the embedded defaults, overridden by a file, the environment and flags. The defaults list
//! every key; any other key is a mistake.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use backup::{BackupLocation, S3};
use base::root_key::RootKeys;
use formats::text::{self, TextError};
use inference::EngineChoice;
use protocol::addresses::Addresses;
use protocol::nodes::{SHARDS, SHARDS_MAX};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

pub mod certificates;
mod documents;
mod earlier;
mod encryption;
mod environment;
mod front_door;
mod passwords;
mod payments;
mod people;
mod secrets;
mod tls;

pub use documents::{Answers, Ocr};
pub use earlier::put_earlier_first;
pub use encryption::{Encryption, Kms};
pub use environment::{
    Meaning, Variables, WITHOUT_FLAG, boolean, environment, is_service, set_lines,
};
pub use front_door::{Limiter, ProxyHeader};
pub use passwords::{is_secret, mask_passwords, without_passwords};
pub use payments::{PaymentProvider, Payments};
pub use people::{Auth, Mail};
pub use secrets::Secret;
pub use tls::{ClientAuth, PlainHttp, Tls};

use secrets::Secrets;

/// Every setting with its default and a comment.
pub const DEFAULTS: &str = include_str!("../../config.default.toml");
/// Lifetime of a certificate: long enough for a few failed renewals, short enough to make it worthless to thieves.
const CERTIFICATE_S: RangeInclusive<u32> = 6..=30 * 24 * 3600;
/// Largest file with settings.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The settings of a node.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub node: Node,
    pub cluster: Cluster,
    pub inference: Inference,
    pub cache: Cache,
    pub http: Http,
    pub log: Log,
    pub traces: Traces,
    pub storage: Storage,
    pub encryption: Encryption,
    pub kms: Kms,
    pub backup: Backup,
    pub uploads: Uploads,
    pub s3: S3,
    pub audit: Audit,
    pub ocr: Ocr,
    pub answers: Answers,
    pub fetch: Fetch,
    pub outbox: Outbox,
    pub auth: Auth,
    pub mail: Mail,
    pub payments: Payments,
    #[serde(skip)]
    pub remarks: Remarks,
}

/// Remarks for operators about sources of valid settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remarks {
    /// Variables that look like settings and belong to other programs.
    pub ignored: Vec<String>,
    /// The encoding of the file, if it is not UTF-8.
    pub encoding: Option<String>,
}

/// The settings `node.*`: the addresses of this node.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    pub http: String,
    pub peer: String,
    pub advertise_http: String,
    pub advertise_peer: String,
    pub certificate_ttl_s: u32,
    pub labels: String,
    pub weight: u32,
}

/// The settings `cluster.*`: how long a node may be away before its replicas are replaced.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    pub shards: u32,
    pub replace_after_s: u32,
    pub clock_jump_max_s: u32,
}

/// The settings `inference.*`: how this node runs models.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inference {
    pub engine: EngineChoice,
    pub library: String,
    pub slots: u16,
    pub delay_ms: u32,
    pub models_memory_mib: u32,
    pub batch_mib: u32,
    pub batch_timeout_s: u16,
    pub embeddings_endpoint: String,
    pub embeddings_key: Secret,
}

/// The result cache.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cache {
    pub memory_mib: u32,
    pub disk_mib: u32,
    pub ttl_s: u32,
}

/// The client port.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Http {
    pub connections_max: u32,
    pub shutdown_timeout_s: u16,
    pub console: bool,
    /// Without a slash at the end; empty if it is not set.
    #[serde(deserialize_with = "front_door::public_url")]
    pub public_url: String,
    #[serde(deserialize_with = "front_door::cors_origins")]
    pub cors_origins: Vec<String>,
    #[serde(deserialize_with = "front_door::trusted_proxies")]
    pub trusted_proxies: Addresses,
    pub proxy_header: ProxyHeader,
    pub tls: Tls,
}

/// Checkpoints, log and blobs.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Storage {
    pub checkpoint_log_mib: u16,
    pub checkpoint_interval_s: u16,
    pub log_retained_entries: u32,
    pub cache_mib: u16,
    pub blob_gc_interval_s: u32,
    pub blob_scrub_interval_s: u32,
    pub erase_within_s: u32,
    pub reserve_mib: u32,
}

/// Uploads of files.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Uploads {
    pub location: String,
    /// The parsed form of `location`.
    #[serde(skip)]
    pub parsed_location: Option<BackupLocation>,
}

/// The settings `backup.*`: where backups go, how often they are made, and how many are kept.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    pub location: String,
    /// The parsed form of `location`.
    #[serde(skip)]
    pub parsed_location: Option<BackupLocation>,
    pub region_location: String,
    #[serde(skip)]
    pub parsed_region_location: Option<BackupLocation>,
    pub interval_s: u32,
    pub retained_backups: u32,
}

/// Requests to URLs that tenants name.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fetch {
    pub allow: fetch::outbound::AllowList,
    pub timeout_s: u16,
    pub max_mib: u16,
    pub host_rate: u32,
    pub render_socket: String,
    pub render_as_same_user: bool,
}

/// Delivery of callbacks.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Outbox {
    pub dead_after_s: u32,
}

/// The settings `log.*`, for the diagnostic log (not the Raft log).
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Log {
    pub format: LogFormat,
    pub filter: String,
}

/// Traces of requests.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    pub endpoint: String,
    pub sampled_per_mille: u32,
}

/// The settings `audit.*`, for the audit records of API calls.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Audit {
    pub reads_per_mille: u32,
}

/// Format of log lines.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Json,
    Pretty,
}

/// What is wrong with the settings.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("{file}: {cause}")]
    Unreadable { file: String, cause: TextError },
    #[error("{source_name}: {cause}")]
    Syntax { source_name: String, cause: String },
    #[error("{source_name}: unknown key {key}{}", hint(.nearest.as_deref()))]
    Unknown { source_name: String, key: String, nearest: Option<String> },
    #[error("{source_name}: {key} must be {wanted}")]
    Type { source_name: String, key: String, wanted: &'static str },
    #[error("{0}")]
    Value(String),
    /// The service with a secret is down; a retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

fn hint(nearest: Option<&str>) -> String {
    nearest.map_or(String::new(), |key| format!("; did you mean {key}?"))
}

/// The sources that override the defaults, weakest first.
#[derive(Debug, Default)]
pub struct Sources<'a> {
    pub file: Option<&'a Path>,
    pub environment: Vec<(String, String)>,
    /// The variables of the command line, which are no settings.
    pub flag_variables: BTreeSet<String>,
    /// `section.key=value`, in order.
    pub flags: Vec<(String, String)>,
}

/// The settings that result from all sources.
pub fn load(sources: &Sources<'_>) -> Result<Config, ConfigError> {
    let (mut table, remarks) = merged_with_remarks(sources)?;
    let secrets = Secrets::take(&mut table, sources)?;
    secrets.resolve(&mut table)?;
    let mut config: Config = table.try_into().map_err(in_types)?;
    config.remarks = remarks;
    if !CERTIFICATE_S.contains(&config.node.certificate_ttl_s) {
        let least = CERTIFICATE_S.start();
        let most = CERTIFICATE_S.end();
        let wrong = format!("node.certificate_ttl_s must be {least} to {most}");
        return Err(ConfigError::Value(wrong));
    }
    if !(SHARDS..=SHARDS_MAX).contains(&config.cluster.shards) {
        return Err(ConfigError::Value(format!("cluster.shards must be {SHARDS} to {SHARDS_MAX}")));
    }
    config.http.tls.check()?;
    config.mail.parse()?;
    config.payments.check()?;
    config.encryption.parse(&config.kms, &config.s3, &secrets)?;
    config.uploads.parsed_location = match config.uploads.location.as_str() {
        "" => None,
        bucket if bucket.starts_with("s3://") => {
            Some(parse_location("uploads.location", bucket, &config.s3, &secrets)?)
        }
        _ => {
            return Err(ConfigError::Value(
                "uploads.location must be s3://BUCKET/PREFIX".to_owned(),
            ));
        }
    };
    if config.backup.location.is_empty() {
        let key = match &config.backup {
            Backup { interval_s: 1.., .. } => "interval_s",
            Backup { region_location, .. } if !region_location.is_empty() => "region_location",
            Backup { .. } => return Ok(config),
        };
        return Err(ConfigError::Value(format!("backup.{key} needs backup.location")));
    }
    let parse = |text| parse_location("backup.region_location", text, &config.s3, &secrets);
    let of_region = Some(config.backup.region_location.as_str()).filter(|text| !text.is_empty());
    config.backup.parsed_region_location = of_region.map(parse).transpose()?;
    config.backup.parsed_location =
        Some(parse_location("backup.location", &config.backup.location, &config.s3, &secrets)?);
    Ok(config)
}

/// The location of backups that a flag names, with the settings to reach it. No other settings are checked,
/// because they may be meant for another machine.
pub fn backup_location(
    flag: &str,
    text: &str,
    sources: &Sources<'_>,
) -> Result<BackupLocation, ConfigError> {
    let mut table = merged(sources)?;
    let secrets = Secrets::take(&mut table, sources)?;
    parse_location(flag, text, &section(&mut table, "s3")?, &secrets)
}

/// The root keys, for a restore. As with [`backup_location`], no other settings are checked.
pub fn root_keys(sources: &Sources<'_>) -> Result<RootKeys, ConfigError> {
    let mut table = merged(sources)?;
    let secrets = Secrets::take(&mut table, sources)?;
    let mut encryption: Encryption = section(&mut table, "encryption")?;
    encryption.parse(&section(&mut table, "kms")?, &section(&mut table, "s3")?, &secrets)?;
    Ok(encryption.root_keys)
}

fn section<T: DeserializeOwned>(table: &mut Table, name: &str) -> Result<T, ConfigError> {
    let missing = || ConfigError::Value(format!("there are no settings {name}"));
    table.remove(name).ok_or_else(missing)?.try_into().map_err(in_types)
}

fn parse_location(
    key: &str,
    text: &str,
    s3: &S3,
    secrets: &Secrets<'_>,
) -> Result<BackupLocation, ConfigError> {
    let place = BackupLocation::parse(text, s3, &|name| secrets.variable_for("s3", name));
    place.map_err(|error| ConfigError::Value(format!("{key}: {error}")))
}

fn in_types(error: toml::de::Error) -> ConfigError {
    ConfigError::Value(error.message().to_owned())
}

/// The settings that result from all sources, as a table with every key.
pub fn merged(sources: &Sources<'_>) -> Result<Table, ConfigError> {
    merged_with_remarks(sources).map(|(table, _)| table)
}

fn merged_with_remarks(sources: &Sources<'_>) -> Result<(Table, Remarks), ConfigError> {
    let mut table: Table = parse("built-in defaults", DEFAULTS)?;
    let variables = Variables::new(&table, sources.flag_variables.clone());
    let mut remarks = Remarks::default();
    if let Some(path) = sources.file {
        let file = path.display().to_string();
        let text = text::read(path, FILE_BYTES_MAX)
            .map_err(|cause| ConfigError::Unreadable { file: file.clone(), cause })?;
        overlay(&mut table, &parse(&file, &text.content)?, &file)?;
        remarks.encoding = text.encoding;
    }
    let mut settings = Vec::new();
    for (name, value) in &sources.environment {
        match variables.meaning(name, value) {
            Meaning::Setting(key) => settings.push((key, value, name)),
            Meaning::Misspelt => {
                let key = name.trim_start_matches("SKEP_").to_lowercase();
                return Err(unknown(&table, &key, name));
            }
            Meaning::Foreign => remarks.ignored.push(name.clone()),
            Meaning::None => {}
        }
    }
    remarks.ignored.sort();
    put_earlier_first(&mut settings, |(key, ..)| key);
    for (key, value, name) in settings {
        set(&mut table, &key, value, name)?;
    }
    for (key, value) in &sources.flags {
        set(&mut table, key, value, "--set")?;
    }
    Ok((table, remarks))
}

fn parse(source_name: &str, text: &str) -> Result<Table, ConfigError> {
    text.parse().map_err(|error: toml::de::Error| {
        let cause = passwords::without_secret_lines(&error.to_string());
        let cause = without_passwords(&cause).trim_end().replace('\n', " ");
        ConfigError::Syntax { source_name: source_name.to_owned(), cause }
    })
}

fn overlay(table: &mut Table, over: &Table, source_name: &str) -> Result<(), ConfigError> {
    let mut settings = settings(over, "");
    put_earlier_first(&mut settings, |(key, _)| key);
    for (key, value) in settings {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            Value::Boolean(flag) => flag.to_string(),
            Value::Float(_) | Value::Datetime(_) | Value::Array(_) | Value::Table(_) => {
                return Err(unknown(table, &key, source_name));
            }
        };
        set(table, &key, &text, source_name)?;
    }
    Ok(())
}

/// The settings in a table and the tables in it. `prefix` is the key of the table with a dot.
fn settings<'t>(table: &'t Table, prefix: &str) -> Vec<(String, &'t Value)> {
    let mut found = Vec::new();
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        match value.as_table() {
            Some(table) => found.extend(settings(table, &format!("{key}."))),
            None => found.push((key, value)),
        }
    }
    found
}

/// Sets a key, given by its current or an earlier name, in the type of its default.
fn set(table: &mut Table, key: &str, text: &str, source_name: &str) -> Result<(), ConfigError> {
    let Some(place) = place(table, earlier::current(key)) else {
        return Err(unknown(table, key, source_name));
    };
    let source_name = source_name.to_owned();
    let key = key.to_owned();
    *place = environment::typed(place, text).map_err(|wanted| ConfigError::Type {
        source_name,
        key,
        wanted,
    })?;
    Ok(())
}

/// The value of a setting.
fn place<'t>(table: &'t mut Table, key: &str) -> Option<&'t mut Value> {
    match key.split_once('.') {
        Some((section, rest)) => place(table.get_mut(section)?.as_table_mut()?, rest),
        None => table.get_mut(key).filter(|value| !value.is_table()),
    }
}

fn keys(table: &Table) -> Vec<String> {
    settings(table, "").into_iter().map(|(key, _)| key).collect()
}

fn unknown(table: &Table, key: &str, source_name: &str) -> ConfigError {
    let known = keys(table).into_iter().chain(earlier::keys());
    let nearest = known.min_by_key(|known| distance(known, key));
    let nearest = nearest.map(|known| earlier::current(&known).to_owned());
    ConfigError::Unknown { source_name: source_name.to_owned(), key: key.to_owned(), nearest }
}

/// Levenshtein distance, to suggest the nearest name.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(x != *y);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests;

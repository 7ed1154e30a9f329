//! Backup locations, as a setting names them: a directory, or a prefix of a bucket. A parsed location can be opened.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::credentials::{CredentialSettings, Credentials, CredentialsError, RoleSettings};
use object_store::client::HttpClient;
use serde::Deserialize;

/// Allowed values of `s3.timeout_s`: the time that a request may take in addition to its transfer time.
const TIMEOUT_S: std::ops::RangeInclusive<u16> = 1..=300;
/// Maximum length of a bucket name.
const BUCKET_BYTES_MAX: usize = 63;

/// The settings `s3.*`: how an S3 service is reached.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct S3 {
    /// Empty selects the endpoint of AWS in the region.
    pub endpoint: String,
    pub region: String,
    /// Whether the bucket name is in the path or in the host name.
    pub path_style: bool,
    /// Allows `http://` to a loopback address.
    pub plain_http: bool,
    /// Empty selects the environment variables.
    pub credentials_file: String,
    pub role: RoleSettings,
    pub timeout_s: u16,
}

/// Why a location or the S3 settings are invalid. The text does not repeat the value, which may contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupLocationError {
    #[error("must be an absolute path or s3://BUCKET/PREFIX")]
    Unknown,
    #[error("s3://BUCKET/PREFIX: the bucket must be 3 to 63 letters, digits, dots, - and _")]
    Bucket,
    #[error("s3://BUCKET/PREFIX: the prefix must be words of letters, digits, and . _ - = +")]
    Prefix,
    #[error("s3.endpoint must be https://HOST or https://HOST:PORT, without anything else")]
    Endpoint,
    #[error("s3.endpoint: http needs s3.plain_http, and a loopback address such as 127.0.0.1")]
    PlainHttp,
    #[error("s3.region must be letters, digits and -")]
    Region,
    #[error("s3.timeout_s must be {} to {}", TIMEOUT_S.start(), TIMEOUT_S.end())]
    Timeout,
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
}

/// A location of backups. Clones share their state.
#[derive(Debug, Clone)]
pub enum BackupLocation {
    Directory(PathBuf),
    Bucket(Arc<Bucket>),
}

/// A prefix of a bucket, and how the bucket is reached.
pub struct Bucket {
    pub(super) name: String,
    /// Without slashes at its ends; may be empty.
    pub(super) prefix: String,
    pub(super) region: String,
    pub(super) path_style: bool,
    pub(super) endpoint: Option<Endpoint>,
    pub(super) credentials: Credentials,
    pub(super) timeout: Duration,
    /// Shared by all requests of the process, so that connections are reused.
    pub(super) client: OnceLock<HttpClient>,
}

/// Address of an S3 service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) tls: bool,
    /// Host, with the port if it is not the default one.
    pub(super) authority: String,
}

impl S3 {
    #[must_use]
    pub fn credentials(&self) -> CredentialSettings<'_> {
        CredentialSettings { section: "s3", file: &self.credentials_file, role: Some(&self.role) }
    }
}

impl BackupLocation {
    /// Checks that there are credentials, so that a mistake is reported when a node starts and not by a backup at
    /// night. Reads a small file.
    pub fn check(&self) -> Result<(), CredentialsError> {
        match self {
            Self::Directory(_) => Ok(()),
            Self::Bucket(bucket) => bucket.credentials.provider().map(drop),
        }
    }

    /// Parses a location; `variable` reads an environment variable.
    pub fn parse(
        text: &str,
        s3: &S3,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, BackupLocationError> {
        let Some(rest) = text.strip_prefix("s3://") else {
            let dir = PathBuf::from(text);
            return if dir.is_absolute() {
                Ok(Self::Directory(dir))
            } else {
                Err(BackupLocationError::Unknown)
            };
        };
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let named = (3..=BUCKET_BYTES_MAX).contains(&name.len());
        if !named
            || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        {
            return Err(BackupLocationError::Bucket);
        }
        let region = s3.region.clone();
        if region.is_empty() || !region.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-') {
            return Err(BackupLocationError::Region);
        }
        if !TIMEOUT_S.contains(&s3.timeout_s) {
            return Err(BackupLocationError::Timeout);
        }
        Ok(Self::Bucket(Arc::new(Bucket {
            name: name.to_owned(),
            prefix: prefix_of(prefix)?,
            region,
            path_style: s3.path_style,
            endpoint: Endpoint::parse(&s3.endpoint, s3.plain_http)?,
            credentials: Credentials::select(s3.credentials(), &s3.region, variable)?,
            timeout: Duration::from_secs(u64::from(s3.timeout_s)),
            client: OnceLock::new(),
        })))
    }
}

/// Accepts only one spelling of a prefix, and only characters that a listing returns as they were written.
fn prefix_of(text: &str) -> Result<String, BackupLocationError> {
    let prefix = text.strip_suffix('/').unwrap_or(text);
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-=+".contains(&byte);
    let is_word = |word: &str| !matches!(word, "" | "." | "..") && word.bytes().all(plain);
    if prefix.is_empty() || prefix.split('/').all(is_word) {
        return Ok(prefix.to_owned());
    }
    Err(BackupLocationError::Prefix)
}

impl Endpoint {
    fn parse(text: &str, plain_http: bool) -> Result<Option<Self>, BackupLocationError> {
        if text.is_empty() {
            return Ok(None);
        }
        let (tls, rest) = match (text.strip_prefix("https://"), text.strip_prefix("http://")) {
            (Some(rest), _) => (true, rest),
            (None, Some(rest)) => (false, rest),
            (None, None) => return Err(BackupLocationError::Endpoint),
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        // Rejects users, paths, queries and blanks: a password would appear in every error message.
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        if authority.is_empty() || !authority.bytes().all(plain) {
            return Err(BackupLocationError::Endpoint);
        }
        let allowed = tls || (plain_http && is_loopback(authority));
        if !allowed {
            return Err(BackupLocationError::PlainHttp);
        }
        Ok(Some(Self { tls, authority: authority.to_owned() }))
    }

    /// The URL of the service, with the bucket in the host name if it is not in the path.
    pub(super) fn url(&self, bucket: Option<&str>) -> String {
        let scheme = if self.tls { "https" } else { "http" };
        let authority = &self.authority;
        match bucket {
            Some(bucket) => format!("{scheme}://{bucket}.{authority}"),
            None => format!("{scheme}://{authority}"),
        }
    }
}

/// Accepts only IP addresses, because a host name may resolve to any address.
fn is_loopback(authority: &str) -> bool {
    let bare = authority.trim_matches(['[', ']']);
    let address = authority.parse::<SocketAddr>().map(|address| address.ip());
    address.or_else(|_| bare.parse::<IpAddr>()).is_ok_and(|address| address.is_loopback())
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(dir) => write!(f, "{}", dir.display()),
            Self::Bucket(bucket) => write!(f, "{bucket:?}"),
        }
    }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.name, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn s3() -> S3 {
        S3 {
            endpoint: "https://s3.example:9000".to_owned(),
            region: "us-east-1".to_owned(),
            path_style: true,
            plain_http: false,
            credentials_file: String::new(),
            role: Default::default(),
            timeout_s: 30,
        }
    }

    fn parse(text: &str, s3: &S3) -> Result<String, BackupLocationError> {
        let variable = |name: &str| Some(format!("value of {name}"));
        BackupLocation::parse(text, s3, &variable).map(|location| location.to_string())
    }

    #[test]
    fn a_place_is_an_absolute_path_or_a_prefix_of_a_bucket() {
        for (text, wanted) in [
            ("/mnt/backups", Ok("/mnt/backups")),
            ("s3://backups", Ok("s3://backups/")),
            ("s3://backups/", Ok("s3://backups/")),
            ("s3://backups/skep/prod/", Ok("s3://backups/skep/prod")),
            ("backups", Err(BackupLocationError::Unknown)),
            ("gs://backups", Err(BackupLocationError::Unknown)),
            ("s3://", Err(BackupLocationError::Bucket)),
            ("s3://key:secret@backups/skep", Err(BackupLocationError::Bucket)),
            ("s3://backups//skep", Err(BackupLocationError::Prefix)),
            ("s3://backups/../skep", Err(BackupLocationError::Prefix)),
            ("s3://backups/a b", Err(BackupLocationError::Prefix)),
            ("s3://backups/skep?token=x", Err(BackupLocationError::Prefix)),
        ] {
            assert_eq!(parse(text, &s3()), wanted.map(str::to_owned), "{text}");
        }
    }

    #[test]
    fn http_is_for_this_machine_and_only_where_it_is_allowed() {
        for (endpoint, plain_http, wanted) in [
            ("", false, Ok(())),
            ("https://s3.example", false, Ok(())),
            ("https://[::1]:9000/", false, Ok(())),
            ("http://127.0.0.1:9000", true, Ok(())),
            ("http://[::1]:9000", true, Ok(())),
            ("http://127.0.0.1:9000", false, Err(BackupLocationError::PlainHttp)),
            ("http://10.0.0.1:9000", true, Err(BackupLocationError::PlainHttp)),
            ("http://localhost:9000", true, Err(BackupLocationError::PlainHttp)),
            ("http://127.0.0.1.example", true, Err(BackupLocationError::PlainHttp)),
            ("https://key:secret@s3.example", false, Err(BackupLocationError::Endpoint)),
            ("https://s3.example/path", false, Err(BackupLocationError::Endpoint)),
            ("s3.example", true, Err(BackupLocationError::Endpoint)),
        ] {
            let s3 = S3 { endpoint: endpoint.to_owned(), plain_http, ..s3() };
            assert_eq!(parse("s3://backups/skep", &s3).map(drop), wanted, "{endpoint}");
        }
    }

    #[test]
    fn a_bucket_needs_credentials_and_a_directory_needs_none() {
        let none = |_: &str| None;
        let check = |text: &str| BackupLocation::parse(text, &s3(), &none).unwrap().check();
        assert_eq!(check("s3://backups/skep"), Err(CredentialsError::None));
        assert_eq!(check("/mnt/backups"), Ok(()));
    }
}

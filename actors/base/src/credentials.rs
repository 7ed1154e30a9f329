//! Credentials for an S3 service or KMS. Invariants: no error or `{:?}` output contains a secret, and a file that other
//! users can access is rejected.

use std::fmt;
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};

mod role;

pub use role::{Role, RoleError, RoleSettings, RoleSource};

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
/// Maximum length of the file; session tokens have a few KiB.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Permissions of the group and of other users.
const OTHERS: u32 = 0o077;
/// Permission of the group to read.
const GROUP_READS: u32 = 0o040;
const ROOT: u32 = 0;

/// Why there are no credentials. The text names files, lines and variables, but never their content.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CredentialsError {
    #[error(
        "there are no credentials: set {KEY_ID} and {SECRET}, or s3.credentials_file, or s3.role.source"
    )]
    None,
    #[error("{0} has a character that cannot be in a header")]
    Unprintable(&'static str),
    #[error("{0}.credentials_file must be an absolute path")]
    Relative(&'static str),
    #[error(transparent)]
    Role(#[from] RoleError),
    #[error("{}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: String },
    #[error("{}: others than its owner can read it (mode {mode:o}); run chmod 600", path.display())]
    Open { path: PathBuf, mode: u32 },
    #[error("{}, line {line}: {what}", path.display())]
    Line { path: PathBuf, line: usize, what: &'static str },
    #[error("{} has no {what}", path.display())]
    Lacks { path: PathBuf, what: &'static str },
}

/// The settings that select the credentials for one service.
#[derive(Debug, Clone, Copy, Default)]
pub struct CredentialSettings<'a> {
    /// `s3` or `kms`, for errors.
    pub section: &'static str,
    pub file: &'a str,
    pub role: Option<&'a RoleSettings>,
}

/// Source of the credentials.
#[derive(Debug)]
pub enum Credentials {
    /// Reported on use, so that settings can be checked on a machine without credentials.
    Missing(CredentialsError),
    /// Copied from the environment when the process started.
    Environment(Keys),
    /// Read again for each backup, so that new credentials need no restart.
    File(PathBuf),
    Role(Arc<Role>),
}

/// An access key and its secret, with a session token if they are temporary.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    id: String,
    secret: String,
    token: Option<String>,
}

impl Credentials {
    /// Selects the role or the file if one is configured, otherwise the environment. A role uses STS in `region`.
    pub fn select(
        settings: CredentialSettings<'_>,
        region: &str,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, CredentialsError> {
        let CredentialSettings { section, file, role } = settings;
        match role.map_or(Ok(None), |role| role.parse(section, region, variable)) {
            Ok(Some(role)) => Ok(Self::Role(Arc::new(role))),
            Ok(None) if file.is_empty() => Ok(Self::of_environment(variable)),
            Ok(None) if Path::new(file).is_absolute() => Ok(Self::File(file.into())),
            Ok(None) => Ok(Self::Missing(CredentialsError::Relative(section))),
            Err(error @ RoleError::Invalid(_)) => Err(error.into()),
            Err(error) => Ok(Self::Missing(error.into())),
        }
    }

    /// The provider for an S3 client. Blocks on a small file, so it must not run on an executor thread.
    pub fn provider(&self) -> Result<AwsCredentialProvider, CredentialsError> {
        let keys = match self {
            Self::Missing(error) => return Err(error.clone()),
            Self::Environment(keys) => keys.clone().sound()?,
            Self::File(path) => parse(path, &read_private(path)?)?,
            Self::Role(role) => {
                role.check()?;
                return Ok(role.clone());
            }
        };
        Ok(Arc::new(StaticCredentialProvider::new(keys.into_credential())))
    }

    /// The credentials for one request.
    pub(crate) async fn current(self: Arc<Self>) -> Result<Arc<AwsCredential>, CredentialsError> {
        if let Self::Role(role) = &*self {
            return Ok(role.current().await?);
        }
        // The task fails only while the process ends, and a provider of fixed keys never does.
        let provider = tokio::task::spawn_blocking(move || self.provider()).await;
        let provider = provider.map_err(|_| CredentialsError::None)??;
        provider.get_credential().await.map_err(|_| CredentialsError::None)
    }

    fn of_environment(variable: &dyn Fn(&str) -> Option<String>) -> Self {
        let of = |name: &str| variable(name).filter(|value| !value.is_empty());
        match of(KEY_ID).zip(of(SECRET)) {
            Some((id, secret)) => Self::Environment(Keys { id, secret, token: of(TOKEN) }),
            None => Self::Missing(CredentialsError::None),
        }
    }
}

impl Keys {
    fn sound(self) -> Result<Self, CredentialsError> {
        let token = self.token.as_deref().unwrap_or_default();
        for (name, value) in [(KEY_ID, &*self.id), (SECRET, &*self.secret), (TOKEN, token)] {
            if !value.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err(CredentialsError::Unprintable(name));
            }
        }
        Ok(self)
    }

    fn into_credential(self) -> AwsCredential {
        AwsCredential { key_id: self.id, secret_key: self.secret, token: self.token }
    }
}

fn read_private(path: &Path) -> Result<String, CredentialsError> {
    let unreadable = |error: io::Error| CredentialsError::Unreadable {
        path: path.to_owned(),
        cause: error.to_string(),
    };
    // Does not wait for a writer if the path is a pipe.
    let nonblock = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let file = std::fs::OpenOptions::new().read(true).custom_flags(nonblock).open(path);
    let file = file.map_err(unreadable)?;
    let meta = file.metadata().map_err(unreadable)?;
    if !meta.is_file() {
        return Err(unreadable(io::Error::other("it is not a file")));
    }
    if !is_private(meta.mode(), meta.uid(), rustix::process::geteuid().as_raw()) {
        return Err(CredentialsError::Open { path: path.to_owned(), mode: meta.mode() & 0o7777 });
    }
    let mut text = String::new();
    file.take(FILE_BYTES_MAX).read_to_string(&mut text).map_err(unreadable)?;
    Ok(text)
}

/// Whether only the users that its owner intended can read a file. systemd passes credentials to a service as files
/// of root with an access list for the service's user, which the mode shows as a permission of the group.
fn is_private(mode: u32, owner: u32, user: u32) -> bool {
    let is_given_by_root = owner == ROOT && user != ROOT;
    let allowed = if is_given_by_root { GROUP_READS } else { 0 };
    mode & OTHERS & !allowed == 0
}

/// Parses lines of `name = value` below at most one `[profile]`, as the AWS tools write them.
fn parse(path: &Path, text: &str) -> Result<Keys, CredentialsError> {
    let (mut id, mut secret, mut token) = (None, None, None);
    let mut profiles = 0;
    for (number, line) in text.lines().enumerate() {
        let wrong = |what| CredentialsError::Line { path: path.to_owned(), line: number + 1, what };
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if line.starts_with('[') {
            profiles += 1;
            if profiles > 1 {
                return Err(wrong("there must be one profile"));
            }
            continue;
        }
        let (name, value) = line.split_once('=').ok_or_else(|| wrong("must be NAME = VALUE"))?;
        let location = match name.trim().to_ascii_uppercase().as_str() {
            KEY_ID => &mut id,
            SECRET => &mut secret,
            TOKEN => &mut token,
            _ => return Err(wrong("must name the access key id, its secret or a session token")),
        };
        if location.replace(value.trim().to_owned()).is_some() {
            return Err(wrong("is set twice"));
        }
    }
    let lacks = |what| CredentialsError::Lacks { path: path.to_owned(), what };
    let is_set = |value: &String| !value.is_empty();
    let id = id.filter(is_set).ok_or_else(|| lacks(KEY_ID))?;
    let secret = secret.filter(is_set).ok_or_else(|| lacks(SECRET))?;
    Keys { id, secret, token: token.filter(is_set) }.sound()
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// Reads a file with this text and mode.
    fn check(text: &str, mode: u32) -> Result<(String, String, Option<String>), String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        let keys = read_private(&path).and_then(|text| parse(&path, &text));
        let message = |error: CredentialsError| {
            error.to_string().replace(path.to_str().unwrap(), "FILE").replace("hidden", "SHOWN")
        };
        keys.map(|keys| (keys.id, keys.secret, keys.token)).map_err(message)
    }

    #[test]
    fn a_file_is_read_as_aws_writes_it_or_as_variables() {
        let (id, secret) = ("AKIA".to_owned(), "hidden".to_owned());
        let ini = "[default]\naws_access_key_id = AKIA\naws_secret_access_key = hidden\n";
        assert_eq!(check(ini, 0o600), Ok((id.clone(), secret.clone(), None)));
        let variables = "# of the bucket\nAWS_ACCESS_KEY_ID=AKIA\nAWS_SECRET_ACCESS_KEY=hidden\n\nAWS_SESSION_TOKEN=t=\n";
        assert_eq!(check(variables, 0o400), Ok((id, secret, Some("t=".to_owned()))));
    }

    #[test]
    fn an_error_names_the_mistake_without_the_content_of_the_file() {
        let both = "aws_access_key_id = AKIA\naws_secret_access_key = hidden\n";
        for (text, mode, wanted) in [
            (both, 0o640, "FILE: others than its owner can read it (mode 640); run chmod 600"),
            ("aws_access_key_id = AKIA", 0o600, "FILE has no AWS_SECRET_ACCESS_KEY"),
            ("hidden", 0o600, "FILE, line 1: must be NAME = VALUE"),
            (
                "aws_secret_key = hidden",
                0o600,
                "FILE, line 1: must name the access key id, its secret or a session token",
            ),
            ("[a]\n[b]", 0o600, "FILE, line 2: there must be one profile"),
            (
                "aws_access_key_id = A\naws_secret_access_key = hid den",
                0o600,
                "AWS_SECRET_ACCESS_KEY has a character that cannot be in a header",
            ),
        ] {
            assert_eq!(check(text, mode), Err(wanted.to_owned()));
        }
    }

    #[test]
    fn a_file_of_root_may_be_read_by_the_group_that_the_node_is_in() {
        const NODE: u32 = 61_234;
        for (mode, owner, user, wanted) in [
            (0o600, NODE, NODE, true),
            (0o440, NODE, NODE, false),
            // As `LoadCredential` of systemd creates it, with and without an access list.
            (0o440, ROOT, NODE, true),
            (0o400, NODE, NODE, true),
            (0o640, ROOT, NODE, true),
            (0o660, ROOT, NODE, false),
            (0o444, ROOT, NODE, false),
            (0o400, ROOT, ROOT, true),
            (0o440, ROOT, ROOT, false),
        ] {
            assert_eq!(is_private(mode, owner, user), wanted, "{mode:o} of {owner} for {user}");
        }
    }

    #[test]
    fn the_environment_counts_without_a_file_and_an_empty_variable_is_none() {
        let variable = |secret: &'static str| {
            move |name: &str| match name {
                KEY_ID => Some("AKIA".to_owned()),
                SECRET => Some(secret.to_owned()),
                _ => None,
            }
        };
        let found = Credentials::of_environment(&variable("hidden"));
        assert!(matches!(found, Credentials::Environment(Keys { token: None, .. })));
        let refused = Credentials::of_environment(&variable("")).provider();
        assert_eq!(refused.map(drop), Err(CredentialsError::None));
    }
}

//! Temporary credentials of a role. The providers of `object_store` renew them five minutes before they expire.
//!
//! Invariant: only the source that the settings name is asked. A role that fails is never replaced by another one.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::warn;

mod issuer;
mod settings;

pub use settings::{RoleSettings, RoleSource};

use issuer::Issuer;

/// How long credentials stay in use while their renewal fails. It begins five minutes before they expire.
const GRACE: Duration = Duration::from_secs(240);
/// Pause after a failed renewal, so that parallel requests do not each wait for a service that is down.
const RENEWAL_PAUSE: Duration = Duration::from_secs(2);

/// A role with its current credentials.
pub struct Role {
    issuer: Arc<Issuer>,
    provider: AwsCredentialProvider,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The credentials that the provider last returned, and when.
    last: Option<(Arc<AwsCredential>, Instant)>,
    /// The last failure of the provider, and when.
    failure: Option<(RoleError, Instant)>,
}

/// Why a role has no credentials. The text never has a token or a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RoleError {
    /// A setting is wrong on every machine.
    #[error("{0}")]
    Invalid(String),
    /// This machine lacks a variable or a token, or the service denies the role.
    #[error("{0}")]
    Refused(String),
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl Role {
    fn new(issuer: Issuer) -> Result<Self, RoleError> {
        let issuer = Arc::new(issuer);
        Ok(Self { provider: issuer.provider()?, issuer, state: Mutex::default() })
    }

    /// Checks that the token is there, without a request. Reads a small file.
    pub(super) fn check(&self) -> Result<(), RoleError> {
        self.issuer.check()
    }

    pub(super) async fn current(&self) -> Result<Arc<AwsCredential>, RoleError> {
        // Held during a renewal, whose result the other requests need too.
        let mut state = self.state.lock().await;
        let recent = state.failure.clone().filter(|(_, at)| at.elapsed() < RENEWAL_PAUSE);
        let error = match recent {
            Some((error, _)) => error,
            None => match self.ask().await {
                Ok(credential) => {
                    state.last = Some((credential.clone(), Instant::now()));
                    return Ok(credential);
                }
                Err(error) => {
                    if state.last.is_some() {
                        warn!(%error, "cannot renew the credentials of a role");
                    }
                    state.failure = Some((error.clone(), Instant::now()));
                    error
                }
            },
        };
        let usable = state.last.clone().filter(|(_, at)| at.elapsed() < GRACE);
        usable.map(|(credential, _)| credential).ok_or(error)
    }

    async fn ask(&self) -> Result<Arc<AwsCredential>, RoleError> {
        let credential = match self.provider.get_credential().await {
            Ok(credential) => credential,
            Err(error) => return Err(self.explain(error).await),
        };
        // The signer panics on a value that cannot be in a header.
        let token = credential.token.as_deref().unwrap_or_default();
        if !credential.key_id.bytes().chain(token.bytes()).all(|byte| byte.is_ascii_graphic()) {
            return Err(self.issuer.unexpected());
        }
        Ok(credential)
    }

    /// Drops the words of the library, which may quote a response.
    async fn explain(&self, error: object_store::Error) -> RoleError {
        if let Some(error) = own_cause(&error) {
            return error;
        }
        self.issuer.token().await.err().unwrap_or_else(|| self.issuer.unexpected())
    }
}

fn own_cause(error: &(dyn Error + 'static)) -> Option<RoleError> {
    if let Some(own) = error.downcast_ref::<RoleError>() {
        return Some(own.clone());
    }
    own_cause(error.source()?)
}

impl CredentialProvider for Role {
    type Credential = AwsCredential;

    fn get_credential<'a, 'b>(&'a self) -> BoxFuture<'b, object_store::Result<Arc<AwsCredential>>>
    where
        'a: 'b,
        Self: 'b,
    {
        let wrap =
            |error: RoleError| object_store::Error::Generic { store: "S3", source: error.into() };
        Box::pin(async move { self.current().await.map_err(wrap) })
    }
}

impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.issuer, f)
    }
}

#[cfg(test)]
mod tests;

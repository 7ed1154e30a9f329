//! Users and their access tokens. A tenant signs its users in by its own means and asks for a token with an API key.
//!
//! A token is stored nowhere: it is the issuing key, the user and the expiry, encrypted with a secret of the cluster.
//! Each request checks the key and reads the user, so a revocation or a new role holds at once.

use std::sync::Arc;

use actors::key_cache::CachedKey;
use aes_gcm_siv::aead::{Aead as _, KeyInit as _};
use aes_gcm_siv::{Aes256GcmSiv, Nonce};
use api::records::{Resource, Versioned};
use api::users::UserRole;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use protocol::jobs::Blob;
use protocol::keys::Scopes;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey};
use protocol::{Time, codec};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::error::{Code, Problem};
use crate::query::Consistency;

pub(super) const TOKEN_PREFIX: &str = "sk_user_";

/// A user as it is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct User {
    pub name: RecordKey,
    pub role: UserRole,
}

impl Collection for User {
    const NAME: &'static str = "users";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::new()
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    fn timer(&self) -> Option<Timer> {
        None
    }
}

/// A user with a valid token.
#[derive(Debug, Clone)]
pub struct Session {
    pub user: User,
    /// The API key that issued the token.
    pub issuer: Arc<CachedKey>,
    pub expires_at: Time,
}

impl Session {
    pub(super) async fn of(app: &App, token: &str) -> Result<Self, Problem> {
        let Token { api_key, user, user_created_at, expires_at } = Token::open(app, token)?;
        if actors::clock::wall() >= expires_at {
            return Err(Problem::unauthenticated());
        }
        let issuer = super::authenticate(app, &api_key).await?;
        match app
            .record(issuer.tenant.id, RecordId::of::<User>(user), Consistency::Linearizable)
            .await
        {
            Ok((record, _)) if record.created_at == user_created_at => {
                let user = record.value().map_err(|_| Problem::new(Code::Internal))?;
                Ok(Self { user, issuer, expires_at })
            }
            Err(problem) if problem.code() != Code::NotFound => Err(problem),
            Ok(_) | Err(_) => Err(Problem::unauthenticated()),
        }
    }

    /// The scopes of the role, as far as the issuing key has them.
    pub fn scopes(&self) -> Scopes {
        self.user.role.scopes().iter().filter(|&scope| self.issuer.scopes.has(scope)).collect()
    }
}

/// The content of an access token.
#[derive(Debug, Serialize, Deserialize)]
pub struct Token {
    pub api_key: String,
    pub user: RecordKey,
    /// A later user with the same name does not inherit the token.
    pub user_created_at: Time,
    pub expires_at: Time,
}

impl Token {
    pub fn seal(&self, app: &App) -> Result<String, Problem> {
        let (cipher, nonce) = (cipher(app)?, rand::random::<[u8; 12]>());
        let sealed = codec::encode(self)
            .ok()
            .and_then(|plain| cipher.encrypt(&Nonce::from(nonce), &plain[..]).ok());
        let sealed = sealed.ok_or_else(|| Problem::new(Code::Internal))?;
        Ok(format!("{TOKEN_PREFIX}{}", BASE64.encode([&nonce[..], &sealed].concat())))
    }

    pub fn open(app: &App, text: &str) -> Result<Self, Problem> {
        let cipher = cipher(app)?;
        let open = || {
            let bytes = BASE64.decode(text.strip_prefix(TOKEN_PREFIX)?).ok()?;
            let (nonce, sealed) = bytes.split_first_chunk::<12>()?;
            codec::decode(&cipher.decrypt(&Nonce::from(*nonce), sealed).ok()?).ok()
        };
        open().ok_or_else(Problem::unauthenticated)
    }
}

fn cipher(app: &App) -> Result<Aes256GcmSiv, Problem> {
    Ok(Aes256GcmSiv::new(&app.digest("access token", &[])?.0.into()))
}

impl Resource for User {
    type Shown = api::users::User;

    fn show(self, versioned: Versioned) -> api::users::User {
        api::users::User { name: self.name.to_string(), role: self.role, versioned }
    }
}

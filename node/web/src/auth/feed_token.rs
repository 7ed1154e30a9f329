//! Tokens that read the feed and nothing else, for clients that can send a credential only in the URL.
//!
//! A token is stored nowhere: it is its issuer, encrypted. Each use checks the issuer, so the token ends with it.

use actors::key_cache::SessionClaims;
use aes_gcm_siv::aead::{Aead as _, KeyInit as _};
use aes_gcm_siv::{Aes256GcmSiv, Nonce};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use protocol::audit::secrets::TOKEN_PREFIX;
use protocol::people::Session;
use protocol::records::RecordKey;
use protocol::{TenantId, Time, codec};
use raft::boxed;
use serde::{Deserialize, Serialize};

use super::users::UserToken;
use super::{Caller, JOBS_READ, Principal, RequestHead};
use crate::app::App;
use crate::error::{Code, Problem, internal};
use crate::headers::Credential;

pub const PREFIX: &str = "sk_feed_";

/// The content of a token.
#[derive(Serialize, Deserialize)]
pub(super) struct Claims {
    pub(super) tenant: TenantId,
    issuer: Issuer,
    expires_at: Time,
}

#[derive(Serialize, Deserialize)]
enum Issuer {
    /// An API key, or an access token that one has issued.
    Credential(String),
    /// A session outlives its access tokens.
    Session(RecordKey),
}

/// A token with which the caller reads its feed, until `expires_at` at the latest.
#[boxed]
pub async fn issue(
    app: &App,
    caller: &Caller<JOBS_READ>,
    head: &RequestHead,
    expires_at: Time,
) -> Result<api::users::AccessToken, Problem> {
    let issuer = Issuer::Credential(Credential::read(&head.headers)?.expose().to_owned());
    let mut claims = Claims { tenant: caller.tenant, issuer, expires_at };
    match &caller.principal {
        Principal::ApiKey(_) => {}
        Principal::User(token) => match token.session() {
            Some(id) => {
                let found = app.find::<Session>(caller.tenant, id.clone()).await?;
                let (session, _) = found.ok_or_else(Problem::unauthenticated)?;
                claims.issuer = Issuer::Session(id.clone());
                claims.expires_at = expires_at.min(session.expires_at);
            }
            None => claims.expires_at = expires_at.min(token.expires_at()),
        },
        Principal::Operator(_) => {
            let detail = "only an API key or a user gets a token for the feed";
            return Err(Problem::new(Code::ScopeMissing).detail(detail));
        }
    }
    Ok(api::users::AccessToken {
        access_token: claims.seal(app)?,
        expires_at: claims.expires_at.to_string(),
    })
}

/// The issuer of a token, with the rights that it has now.
pub(super) async fn principal(app: &App, text: &str) -> Result<Principal, Problem> {
    let Claims { tenant, issuer, expires_at } = Claims::open(app, text)?;
    if base::clock::now() >= expires_at {
        return Err(Problem::unauthenticated());
    }
    match issuer {
        Issuer::Credential(token) if token.starts_with(TOKEN_PREFIX) => {
            UserToken::of_issued(app, &token).await.map(Principal::User)
        }
        Issuer::Credential(key) => super::authenticate(app, &key).await.map(Principal::ApiKey),
        Issuer::Session(session) => {
            // No credential has a space, so no other route finds this entry of the cache.
            let name = format!("feed {text}");
            let cache = &app.system.key_cache;
            let claims = SessionClaims { tenant, session, expires_at };
            let signed_in = match cache.signed_in(&name) {
                Some(cached) => cached,
                None => cache.look_up_session(&name, claims).await.map_err(super::not_accepted)?,
            };
            Ok(Principal::User(UserToken::Session(signed_in)))
        }
    }
}

impl Claims {
    pub(super) fn open(app: &App, text: &str) -> Result<Self, Problem> {
        let cipher = cipher(app)?;
        let open = || {
            let bytes = BASE64.decode(text.strip_prefix(PREFIX)?).ok()?;
            let (nonce, sealed) = bytes.split_first_chunk::<12>()?;
            codec::decode(&cipher.decrypt(&Nonce::from(*nonce), sealed).ok()?).ok()
        };
        open().ok_or_else(Problem::unauthenticated)
    }

    fn seal(&self, app: &App) -> Result<String, Problem> {
        let nonce = rand::random::<[u8; 12]>();
        let plain = codec::encode(self).map_err(internal)?;
        let sealed = cipher(app)?.encrypt(&Nonce::from(nonce), &plain[..]).map_err(internal)?;
        Ok(format!("{PREFIX}{}", BASE64.encode([&nonce[..], &sealed].concat())))
    }
}

fn cipher(app: &App) -> Result<Aes256GcmSiv, Problem> {
    Ok(Aes256GcmSiv::new(&app.digest("feed token", &[])?.0.into()))
}

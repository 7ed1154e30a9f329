//! Access tokens of sessions: JWTs that are signed with Ed25519. Every node derives the same key from the secret of
//! the cluster, so each can issue and verify them. A valid signature does not show that the session still lives.

use actors::key_cache::SessionClaims;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use protocol::people::{Session, User};
use protocol::records::RecordKey;
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::error::{Code, Problem};

/// Seconds for which an access token is valid.
pub const ACCESS_TOKEN_S: u64 = 15 * 60;
/// The bytes before the seed in the PKCS #8 form of an Ed25519 key (RFC 8410).
const PKCS8_HEAD: [u8; 16] = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

#[derive(Serialize, Deserialize)]
struct Claims {
    /// The id of the cluster.
    iss: String,
    sub: RecordKey,
    tenant: String,
    /// The role at the time of issue, for other programs. skep uses the current one.
    role: RecordKey,
    sid: RecordKey,
    exp: u64,
}

/// The key that signs access tokens.
pub struct SigningKey {
    seed: [u8; 32],
    public: [u8; 32],
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "signing key {}", self.id())
    }
}

impl SigningKey {
    pub fn of(app: &App) -> Result<Self, Problem> {
        let seed = app.digest("jwt", &[])?.0;
        let public = ed25519_dalek::SigningKey::from_bytes(&seed).verifying_key().to_bytes();
        Ok(Self { seed, public })
    }

    /// The `kid` of its tokens.
    pub fn id(&self) -> String {
        protocol::audit::key_id(&self.public)
    }

    /// The public key, as the member `x` of a JWK has it.
    pub fn public(&self) -> String {
        BASE64.encode(self.public)
    }
}

/// An access token for a session of a user.
pub fn issue(
    app: &App,
    tenant: TenantId,
    user: &User,
    session: &Session,
) -> Result<String, Problem> {
    let key = SigningKey::of(app)?;
    let claims = Claims {
        iss: app.map()?.cluster.to_string(),
        sub: user.name.clone(),
        tenant: tenant.to_string(),
        role: user.role.clone(),
        sid: session.id.clone(),
        exp: base::clock::now().0 / 1000 + ACCESS_TOKEN_S,
    };
    let mut header = Header::new(Algorithm::EdDSA);
    header.kid = Some(key.id());
    let private = EncodingKey::from_ed_der(&[&PKCS8_HEAD[..], &key.seed].concat());
    jsonwebtoken::encode(&header, &claims, &private).map_err(|_| Code::Internal.into())
}

/// The claims of a token that this cluster has signed and that has not expired.
pub(super) fn verify(app: &App, token: &str) -> Result<SessionClaims, Problem> {
    let claims = signed_claims(&SigningKey::of(app)?, token);
    let current = claims.filter(|claims| base::clock::now() < claims.expires_at);
    current.ok_or_else(Problem::unauthenticated)
}

/// Whether this cluster has signed the token, which may have expired.
pub(super) fn is_genuine(app: &App, token: &str) -> bool {
    SigningKey::of(app).is_ok_and(|key| signed_claims(&key, token).is_some())
}

/// The tenant in a token, whose signature is not checked.
pub(super) fn claimed_tenant(token: &str) -> Option<TenantId> {
    let claims = BASE64.decode(token.split('.').nth(1)?).ok()?;
    TenantId::parse(&serde_json::from_slice::<Claims>(&claims).ok()?.tenant).ok()
}

fn signed_claims(key: &SigningKey, token: &str) -> Option<SessionClaims> {
    let public = DecodingKey::from_ed_der(&key.public);
    let mut validation = Validation::new(Algorithm::EdDSA);
    // `verify` compares the end with the clock that the key cache uses.
    validation.validate_exp = false;
    let claims = jsonwebtoken::decode::<Claims>(token, &public, &validation).ok()?.claims;
    let tenant = TenantId::parse(&claims.tenant).ok()?;
    let expires_at = Time(claims.exp.saturating_mul(1000));
    Some(SessionClaims { tenant, session: claims.sid, expires_at })
}

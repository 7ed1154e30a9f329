//! JSON types of the HTTP API for users, roles and sessions.

use protocol::keys::Scope;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::{Resource, Versioned};

/// A person who works for a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct User {
    /// The id in paths and in the audit.
    pub name: String,
    pub email: Option<String>,
    /// `viewer`, `editor`, `admin` or a role that the tenant has defined.
    pub role: String,
    pub sign_in: UserSignIn,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// How a user signs in. An `invited` user has not chosen a password yet; `none` has only tokens of an API key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum UserSignIn {
    Password,
    Sso,
    Invited,
    None,
}

impl Resource for protocol::people::User {
    type Shown = User;

    fn show(self, versioned: Versioned) -> User {
        let sign_in = match (&self.identity, &self.password_hash, &self.email) {
            (Some(_), _, _) => UserSignIn::Sso,
            (None, Some(_), _) => UserSignIn::Password,
            (None, None, Some(_)) => UserSignIn::Invited,
            (None, None, None) => UserSignIn::None,
        };
        let name = self.name.to_string();
        let role = self.role.to_string();
        User { name, email: self.email, role, sign_in, versioned }
    }
}

/// A named set of scopes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Role {
    pub name: String,
    #[schema(value_type = Vec<Scope>)]
    pub scopes: Vec<String>,
    /// Every tenant has this role, and none can change it.
    pub fixed: bool,
}

/// The credentials of a session.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SessionTokens {
    /// The session.
    pub id: String,
    /// A JWT that is sent like an API key.
    pub access_token: String,
    /// Gets the next tokens, once and within 30 days.
    pub refresh_token: String,
    /// Always `Bearer`.
    pub token_type: String,
    /// Seconds for which the access token is valid.
    pub expires_in: u64,
}

/// One sign-in of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    pub id: String,
    /// The name of the user.
    pub user: String,
    pub method: SessionMethod,
    /// Whether the request has a token of this session.
    pub current: bool,
    /// The client of the last sign-in or refresh.
    pub address: String,
    pub user_agent: String,
    #[schema(format = DateTime)]
    pub expires_at: String,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// How a session has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SessionMethod {
    Password,
    Sso,
}

/// The offers of a page for signing in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignInOptions {
    /// Whether `POST /v1/signup` creates tenants.
    pub signup: bool,
    /// Whether invitations and resets of passwords are mailed.
    pub mail: bool,
}

/// The response to every request for a reset. It does not say whether the address is known.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub struct ResetAccepted {
    pub accepted: bool,
}

/// The user whose password was set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PasswordSet {
    pub tenant: String,
    pub name: String,
    pub email: String,
}

/// A trial tenant with its first API key and its first admin.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SignedUp {
    /// The tenant.
    pub id: String,
    pub name: String,
    pub plan: String,
    pub status: String,
    #[schema(format = DateTime)]
    pub trial_ends_at: Option<String>,
    /// It is shown only here.
    pub api_key: String,
    pub key_id: u32,
    pub key_prefix: String,
    pub user: User,
}

/// The keys that verify access tokens, as a JWK set (RFC 7517).
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct TokenKeys {
    pub keys: Vec<TokenKey>,
}

/// A public Ed25519 key as a JWK (RFC 8037).
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct TokenKey {
    pub kty: String,
    pub crv: String,
    pub alg: String,
    #[serde(rename = "use")]
    pub usage: String,
    pub kid: String,
    pub x: String,
}

//! JSON types of the HTTP API for the users of a tenant and their access tokens.

use protocol::keys::{Scope, Scopes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// A role sets the permissions of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum UserRole {
    Viewer,
    Editor,
    Admin,
}

impl UserRole {
    /// Every role with its name in the API, in order.
    pub const NAMES: [(&str, Self); 3] =
        [("viewer", Self::Viewer), ("editor", Self::Editor), ("admin", Self::Admin)];

    /// The scopes of the role.
    #[must_use]
    pub fn scopes(self) -> Scopes {
        let reads = [Scope::JobsRead, Scope::UsageRead].into_iter();
        match self {
            Self::Viewer => reads.collect(),
            Self::Editor => reads.chain([Scope::Scan, Scope::JobsWrite]).collect(),
            Self::Admin => Scopes::all(),
        }
    }
}

/// A person who works for a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct User {
    /// Chosen by the tenant, such as the id in its own sign-in.
    pub name: String,
    pub role: UserRole,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// A credential of a user.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AccessToken {
    pub access_token: String,
    pub expires_at: String,
}

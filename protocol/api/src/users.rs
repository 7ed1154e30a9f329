//! JSON types of the HTTP API for users with a fixed role, and for the access tokens that an API key issues.

use protocol::keys::Scopes;
use protocol::people::FixedRole;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// A role that every tenant has.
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
        match self {
            Self::Viewer => FixedRole::Viewer.scopes(),
            Self::Editor => FixedRole::Editor.scopes(),
            Self::Admin => FixedRole::Admin.scopes(),
        }
    }
}

/// The released form of [`crate::people::User`], which only the Rust client still uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = UserWithFixedRole)]
pub struct User {
    /// Chosen by the tenant, such as the id in its own sign-in.
    pub name: String,
    /// A role that the tenant has defined is read as [`UserRole::Viewer`].
    #[serde(deserialize_with = "fixed_or_viewer")]
    pub role: UserRole,
    #[serde(flatten)]
    pub versioned: Versioned,
}

fn fixed_or_viewer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<UserRole, D::Error> {
    let name = String::deserialize(deserializer)?;
    let fixed = UserRole::NAMES.into_iter().find(|(fixed, _)| *fixed == name);
    Ok(fixed.map_or(UserRole::Viewer, |(_, role)| role))
}

/// A credential of a user.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AccessToken {
    pub access_token: String,
    pub expires_at: String,
}

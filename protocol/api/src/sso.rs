//! JSON types of the HTTP API for single sign-on.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// The provider at which the people of a tenant sign in. The client secret is never shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IdentityProvider {
    pub issuer: String,
    pub client_id: String,
    /// The role of each group of the claim `groups`.
    pub roles: BTreeMap<String, String>,
    /// The role of people in none of these groups. Without it they are refused.
    pub default_role: Option<String>,
    /// The URL to register at the provider.
    pub redirect_uri: String,
    /// The URL at which people begin to sign in.
    pub start_url: String,
    #[serde(flatten)]
    pub versioned: Versioned,
}

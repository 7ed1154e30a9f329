//! The users of a tenant, their roles and their sessions, as records. The owner of a shard reads them to say whether an
//! access token is valid.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::codec::extended;
use crate::keys::{Scope, Scopes};
use crate::records::timers::Timer;
use crate::records::{Collection, IndexEntry, RecordId, RecordKey};
use crate::{Digest, Time};

mod groups;

pub use groups::{DocumentRole, Reach, Reader, USER_GROUPS_MAX, UserGroup, UserGroupId};

/// A person who works for a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: RecordKey,
    /// The name of a [`FixedRole`] or of a [`Role`].
    pub role: RecordKey,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// An argon2id hash in the PHC string format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<String>,
    /// Set if the user signs in through the identity provider of the tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
    /// A random number that each session copies. A new one ends all sessions in one write.
    #[serde(default)]
    pub session_generation: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The user has followed a mailed link, or the identity provider vouches for the address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_email_verified: bool,
    /// The address that a mailed link will give to the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_email: Option<String>,
    /// Sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<UserGroupId>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_second_factor: bool,
    /// Locks that began before this time do not hold for the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlocked_at: Option<Time>,
}

/// A person as an identity provider knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub issuer: String,
    pub subject: String,
}

impl User {
    /// A user that cannot sign in yet. `session_generation` must be random, so that a later user of the same name
    /// inherits no session.
    #[must_use]
    pub fn new(name: RecordKey, role: RecordKey, session_generation: u64) -> Self {
        Self { name, role, session_generation, ..Self::default() }
    }

    /// The display name, or else the address.
    #[must_use]
    pub fn readable_name(&self) -> Option<String> {
        self.display_name.clone().or_else(|| self.email.clone())
    }

    /// Finds the members of a group.
    #[must_use]
    pub fn in_group(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("group"), value }
    }

    /// Finds the users that have a role.
    #[must_use]
    pub fn with_role(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("role"), value }
    }
}

impl Collection for User {
    const NAME: &'static str = "users";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let groups = self.groups.iter().map(|group| Self::in_group(group.name.clone()));
        [Self::with_role(self.role.clone())].into_iter().chain(groups).collect()
    }
}

/// Names a user for good: a later user of the same name has another id, and inherits nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UserId {
    pub name: RecordKey,
    /// That of the user's record.
    pub created_at: Time,
}

/// A role that every tenant has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FixedRole {
    Viewer,
    Editor,
    Admin,
}

impl FixedRole {
    /// Every role, the lowest first.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Editor, Self::Admin];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Editor => "editor",
            Self::Admin => "admin",
        }
    }

    /// The role of a name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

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

/// A role that a tenant has defined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    pub name: RecordKey,
    pub scopes: Scopes,
}

impl Collection for Role {
    const NAME: &'static str = "roles";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 100;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

/// One sign-in of a user. It lives while its record exists and has the generation of its user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The text of a [`crate::id::SessionId`].
    pub id: RecordKey,
    pub user: RecordKey,
    /// See [`User::session_generation`].
    pub generation: u64,
    pub method: SignInMethod,
    /// Refresh tokens that were used. Only the token with this number is still good.
    pub refreshes: u64,
    pub expires_at: Time,
    /// Address and user agent of the last sign-in or refresh.
    pub address: String,
    pub user_agent: String,
    /// Earlier releases do not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refreshed_at: Option<Time>,
    /// The encrypted refresh token of the identity provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider_token: Option<String>,
    /// Until then, one request is using that token, and others wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claimed_until: Option<Time>,
}

/// The demands of a tenant on the sessions of its users.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignInRules {
    pub require_sso: bool,
    pub require_second_factor: bool,
    pub session_max_s: Option<u64>,
}

impl SignInRules {
    /// Whether a user may have a session of this kind.
    #[must_use]
    pub fn admit(self, user: &User, method: SignInMethod) -> bool {
        let lacks_factor = self.require_second_factor && !user.has_second_factor;
        !user.is_suspended && (method == SignInMethod::Sso || !(self.require_sso || lacks_factor))
    }

    /// The time beyond which no refresh extends a session.
    #[must_use]
    pub fn end_of(self, began_at: Time) -> Time {
        self.session_max_s.map_or(Time(u64::MAX), |seconds| began_at.plus_ms(seconds * 1000))
    }
}

impl Collection for SignInRules {
    const NAME: &'static str = "sign_in_rules";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant("rules")
    }
}

/// Names the user who was shown an API key. It is written before the key, so no key of a user lacks it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyMaker {
    /// See [`Self::key_of`].
    pub id: RecordKey,
    pub user: UserId,
    /// Follows the suspension of the user, and outlasts the user's deletion.
    pub is_blocked: bool,
}

impl KeyMaker {
    /// The record of the API key with this digest.
    #[must_use]
    pub fn key_of(digest: Digest) -> RecordKey {
        RecordKey::of_id(Digest::blake3(digest.0))
    }
}

impl Collection for KeyMaker {
    const NAME: &'static str = "key_makers";
    const IS_PERSONAL: bool = false;
    /// Those of revoked keys stay for a while.
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }
}

/// How a user has signed in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignInMethod {
    Password,
    Sso,
}

impl Session {
    /// Finds the sessions of a user.
    #[must_use]
    pub fn of_user(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("user"), value }
    }
}

impl Collection for Session {
    const NAME: &'static str = "sessions";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![Self::of_user(self.user.clone())]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

/// A user as a request knows its caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: UserId,
    pub role: RecordKey,
    pub email: Option<String>,
    pub scopes: Scopes,
    #[serde(default)]
    pub reach: Arc<Reach>,
}

/// A [`Member`] in a binary message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedMember {
    pub id: UserId,
    pub role: RecordKey,
    pub email: Option<String>,
    pub scopes: Scopes,
    pub reach: Reach,
}

extended!(EncodedMember { id, role, email + reach, scopes });

impl From<EncodedMember> for Member {
    fn from(EncodedMember { id, role, email, scopes, reach }: EncodedMember) -> Self {
        Self { id, role, email, scopes, reach: Arc::new(reach) }
    }
}

impl Member {
    /// The user, unless it sees all documents.
    #[must_use]
    pub fn reader(&self) -> Option<Reader> {
        (!self.is_admin()).then(|| Reader { id: self.id.clone(), reach: Arc::clone(&self.reach) })
    }

    /// Whether the user sees all documents and sessions of the tenant. A user who can make API keys and users could
    /// reach them anyway.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.scopes.has(Scope::KeysWrite)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user() -> User {
        User::new(RecordKey::constant("first"), RecordKey::constant("viewer"), 0)
    }

    #[test]
    fn a_released_user_is_read() {
        let read: User = serde_json::from_str(r#"{"name":"first","role":"viewer"}"#).unwrap();
        assert_eq!(read, user());
    }
}

//! The users of a tenant, their roles and their sessions, as records. The owner of a shard reads them to say whether an
//! access token is valid, and invalidates the key caches when a transaction may take a right away.

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::features::Flags;
use crate::keys::{Scope, Scopes};
use crate::records::timers::Timer;
use crate::records::{Check, Collection, IndexEntry, RecordId, RecordKey, Transaction, Write};

/// A person who works for a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        Self { name, role, email: None, password_hash: None, identity: None, session_generation }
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
        vec![Self::with_role(self.role.clone())]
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
}

impl Member {
    /// Whether the user sees all documents and sessions of the tenant. A user who can make API keys and users could
    /// reach them anyway.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.scopes.has(Scope::KeysWrite)
    }
}

/// Whether a transaction may change what a key cache holds. Signing in, refreshing and creating a user do not.
#[must_use]
pub fn changes_rights(transaction: &Transaction) -> bool {
    let is_new = |id: &RecordId| {
        let demands_absence = |(checked, check): &(RecordId, Check)| {
            checked == id && matches!(check, Check::Absent | Check::Unchanged(0))
        };
        transaction.checks.iter().any(demands_absence)
    };
    transaction.writes.iter().any(|write| match write {
        Write::Put { id, .. } => match id.collection.as_str() {
            User::NAME => !is_new(id),
            collection => [Role::NAME, Flags::NAME].contains(&collection),
        },
        Write::Delete(id) => {
            [User::NAME, Role::NAME, Session::NAME, Flags::NAME].contains(&id.collection.as_str())
        }
        Write::Send(_)
        | Write::Publish(_)
        | Write::Backdate(..)
        | Write::Meter(..)
        | Write::Deposit(_) => false,
    })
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

    #[test]
    fn a_change_of_a_user_invalidates_and_a_creation_does_not() {
        let changes = |read| {
            let mut transaction = Transaction::default();
            transaction.replace(&user(), read).unwrap();
            changes_rights(&transaction)
        };
        assert_eq!([0, 1].map(changes), [false, true]);
    }
}

//! Groups of users. The record of a user names its groups, so a change of members touches no document.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::UserId;
use crate::Time;
use crate::records::{Collection, RecordKey};

/// Most groups of one user. They must fit into its record.
pub const USER_GROUPS_MAX: usize = 100;

/// A named set of users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroup {
    pub name: RecordKey,
    /// Set if the members are the people who have this group at the identity provider.
    pub provider_group: Option<String>,
}

impl Collection for UserGroup {
    const NAME: &'static str = "groups";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

/// Names a group for good: a later group of the same name inherits no grant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UserGroupId {
    pub name: RecordKey,
    /// That of the group's record.
    pub created_at: Time,
}

/// The role of a user on a document. A greater role has all rights of a lesser one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DocumentRole {
    Viewer,
    Editor,
    Owner,
    /// Declared last, because messages between nodes number the variants.
    Commenter,
}

impl DocumentRole {
    fn rank(self) -> u8 {
        match self {
            Self::Viewer => 0,
            Self::Commenter => 1,
            Self::Editor => 2,
            Self::Owner => 3,
        }
    }
}

impl Ord for DocumentRole {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl PartialOrd for DocumentRole {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The groups of a user, and the user's standing in the collections that have an access.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    pub groups: Vec<UserGroupId>,
    pub roles: BTreeMap<RecordKey, DocumentRole>,
    /// The restricted collections in which the user has no role.
    pub closed: BTreeSet<RecordKey>,
}

impl Reach {
    /// Whether no document of a collection exists for the user.
    #[must_use]
    pub fn closes(&self, collection: Option<&RecordKey>) -> bool {
        collection.is_some_and(|name| self.closed.contains(name))
    }

    #[must_use]
    pub fn role_in(&self, collection: Option<&RecordKey>) -> Option<DocumentRole> {
        self.roles.get(collection?).copied()
    }
}

/// A user from whom documents may be hidden.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    pub id: UserId,
    pub reach: Arc<Reach>,
}

//! Operator keys: their rights, and what is stored of them.

use serde::{Deserialize, Serialize};

use crate::keys::ADMIN_PREFIX;
use crate::{Digest, KeyId, Name, Time};

/// Most operator keys that other operators have made.
pub const OPERATOR_KEYS_MAX: usize = 100;
/// The key that `skep init` made.
pub const FIRST_KEY: KeyId = KeyId(1);

/// A right of an operator key. Each route requires one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Right {
    /// Reads everything that operators see, also the data of every tenant. The rights to write include it.
    Read,
    /// Changes tenants and plans, and acts for tenants.
    Tenants,
    /// Changes nodes, shards and models, and makes backups.
    Cluster,
    /// Includes all other rights, and changes operator keys.
    All,
    /// Reads the state of the cluster and the usage of tenants, but no content. Every other right includes it.
    Monitor,
}

impl Right {
    /// Every right, in the order of the API.
    pub const EACH: [Self; 5] =
        [Self::Monitor, Self::Read, Self::Tenants, Self::Cluster, Self::All];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Tenants => "tenants",
            Self::Cluster => "cluster",
            Self::All => "all",
            Self::Monitor => "monitor",
        }
    }
}

/// A set of rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights(u32);

impl Rights {
    /// Whether the set has the right or includes it.
    #[must_use]
    pub fn has(self, right: Right) -> bool {
        right == Right::Monitor || self.0 & (bit(right) | bit(Right::All)) != 0
    }

    /// The names in the API.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let named = Right::EACH.into_iter().filter(move |&right| self.0 & bit(right) != 0);
        named.map(Right::name)
    }
}

fn bit(right: Right) -> u32 {
    1 << right as u32
}

impl FromIterator<Right> for Rights {
    fn from_iter<I: IntoIterator<Item = Right>>(rights: I) -> Self {
        let set = rights.into_iter().fold(0, |set, right| set | bit(right));
        if set & bit(Right::All) != 0 {
            return Self(bit(Right::All));
        }
        if set == bit(Right::Monitor) {
            return Self(set);
        }
        Self(set & !bit(Right::Monitor) | bit(Right::Read))
    }
}

/// The stored form of an operator key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorKey {
    pub id: KeyId,
    pub name: Name,
    /// Keyed SHA-256 of the complete key.
    pub digest: Digest,
    /// The masked key, which may be shown.
    pub prefix: String,
    pub rights: Rights,
    pub created_at: Time,
    pub expires_at: Option<Time>,
}

impl OperatorKey {
    /// The key that `skep init` made. The cluster map has only its digest and its time.
    #[must_use]
    pub fn first(digest: Digest, created_at: Time) -> Self {
        Self {
            id: FIRST_KEY,
            name: Name::built_in("first"),
            digest,
            prefix: format!("{ADMIN_PREFIX}…"),
            rights: [Right::All].into_iter().collect(),
            created_at,
            expires_at: None,
        }
    }

    /// Whether the key is valid at this time.
    #[must_use]
    pub fn is_valid(&self, now: Time) -> bool {
        self.expires_at.is_none_or(|end| now < end)
    }
}

/// A new operator key. The node that creates it keeps the text; only its digest is replicated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewOperatorKey {
    pub name: Name,
    pub digest: Digest,
    pub prefix: String,
    pub rights: Rights,
    pub expires_at: Option<Time>,
}

/// A command for the operator keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Create(NewOperatorKey),
    /// Revokes a key. Its id is not reused.
    Revoke(KeyId),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_right_includes_the_lower_ones() {
        let rights = |some: &[Right]| some.iter().copied().collect::<Rights>();
        let has = |rights: Rights| Right::EACH.map(|right| rights.has(right));
        assert_eq!(has(rights(&[Right::Monitor])), [true, false, false, false, false]);
        assert_eq!(has(rights(&[Right::Read])), [true, true, false, false, false]);
        assert_eq!(has(rights(&[Right::Cluster])), [true, true, false, true, false]);
        assert_eq!(has(rights(&[Right::All])), [true; 5]);
        assert_eq!(rights(&[Right::Monitor, Right::Read]), rights(&[Right::Read]));
        assert_eq!(rights(&[Right::Tenants]).names().collect::<Vec<_>>(), ["read", "tenants"]);
        assert_eq!(rights(&Right::EACH).names().collect::<Vec<_>>(), ["all"]);
    }
}

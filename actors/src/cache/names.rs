//! Keys of cached results. They are keyed hashes, so that a key reveals its text only to holders of the cluster's
//! secret. Each tenant has its own keys unless it shares results, so that it finds none of another tenant's
//! documents.

use std::hash::{Hash, Hasher};

use base::pepper::Pepper;
use inference::ModelIdentity;
use protocol::models::Source;
use protocol::{Digest, NodeId, TenantId};
use serde::{Deserialize, Serialize};

/// The key of a cached result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Key(pub(super) [u8; 32]);

impl Key {
    /// Selects the node that this key belongs to. When a node leaves, only its keys move.
    pub(super) fn owner(self, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
        let bits = self.bits();
        nodes.into_iter().max_by_key(|node| mixed(bits ^ mixed(node.0)))
    }

    fn bits(self) -> u64 {
        let [first, ..] = self.0.as_chunks::<8>().0 else { return 0 };
        u64::from_be_bytes(*first)
    }
}

/// Eight bytes are enough, because the key is already a keyed digest.
impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.bits());
    }
}

/// The finalizer of splitmix64.
fn mixed(bits: u64) -> u64 {
    let bits = bits.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// The tenants whose results may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheScope {
    /// Results of one tenant.
    Own(TenantId),
    /// Results of all tenants that share. Each of them may learn that another one has the same document.
    Shared,
}

impl CacheScope {
    /// The scope of a tenant that does or does not share results.
    #[must_use]
    pub fn of(tenant: TenantId, shares: bool) -> Self {
        if shares { Self::Shared } else { Self::Own(tenant) }
    }
}

/// Derives the cache keys of one model.
#[derive(Clone)]
pub struct ModelCacheKeys {
    key: [u8; 32],
}

impl std::fmt::Debug for ModelCacheKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ModelCacheKeys(…)")
    }
}

impl ModelCacheKeys {
    /// Gives the same keys on every node of a cluster, for the same model and the same scoring code.
    #[must_use]
    pub fn new(pepper: &Pepper, identity: &ModelIdentity) -> Self {
        let ModelIdentity { name, version, sha256: file, engine, engine_version, precision } =
            identity;
        let parts = [inference::CODE_HASH, name, version, file, engine, engine_version, precision];
        Self { key: pepper.digest("cache", &parts.map(str::as_bytes)).0 }
    }

    /// The cache keys of one scope.
    #[must_use]
    pub fn of(&self, scope: CacheScope) -> ScopedCacheKeys {
        let tenant = match scope {
            CacheScope::Own(tenant) => Some(tenant.0.to_be_bytes()),
            CacheScope::Shared => None,
        };
        let scope = tenant.as_ref().map_or([].as_slice(), |tenant| tenant.as_slice());
        ScopedCacheKeys { key: Digest::keyed_blake3(&self.key, scope).0 }
    }
}

/// Derives the cache keys of one model in one scope.
#[derive(Clone)]
pub struct ScopedCacheKeys {
    key: [u8; 32],
}

impl std::fmt::Debug for ScopedCacheKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ScopedCacheKeys(…)")
    }
}

impl ScopedCacheKeys {
    /// The cache keys of the verdicts on texts from a source.
    #[must_use]
    pub fn for_source(self, source: Source) -> Self {
        if source == Source::Auto {
            return self;
        }
        // UTF-8 never has the byte 0xff, so this secret differs from the cache key of every text.
        let purpose = [&[0xff], source.name().as_bytes()].concat();
        Self { key: Digest::keyed_blake3(&self.key, purpose).0 }
    }

    /// The cache key of a text.
    pub(super) fn name(&self, text: &str) -> Key {
        Key(Digest::keyed_blake3(&self.key, text).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn identity(version: &str) -> ModelIdentity {
        ModelIdentity {
            name: "m".to_owned(),
            version: version.to_owned(),
            sha256: "00".to_owned(),
            engine: "rten".to_owned(),
            engine_version: "1".to_owned(),
            precision: "fp32".to_owned(),
        }
    }

    #[test]
    fn a_name_is_of_one_text_one_tenant_and_one_model() {
        let pepper = Pepper::new(&[7; 32]);
        let key = |scope, version, text| {
            ModelCacheKeys::new(&pepper, &identity(version)).of(scope).name(text)
        };
        let (one, other) = (CacheScope::Own(TenantId(1)), CacheScope::Own(TenantId(2)));
        let first = key(one, "1", "text");
        assert_eq!(first, key(one, "1", "text"));
        for different in [
            key(other, "1", "text"),
            key(CacheScope::Shared, "1", "text"),
            key(one, "2", "text"),
            key(one, "1", "text "),
        ] {
            assert_ne!(first, different);
        }
        assert_eq!(CacheScope::of(TenantId(1), true), CacheScope::of(TenantId(2), true));
        let foreign = ModelCacheKeys::new(&Pepper::new(&[8; 32]), &identity("1")).of(one);
        assert_ne!(first, foreign.name("text"));
    }

    #[test]
    fn each_source_has_its_own_keys_and_auto_keeps_the_plain_ones() {
        let pepper = Pepper::new(&[7; 32]);
        let keys = ModelCacheKeys::new(&pepper, &identity("1")).of(CacheScope::Shared);
        let key = |source| keys.clone().for_source(source).name("text");
        assert_eq!(key(Source::Auto), keys.name("text"));
        assert_ne!(key(Source::Prompt), key(Source::Auto));
        assert_ne!(key(Source::Document), key(Source::Auto));
        assert_ne!(key(Source::Document), key(Source::Prompt));
    }

    #[test]
    fn owners_share_evenly_and_only_the_share_of_one_that_goes_moves() {
        let pepper = Pepper::new(&[7; 32]);
        let names = ModelCacheKeys::new(&pepper, &identity("1")).of(CacheScope::Shared);
        let (all, left) = ([1, 2, 3].map(NodeId), [1, 3].map(NodeId));
        let mut shares = [0; 4];
        for number in 0..3_000 {
            let key = names.name(&number.to_string());
            let owner = key.owner(all).unwrap();
            shares[owner.0 as usize] += 1;
            if owner != NodeId(2) {
                assert_eq!(key.owner(left), Some(owner));
            }
        }
        assert!(shares[1..].iter().all(|share| (900..1_100).contains(share)), "{shares:?}");
        assert_eq!(names.name("x").owner([]), None);
    }
}

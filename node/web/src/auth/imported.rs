//! API keys of other systems. Such a key names no tenant, so the directory does. It then stands for a native key that
//! is derived from it and never shown, and all rules of keys apply to that one.
//!
//! Invariant: an entry is written after its key and outlives a revocation, so a repeated import revives no key.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use actors::key_cache::{CachedKey, KeyLookupError};
use protocol::audit::secrets::{JWT_PREFIX, TOKEN_PREFIX};
use protocol::keys::{ADMIN_PREFIX, ApiKey, LIVE_PREFIX};
use protocol::records::{Collection, IndexEntry, RecordKey};
use protocol::versions::ProtocolRange;
use protocol::{Digest, TenantId};
use quick_cache::sync::Cache;
use raft::boxed;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::{feed_token, not_accepted, users};
use crate::app::App;
use crate::error::{Code, Outcome, Problem, internal};

/// First protocol version in which every node accepts imported keys.
pub const PROTOCOL: u16 = ProtocolRange::TEAMS;
/// A shorter key could be guessed.
const KEY_BYTES_MIN: usize = 20;
/// A token contains the key that has issued it, and must fit into a credential.
const KEY_BYTES_MAX: usize = 256;
const NATIVE_KEY_BYTES: usize = 62;
const CACHED_MAX: usize = 200_000;
/// Pause between two look-ups of a node, which bounds the load from guesses of any number of sources.
const LOOK_UP_PAUSE: Duration = Duration::from_millis(2);
const LOOK_UP_WAIT: Duration = Duration::from_secs(5);
/// A node that only relays the requests of a key sees no refusal, so it reads the entry again after this time.
const RELAYED_FOR: Duration = Duration::from_secs(60);

/// Whether a credential can be an imported key. The forms of native credentials are excluded, so a typing error in one
/// still costs no look-up.
#[must_use]
pub fn has_form(text: &str) -> bool {
    if text.len() == NATIVE_KEY_BYTES && text.starts_with(LIVE_PREFIX) {
        return false;
    }
    let reserved = [ADMIN_PREFIX, TOKEN_PREFIX, JWT_PREFIX, feed_token::PREFIX];
    (KEY_BYTES_MIN..=KEY_BYTES_MAX).contains(&text.len())
        && !reserved.iter().any(|prefix| text.starts_with(*prefix))
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The SHA-256 of a key of another system.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct KeyHash(pub Digest);

impl std::fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KeyHash(…)")
    }
}

impl KeyHash {
    /// The key for which the imported one stands. It needs the pepper, so the old system's table does not reveal it.
    pub fn native_key(self, app: &App, tenant: TenantId) -> Result<ApiKey, Problem> {
        let secret = app.digest("imported key", &[&self.0.0, &tenant.0.to_be_bytes()])?;
        Ok(ApiKey::new(tenant, std::array::from_fn(|index| secret.0[index])))
    }

    /// The key of its [`Entry`].
    pub fn record_key(self, app: &App) -> Result<RecordKey, Problem> {
        Ok(RecordKey::of_id(app.digest("imported key entry", &[&self.0.0])?))
    }
}

/// The tenant of an imported key.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub key: RecordKey,
    pub tenant: String,
}

impl Collection for Entry {
    const NAME: &'static str = "directory_keys";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![Self::of_tenant(&self.tenant)]
    }
}

impl Entry {
    pub fn tenant_id(&self) -> Result<TenantId, Problem> {
        TenantId::parse(&self.tenant).map_err(internal)
    }

    /// One part of the directory has all entries, so that one query finds those of a tenant.
    #[must_use]
    pub fn directory() -> TenantId {
        TenantId::directory_of(&Digest::of(Self::NAME))
    }

    #[must_use]
    pub fn of_tenant(tenant: impl std::fmt::Display) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("tenant"), value: RecordKey::of_id(tenant) }
    }
}

/// The entries that a node has read. They are hints: the key cache decides whether a key is valid.
#[derive(Debug)]
pub struct EntryCache {
    entries: Cache<KeyHash, CachedEntry>,
    /// The lock is the queue: it is fair, and a dropped request leaves it.
    next_look_up: Mutex<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct CachedEntry {
    tenant: TenantId,
    read_at: Instant,
}

impl Default for EntryCache {
    fn default() -> Self {
        Self { entries: Cache::new(CACHED_MAX), next_look_up: Mutex::new(Instant::now()) }
    }
}

impl EntryCache {
    async fn look_up(&self, app: &App, hash: KeyHash) -> Result<Option<TenantId>, Problem> {
        if app.map()?.protocol_version < PROTOCOL {
            return Ok(None);
        }
        self.wait_for_turn().await?;
        let found = app.find::<Entry>(Entry::directory(), hash.record_key(app)?).await?;
        let Some((entry, _)) = found else {
            self.entries.remove(&hash);
            return Ok(None);
        };
        let tenant = entry.tenant_id()?;
        self.entries.insert(hash, CachedEntry { tenant, read_at: Instant::now() });
        Ok(Some(tenant))
    }

    async fn wait_for_turn(&self) -> Result<(), Problem> {
        let turn = async {
            let mut next = self.next_look_up.lock().await;
            sleep_until(*next).await;
            *next = Instant::now() + LOOK_UP_PAUSE;
        };
        timeout(LOOK_UP_WAIT, turn).await.map_err(|_| {
            Problem::new(Code::Overloaded)
                .detail("too many unknown keys wait for a look-up")
                .outcome(Outcome::NotApplied)
        })
    }
}

/// Authenticates a credential for which [`has_form`] holds.
#[boxed]
pub(super) async fn authenticate(app: &App, text: &str) -> Result<Arc<CachedKey>, Problem> {
    let cache = app.feature::<EntryCache>()?;
    let hash = KeyHash(Digest::of(text));
    let cached = cache.entries.get(&hash).map(|entry| entry.tenant);
    if let Some(tenant) = cached {
        let key = hash.native_key(app, tenant)?;
        let checked = app.system.key_cache.authenticate(key.text()).await;
        if !matches!(checked, Err(KeyLookupError::Unknown)) {
            return checked.map_err(not_accepted);
        }
    }
    // A refused key may have been imported for another tenant since.
    let tenant = cache.look_up(app, hash).await?.filter(|&tenant| Some(tenant) != cached);
    let key = hash.native_key(app, tenant.ok_or_else(Problem::unauthenticated)?)?;
    app.system.key_cache.authenticate(key.text()).await.map_err(not_accepted)
}

/// The tenant of an imported key, or of a token that one has issued, for the choice of a region. The key is not checked.
#[boxed]
pub async fn claimed_tenant(
    app: &App,
    credential: &str,
    address: Option<IpAddr>,
) -> Option<TenantId> {
    let issuer = users::Token::open(app, credential).ok().map(|token| token.api_key);
    let text = Some(issuer.as_deref().unwrap_or(credential)).filter(|text| has_form(text))?;
    let cache = app.feature::<EntryCache>().ok()?;
    let hash = KeyHash(Digest::of(text));
    if let Some(CachedEntry { tenant, read_at }) = cache.entries.get(&hash) {
        if read_at.elapsed() < RELAYED_FOR {
            return Some(tenant);
        }
        // Other requests use the old entry meanwhile, also if the directory is unreachable.
        cache.entries.insert(hash, CachedEntry { tenant, read_at: Instant::now() });
        return cache.look_up(app, hash).await.unwrap_or(Some(tenant));
    }
    let limiter = &app.http_state.front_door.limiter;
    if let Some(source) = limiter.source(address) {
        limiter.wait_for_look_up(source).await.ok()?;
    }
    cache.look_up(app, hash).await.ok().flatten()
}

#[cfg(test)]
mod tests {
    use protocol::keys::{RANDOM_BYTES, admin_key};

    use super::*;

    #[test]
    fn native_credentials_and_short_texts_cost_no_look_up() {
        let native = ApiKey::new(TenantId(7), [7; RANDOM_BYTES]);
        let mistyped = native.text().to_lowercase();
        let operators = admin_key([7; 32]);
        for text in [native.text(), mistyped.as_str(), operators.as_str(), "short"] {
            assert!(!has_form(text), "{text}");
        }
        for prefix in ["sk_live_", "anno_pro_", ""] {
            assert!(has_form(&format!("{prefix}{}", "x".repeat(43))), "{prefix}");
        }
    }

    #[tokio::test]
    async fn the_look_ups_of_a_node_take_turns() {
        let started = Instant::now();
        let cache = EntryCache::default();
        futures::future::try_join_all((0..21).map(|_| cache.wait_for_turn())).await.unwrap();
        assert!(started.elapsed() >= LOOK_UP_PAUSE * 20);
    }
}

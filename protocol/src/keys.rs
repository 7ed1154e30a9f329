//! API keys: their text form, their scopes, and what is stored of them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::addresses::Addresses;
use crate::codec::extended;
use crate::id::{BadId, base62_of_bytes, bytes_of_base62};
use crate::plans::{Limits, Override};
use crate::versions::ProtocolRange;
use crate::{Digest, KeyId, Name, TenantId, Time};

/// Prefix of a tenant's API keys.
pub const LIVE_PREFIX: &str = "sk_live_";
/// Prefix of operator keys.
pub const ADMIN_PREFIX: &str = "sk_admin_";
/// Random bytes of an API key: 160 bits.
pub const RANDOM_BYTES: usize = 20;
const BODY_BYTES: usize = 16 + RANDOM_BYTES + 4;
/// 62^54 is the first power above 2^320.
const BODY_DIGITS: usize = 54;
/// Most API keys of a tenant.
pub const KEYS_MAX: usize = 1_000;

/// A right of an API key. Each route requires one and rejects keys without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    Scan,
    JobsRead,
    JobsWrite,
    KeysRead,
    KeysWrite,
    UsageRead,
    AuditRead,
    DocumentsRead,
    DocumentsWrite,
}

impl Scope {
    /// Every scope, in the order of the API.
    pub const ALL: [Self; 9] = [
        Self::Scan,
        Self::JobsRead,
        Self::JobsWrite,
        Self::KeysRead,
        Self::KeysWrite,
        Self::UsageRead,
        Self::AuditRead,
        Self::DocumentsRead,
        Self::DocumentsWrite,
    ];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Scan => "scan",
            Self::JobsRead => "jobs:read",
            Self::JobsWrite => "jobs:write",
            Self::KeysRead => "keys:read",
            Self::KeysWrite => "keys:write",
            Self::UsageRead => "usage:read",
            Self::AuditRead => "audit:read",
            Self::DocumentsRead => "documents:read",
            Self::DocumentsWrite => "documents:write",
        }
    }

    /// The wider scope that includes this one.
    #[must_use]
    pub fn included_in(self) -> Option<Self> {
        match self {
            Self::DocumentsRead => Some(Self::JobsRead),
            Self::DocumentsWrite => Some(Self::JobsWrite),
            Self::Scan
            | Self::JobsRead
            | Self::JobsWrite
            | Self::KeysRead
            | Self::KeysWrite
            | Self::UsageRead
            | Self::AuditRead => None,
        }
    }

    /// The scope of a name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scope| scope.name() == name)
    }
}

/// A set of scopes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scopes(u32);

impl Scopes {
    /// The widest scopes, which include all others.
    #[must_use]
    pub fn all() -> Self {
        Scope::ALL.into_iter().filter(|scope| scope.included_in().is_none()).collect()
    }

    /// Whether the set has the scope, or one that includes it.
    #[must_use]
    pub fn has(self, scope: Scope) -> bool {
        self.lists(scope) || scope.included_in().is_some_and(|wider| self.lists(wider))
    }

    /// Whether the set has every scope of `other`.
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        other.iter().all(|scope| self.has(scope))
    }

    /// The scopes that both sets have.
    #[must_use]
    pub fn common(self, other: Self) -> Self {
        self.iter().chain(other.iter()).filter(|&it| self.has(it) && other.has(it)).collect()
    }

    /// The listed scopes, in the order of the API.
    pub fn iter(self) -> impl Iterator<Item = Scope> {
        Scope::ALL.into_iter().filter(move |&scope| self.lists(scope))
    }

    /// The protocol version that the set needs. An older node does not know the narrower scopes.
    #[must_use]
    pub fn protocol(self) -> u16 {
        let is_new = self.iter().any(|scope| scope.included_in().is_some());
        if is_new { ProtocolRange::AUDITED_ACCESS } else { ProtocolRange::SUPPORTED.min }
    }

    fn lists(self, scope: Scope) -> bool {
        self.0 & (1 << scope as u32) != 0
    }
}

impl FromIterator<Scope> for Scopes {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        Self(scopes.into_iter().fold(0, |set, scope| set | (1 << scope as u32)))
    }
}

/// A complete API key of a tenant. It is shown once and never stored; `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey {
    text: String,
    tenant: TenantId,
}

impl ApiKey {
    /// Creates an API key from a tenant id and random bytes.
    #[must_use]
    pub fn new(tenant: TenantId, random: [u8; RANDOM_BYTES]) -> Self {
        let mut body = Vec::with_capacity(BODY_BYTES);
        body.extend_from_slice(&tenant.0.to_be_bytes());
        body.extend_from_slice(&random);
        body.extend_from_slice(&crc32c::crc32c(&body).to_be_bytes());
        Self { text: format!("{LIVE_PREFIX}{}", base62_of_bytes(&body, BODY_DIGITS)), tenant }
    }

    /// Parses an API key. A typing error fails the checksum, so it costs no look-up.
    pub fn parse(text: &str) -> Result<Self, BadId> {
        let digits = text.strip_prefix(LIVE_PREFIX).ok_or(BadId)?;
        if digits.len() != BODY_DIGITS {
            return Err(BadId);
        }
        let body: [u8; BODY_BYTES] = bytes_of_base62(digits)?;
        let (content, sum) = body.split_at(BODY_BYTES - 4);
        if crc32c::crc32c(content).to_be_bytes() != sum {
            return Err(BadId);
        }
        let mut tenant = [0; 16];
        tenant.copy_from_slice(&content[..16]);
        Ok(Self { text: text.to_owned(), tenant: TenantId(u128::from_be_bytes(tenant)) })
    }

    /// The tenant id in the key. Only the owner of the shard can tell whether the key is valid.
    #[must_use]
    pub fn tenant(&self) -> TenantId {
        self.tenant
    }

    /// The secret text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The masked form, which may be shown later.
    #[must_use]
    pub fn prefix(&self) -> String {
        // Keys of a tenant begin alike, because the tenant id comes first. Only the end distinguishes them.
        format!("{LIVE_PREFIX}…{}", &self.text[self.text.len() - 4..])
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}

/// Creates an operator key from random bytes.
#[must_use]
pub fn admin_key(random: [u8; 32]) -> String {
    let mut body = random.to_vec();
    body.extend_from_slice(&crc32c::crc32c(&body).to_be_bytes());
    format!("{ADMIN_PREFIX}{}", base62_of_bytes(&body, 49))
}

/// The masked form of an operator key, which may be shown later.
#[must_use]
pub fn admin_prefix(key: &str) -> String {
    format!("{ADMIN_PREFIX}…{}", &key[key.len() - 4..])
}

/// Whether a text has the format and the checksum of an operator key.
#[must_use]
pub fn is_admin_key(text: &str) -> bool {
    let Some(digits) = text.strip_prefix(ADMIN_PREFIX).filter(|digits| digits.len() == 49) else {
        return false;
    };
    let Ok(body) = bytes_of_base62::<36>(digits) else { return false };
    crc32c::crc32c(&body[..32]).to_be_bytes() == body[32..]
}

/// The stored form of an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub id: KeyId,
    pub name: Name,
    /// Keyed SHA-256 of the complete key.
    pub digest: Digest,
    /// The masked key, which may be shown.
    pub prefix: String,
    pub scopes: Scopes,
    pub overrides: KeyOverrides,
    pub created_at: Time,
    pub expires_at: Option<Time>,
    pub ip_allow: Addresses,
}

extended!(Key { id, name, digest, prefix, scopes, overrides, created_at, expires_at + ip_allow });

/// Overrides of the limits of one API key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredOverrides", into = "StoredOverrides")]
pub struct KeyOverrides {
    pub rate: Override,
    pub burst: Override,
    pub per_minute: Override,
    pub per_day: Override,
    pub budget: Option<KeyBudget>,
}

/// The money that an API key may spend in a calendar month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyBudget {
    pub cents: u64,
    /// The first key of a chain of rotations, whose keys share the budget. It is 0 until the key is created.
    pub wallet: KeyId,
}

/// Stored form of the overrides of a key. Without a budget, it has the bytes of earlier releases.
#[derive(Serialize, Deserialize)]
struct StoredOverrides(Override, Override, Override, StoredPerDay);

/// An [`Override`] that may carry the budget.
#[derive(Serialize, Deserialize)]
enum StoredPerDay {
    Plan,
    Unlimited,
    Limit(u64),
    With(Override, KeyBudget),
}

impl From<KeyOverrides> for StoredOverrides {
    fn from(KeyOverrides { rate, burst, per_minute, per_day, budget }: KeyOverrides) -> Self {
        let per_day = match (per_day, budget) {
            (_, Some(budget)) => StoredPerDay::With(per_day, budget),
            (Override::Plan, None) => StoredPerDay::Plan,
            (Override::Unlimited, None) => StoredPerDay::Unlimited,
            (Override::Limit(limit), None) => StoredPerDay::Limit(limit),
        };
        Self(rate, burst, per_minute, per_day)
    }
}

impl From<StoredOverrides> for KeyOverrides {
    fn from(StoredOverrides(rate, burst, per_minute, per_day): StoredOverrides) -> Self {
        let (per_day, budget) = match per_day {
            StoredPerDay::Plan => (Override::Plan, None),
            StoredPerDay::Unlimited => (Override::Unlimited, None),
            StoredPerDay::Limit(limit) => (Override::Limit(limit), None),
            StoredPerDay::With(per_day, budget) => (per_day, Some(budget)),
        };
        Self { rate, burst, per_minute, per_day, budget }
    }
}

/// Limits of one API key, in addition to those of its tenant. `None` is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyLimits {
    /// Requests per second.
    pub rate: Option<u64>,
    pub burst: Option<u64>,
    /// Requests per minute.
    pub per_minute: Option<u64>,
    /// Requests per calendar day.
    pub per_day: Option<u64>,
}

impl KeyLimits {
    /// The limits that the sessions of one user share.
    #[must_use]
    pub fn of_user(tenant: &Limits) -> Self {
        Self { rate: tenant.user_rate, burst: tenant.user_burst, ..Self::default() }
    }
}

impl Key {
    /// The effective limits of this key, given those of its tenant.
    #[must_use]
    pub fn limits(&self, tenant: &Limits) -> KeyLimits {
        KeyLimits {
            rate: self.overrides.rate.over(tenant.key_rate),
            burst: self.overrides.burst.over(tenant.key_burst),
            per_minute: self.overrides.per_minute.over(None),
            per_day: self.overrides.per_day.over(None),
        }
    }
}

/// A new API key. The node that creates it keeps the text; only its digest is replicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewKey {
    pub name: Name,
    pub digest: Digest,
    pub prefix: String,
    pub scopes: Scopes,
    pub overrides: KeyOverrides,
    pub expires_at: Option<Time>,
    pub ip_allow: Addresses,
}

extended!(NewKey { name, digest, prefix, scopes, overrides, expires_at + ip_allow });

/// Most keys in one [`crate::Command::KeysUsed`].
pub const USED_KEYS_MAX: usize = 4_096;

/// The last use of an API key, to the minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedKey {
    pub tenant: TenantId,
    pub key: KeyId,
    pub at: Time,
}

/// A command for the API keys of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Create(NewKey),
    /// Revokes a key. Its id is not reused.
    Revoke(KeyId),
    /// Creates a key with the name, scopes, limits and addresses of an old one, which expires after `overlap_ms`.
    Rotate {
        key: KeyId,
        digest: Digest,
        prefix: String,
        overlap_ms: u64,
        /// Scopes of the caller. The new key cannot have more.
        within: Scopes,
    },
    /// Sets or lifts the budget of a key, and of the keys that share it. It needs protocol version 17.
    SetBudget {
        key: KeyId,
        cents: Option<u64>,
        /// Scopes of the caller. The key cannot have more.
        within: Scopes,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_names_its_tenant_and_guards_its_text() {
        let key = ApiKey::new(TenantId(u128::MAX / 7), [0xa5; RANDOM_BYTES]);
        let read = ApiKey::parse(key.text()).unwrap();
        assert_eq!(read.tenant(), TenantId(u128::MAX / 7));
        assert_eq!(format!("{read:?}"), "ApiKey(…)");
        for i in LIVE_PREFIX.len()..key.text().len() {
            let mut text = key.text().as_bytes().to_vec();
            text[i] = if text[i] == b'x' { b'y' } else { b'x' };
            assert!(ApiKey::parse(std::str::from_utf8(&text).unwrap()).is_err(), "digit {i}");
        }
        assert!(ApiKey::parse(&key.text().to_lowercase()).is_err());
        assert!(ApiKey::parse(&format!("{} ", key.text())).is_err());
    }

    #[test]
    fn an_admin_key_is_known_by_its_checksum() {
        let key = admin_key([7; 32]);
        assert!(is_admin_key(&key));
        assert!(!is_admin_key(&key.replace("sk_admin_", "sk_live_")));
        assert!(!is_admin_key(&format!("{}0", &key[..key.len() - 1])) || key.ends_with('0'));
    }

    #[test]
    fn scopes_cover_their_parts() {
        let some: Scopes = [Scope::Scan, Scope::UsageRead].into_iter().collect();
        assert!(Scopes::all().covers(some) && !some.covers(Scopes::all()));
        assert_eq!(some.iter().map(Scope::name).collect::<Vec<_>>(), ["scan", "usage:read"]);
    }
}

//! API keys of all tenants of a shard. Invariant: key ids are not reused, and a digest belongs to one key.

use std::ops::Bound;

use protocol::command::LimitedItem;
use protocol::keys::{Command, KEYS_MAX, Key, KeyBudget, NewKey, UsedKey};
use protocol::{Digest, KeyId, Outcome, Refusal, Reply, TenantId, Time};

use super::StateMachine;
use super::resident::Table;

/// The keys, by tenant.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// Boxed, because keys are large and B-tree nodes are often half empty.
    pub(super) keys: Table<(TenantId, KeyId), Box<Key>>,
    /// Last key id of each tenant.
    pub(super) last: Table<TenantId, u32>,
    /// When each key was last used, to the minute.
    pub(super) used: Table<(TenantId, KeyId), Time>,
}

impl Tables {
    /// A tenant's key by id.
    #[must_use]
    pub fn get(&self, tenant: TenantId, key: KeyId) -> Option<&Key> {
        self.keys.get(&(tenant, key)).map(AsRef::as_ref)
    }

    /// The key whose text has this digest, unless it has expired.
    #[must_use]
    pub fn find(&self, tenant: TenantId, digest: Digest, now: Time) -> Option<&Key> {
        // A linear search is enough: tenants have few keys, and the key cache answers repeated look-ups.
        let key = self.after(tenant, None).find(|key| key.digest == digest)?;
        key.expires_at.is_none_or(|end| now < end).then_some(key)
    }

    /// A tenant's keys in order of id, after `after`.
    pub fn after(&self, tenant: TenantId, after: Option<KeyId>) -> impl Iterator<Item = &Key> {
        let from = after.map_or(Bound::Included(KeyId(0)), Bound::Excluded).map(|id| (tenant, id));
        let last = Bound::Included((tenant, KeyId(u32::MAX)));
        // `range` panics if the start is after the end.
        let some = after.is_none_or(|after| after < KeyId(u32::MAX));
        some.then(|| self.keys.range((from, last)))
            .into_iter()
            .flatten()
            .map(|(_, key)| key.as_ref())
    }

    /// When a key was last used, to the minute; `None` if it was not.
    #[must_use]
    pub fn last_use(&self, tenant: TenantId, key: KeyId) -> Option<Time> {
        self.used.get(&(tenant, key)).copied()
    }

    /// Records uses that nodes report. Reports of several nodes arrive in any order, so the latest time counts.
    pub(super) fn record_use(&mut self, now: Time, used: Vec<UsedKey>) -> Outcome {
        for UsedKey { tenant, key, at } in used {
            // The clock of the node may be ahead of shard time.
            let at = at.min(now).to_minute();
            let is_news = self.last_use(tenant, key).is_none_or(|last| last < at);
            if is_news && self.get(tenant, key).is_some() {
                self.used.insert((tenant, key), at);
            }
        }
        Ok(Reply::Done)
    }

    pub(super) fn create(
        &mut self,
        tenant: TenantId,
        now: Time,
        new: NewKey,
    ) -> Result<Key, Refusal> {
        let (mut held, mut known) = (0, false);
        for key in self.after(tenant, None) {
            held += 1;
            known |= key.digest == new.digest;
        }
        if held >= KEYS_MAX {
            let got = held as u64 + 1;
            return Err(Refusal::TooMany { what: LimitedItem::Keys, got, limit: KEYS_MAX as u64 });
        }
        if known {
            return Err(Refusal::Exists);
        }
        let last = self.last.row(tenant);
        *last += 1;
        let mut overrides = new.overrides;
        if let Some(budget) = overrides.budget.as_mut().filter(|it| it.wallet == KeyId(0)) {
            budget.wallet = KeyId(*last);
        }
        let key = Key {
            id: KeyId(*last),
            name: new.name,
            digest: new.digest,
            prefix: new.prefix,
            scopes: new.scopes,
            overrides,
            created_at: now,
            expires_at: new.expires_at,
            ip_allow: new.ip_allow,
        };
        self.keys.insert((tenant, key.id), Box::new(key.clone()));
        Ok(key)
    }

    fn revoke(&mut self, tenant: TenantId, id: KeyId) -> Result<(), Refusal> {
        self.keys.remove(&(tenant, id)).ok_or(Refusal::NotFound)?;
        self.used.remove(&(tenant, id));
        Ok(())
    }

    /// Gives all keys of a wallet a budget, and returns it.
    fn set_budget(
        &mut self,
        tenant: TenantId,
        wallet: KeyId,
        cents: Option<u64>,
    ) -> Option<KeyBudget> {
        let budget = cents.map(|cents| KeyBudget { cents, wallet });
        let sharing = self.after(tenant, None).filter(|key| wallet_of(key) == wallet);
        let ids: Vec<_> = sharing.map(|key| key.id).collect();
        for id in ids {
            if let Some(key) = self.keys.get_mut(&(tenant, id)) {
                key.overrides.budget = budget;
            }
        }
        budget
    }

    /// Sets the expiry of a key, unless it expires earlier.
    fn end(&mut self, tenant: TenantId, id: KeyId, end: Time) {
        if let Some(key) = self.keys.get_mut(&(tenant, id)) {
            key.expires_at = Some(key.expires_at.map_or(end, |sooner| sooner.min(end)));
        }
    }
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: Time,
    tenant: TenantId,
    command: Command,
) -> Outcome {
    if machine.tenants.get(tenant).is_none() {
        return Err(Refusal::NoTenant);
    }
    match command {
        Command::Create(new) => {
            let key = machine.keys.create(tenant, now, new)?;
            Ok(Reply::Key(Box::new(key)))
        }
        Command::Revoke(id) => {
            machine.keys.revoke(tenant, id)?;
            Ok(Reply::KeyRevoked(id))
        }
        Command::Rotate { key, digest, prefix, overlap_ms, within } => {
            let old = machine.keys.get(tenant, key).ok_or(Refusal::NotFound)?.clone();
            if old.expires_at.is_some_and(|end| now >= end) {
                return Err(Refusal::NotFound);
            }
            let Key { name, scopes, overrides, expires_at, ip_allow, .. } = old;
            if !within.covers(scopes) {
                return Err(Refusal::ScopesExceeded);
            }
            let new = NewKey { name, digest, prefix, scopes, overrides, expires_at, ip_allow };
            let new = machine.keys.create(tenant, now, new)?;
            if overlap_ms == 0 {
                machine.keys.revoke(tenant, key)?;
            } else {
                machine.keys.end(tenant, key, now.plus_ms(overlap_ms));
            }
            Ok(Reply::Key(Box::new(new)))
        }
        Command::SetBudget { key, cents, within } => {
            let mut key = machine.keys.get(tenant, key).ok_or(Refusal::NotFound)?.clone();
            if !within.covers(key.scopes) {
                return Err(Refusal::ScopesExceeded);
            }
            key.overrides.budget = machine.keys.set_budget(tenant, wallet_of(&key), cents);
            if let Some(budget) = key.overrides.budget {
                machine.billing.reset_alerts(tenant, budget);
            }
            Ok(Reply::Key(Box::new(key)))
        }
    }
}

fn wallet_of(key: &Key) -> KeyId {
    key.overrides.budget.map_or(key.id, |budget| budget.wallet)
}

//! Says from the state of a shard which caller an API key or a session stands for.

use std::borrow::Cow;

use protocol::documents::Policy;
use protocol::features::Flags;
use protocol::keys::{KeyLimits, Scopes};
use protocol::peer::{AdmissionMode, Caller, KeyView, OwnerResponse, Restrictions};
use protocol::people::{
    EncodedMember, FixedRole, KeyMaker, Role, Session, SignInRules, User, UserId,
};
use protocol::plans::Limits;
use protocol::records::{Collection, Query, Record, RecordId, RecordKey};
use protocol::tenants::{Status, Tenant};
use protocol::{Digest, KeyId, TenantId, Time};
use raft::state_machine::StateMachine;

use crate::owned_shard::OwnedShard;

/// A key that has an end is cached for at most this long, because shard time steps when a jump is confirmed.
const ENDS_MS_MAX: u64 = 30_000;

/// Token buckets with a smaller burst are not divided into quota batches.
const BATCH_BURST_MIN: u64 = 32;
/// Quotas with a smaller limit are not divided into quota batches.
const BATCH_WINDOW_MIN: u64 = 256;

/// The credential of a look-up.
#[derive(Debug)]
pub(super) enum Credential {
    Key(Digest),
    Session(RecordKey),
}

/// The answer to a look-up; `None` if the credential is not valid.
pub(super) fn find(
    owned: &OwnedShard,
    view: &StateMachine,
    tenant: TenantId,
    credential: &Credential,
) -> Option<OwnerResponse> {
    let state =
        TenantState { owned, view, tenant: view.tenants.get(tenant)?, now: owned.clock.now() };
    match credential {
        Credential::Key(digest) => state.of_key(*digest),
        Credential::Session(id) => state.of_session(id),
    }
}

struct TenantState<'a> {
    owned: &'a OwnedShard,
    view: &'a StateMachine,
    tenant: &'a Tenant,
    now: Time,
}

impl TenantState<'_> {
    fn of_key(&self, digest: Digest) -> Option<OwnerResponse> {
        let key = self.view.keys.find(self.tenant.id, digest, self.now)?;
        let maker = self.record::<KeyMaker>(KeyMaker::key_of(digest));
        if maker.is_some_and(|maker| is_blocked(&maker, |name| self.record::<User>(name))) {
            return None;
        }
        let caller = Caller {
            tenant: self.tenant.clone(),
            status: self.tenant.status(self.now),
            key: key.id,
            key_name: key.name.to_string(),
            key_prefix: key.prefix.clone(),
            scopes: key.scopes,
        };
        let mut view = self.key_view(caller, key.limits(&self.tenant.limits()), key.expires_at);
        view.restrictions.ip_allow = key.ip_allow.clone();
        Some(OwnerResponse::KeyView(Box::new(view)))
    }

    fn of_session(&self, id: &RecordKey) -> Option<OwnerResponse> {
        let begun = self.view.records.get(self.tenant.id, &RecordId::of::<Session>(id.clone()))?;
        let session: Session = begun.value().ok()?;
        let record = self.view.records.get(self.tenant.id, &RecordId::of::<User>(session.user))?;
        let user: User = record.value().ok()?;
        let rules = rules_in(self.record::<SignInRules>(SignInRules::default().key()))?;
        if user.session_generation != session.generation
            || !rules.admit(&user, session.method)
            || rules.end_of(begun.created_at) <= self.now
        {
            return None;
        }
        let scopes = self.scopes_of(&user.role);
        let caller = Caller {
            tenant: self.tenant.clone(),
            status: self.tenant.status(self.now),
            key: KeyId::of_user(record.version),
            key_name: user.name.to_string(),
            key_prefix: format!("user:{}", user.name),
            scopes,
        };
        let view = self.key_view(caller, KeyLimits::of_user(&self.tenant.limits()), None);
        let id = UserId { name: user.name, created_at: record.created_at };
        let reach = Policy::reach(self.shared_collections()?, &id, user.groups);
        let member = EncodedMember { id, role: user.role, email: user.email, scopes, reach };
        Some(OwnerResponse::SessionView(Box::new(view), Box::new(member)))
    }

    fn shared_collections(&self) -> Option<Vec<Policy>> {
        let collection = Some(RecordKey::constant(Policy::NAME));
        let mut query = Query {
            collection,
            index: Some(Policy::shared()),
            after: None,
            limit: 0,
            ascending: true,
        };
        let mut all = Vec::new();
        loop {
            let page = self.view.records.page(self.tenant.id, &query, Policy::SHARED_MAX);
            for (id, record) in page.records {
                all.push(record.value().ok()?);
                query.after = Some(id);
            }
            if !page.has_more {
                return Some(all);
            }
        }
    }

    /// A role that no longer exists gives no scope.
    fn scopes_of(&self, role: &RecordKey) -> Scopes {
        let defined = || self.value::<Role>(role.clone()).map(|role| role.scopes);
        FixedRole::of_name(role.as_str())
            .map(FixedRole::scopes)
            .or_else(defined)
            .unwrap_or_default()
    }

    fn key_view(&self, caller: Caller, own: KeyLimits, expires_at: Option<Time>) -> KeyView {
        let id = self.tenant.id;
        let limits = self.tenant.limits();
        let trial_ends = self.tenant.trial_ends_at.filter(|_| caller.status == Status::Trial);
        let ends = [trial_ends, expires_at].into_iter().flatten().min();
        let report = self.view.limits_report(id, Some(caller.key), self.owned.stamp(self.view, id));
        let flags: Flags = self.value(Flags::record().key).unwrap_or_default();
        let closed = flags.closed(id, limits.disabled_features);
        KeyView {
            admission: if self.tenant.plan.prices(protocol::prices::Meter::Requests) {
                AdmissionMode::Owner
            } else {
                admission(&limits, own)
            },
            limits: report.map(|report| report.states).unwrap_or_default(),
            // Shard time may run 5% faster than the node's clock.
            ends_ms: ends.map(|end| (end.ms_since(self.now) / 20 * 19).min(ENDS_MS_MAX)),
            restrictions: Restrictions { closed, ..Restrictions::default() },
            caller,
        }
    }

    fn value<C: Collection>(&self, key: RecordKey) -> Option<C> {
        self.view.records.get(self.tenant.id, &RecordId::of::<C>(key))?.value().ok()
    }

    fn record<C: Collection>(&self, key: RecordKey) -> Option<Record> {
        self.view.records.get(self.tenant.id, &RecordId::of::<C>(key)).map(Cow::into_owned)
    }
}

/// `None` if the rules cannot be decoded, because the default ones may admit more.
fn rules_in(record: Option<Record>) -> Option<SignInRules> {
    record.map_or_else(|| Some(SignInRules::default()), |record| record.value().ok())
}

/// The user is read too, because a key that was being made during the suspension lacks the mark. A record that cannot
/// be decoded may have either, so it blocks the key.
fn is_blocked(maker: &Record, find_user: impl FnOnce(RecordKey) -> Option<Record>) -> bool {
    let Ok(KeyMaker { user, is_blocked, .. }) = maker.value::<KeyMaker>() else { return true };
    let record = find_user(user.name).filter(|it| it.created_at == user.created_at);
    let is_active = |record: &Record| record.value::<User>().is_ok_and(|user| !user.is_suspended);
    is_blocked || record.is_some_and(|it| !is_active(&it))
}

/// Selects how requests of a key are admitted. Small limits are not divided: the quota that one node holds would be
/// missing on the others.
fn admission(limits: &Limits, of_key: KeyLimits) -> AdmissionMode {
    let burst = |rate: Option<u64>, burst: Option<u64>| rate.map(|rate| burst.unwrap_or(rate));
    let buckets = [burst(limits.rate, limits.burst), burst(of_key.rate, of_key.burst)];
    let windows = [limits.per_minute, limits.per_day, of_key.per_minute, of_key.per_day];
    let buckets = buckets.into_iter().flatten().min();
    let windows = windows.into_iter().flatten().min();
    match (buckets, windows) {
        (None, None) => AdmissionMode::Unlimited,
        (Some(bucket), _) if bucket < BATCH_BURST_MIN => AdmissionMode::Owner,
        (_, Some(window)) if window < BATCH_WINDOW_MIN => AdmissionMode::Owner,
        _ => AdmissionMode::QuotaBatches,
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::Write;

    use super::*;

    fn undecodable() -> Record {
        let Write::Put { mut content, .. } = Write::put(&SignInRules::default()).unwrap() else {
            panic!("not a put")
        };
        content.body.clear();
        Record { version: 1, created_at: Time(0), updated_at: Time(0), content }
    }

    #[test]
    fn only_absent_rules_are_the_default_ones() {
        assert!(rules_in(None).is_some());
        assert!(rules_in(Some(undecodable())).is_none());
    }

    #[test]
    fn an_undecodable_maker_blocks_its_key() {
        assert!(is_blocked(&undecodable(), |_| None));
    }
}

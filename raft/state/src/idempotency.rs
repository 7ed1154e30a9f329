//! Stored outcomes of requests with an idempotency key. Invariant: an outcome is stored in the log entry that
//! produced it.

use std::borrow::Cow;
use std::ops::Bound;

use protocol::idempotency::{Claim, IdempotencyRecord, OutcomeId, RETENTION_MS, StoredOutcome};
use protocol::{Applied, Digest, Outcome, Refusal, Reply, Time};

use super::base::Direction;
use super::paged::Paged;

/// The outcomes of the last 24 hours of shard time.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) outcomes: Paged<Digest, StoredOutcome>,
    /// Keys of `outcomes` by age, for expiry.
    pub(super) by_age: Paged<(Time, Digest), ()>,
}

impl Tables {
    /// The stored outcome of this idempotency key, or a refusal if the key was used for another request.
    #[must_use]
    pub fn find(&self, idempotency: &IdempotencyRecord) -> Option<Result<Applied, Refusal>> {
        let outcome = self.outcomes.get(&idempotency.key)?;
        if outcome.fingerprint != idempotency.fingerprint {
            return Some(Err(Refusal::IdempotencyMismatch));
        }
        let earlier =
            Applied { replayed: Some(outcome.sealed.clone()), ..(*outcome.applied).clone() };
        Some(Ok(earlier))
    }

    /// Like [`Self::find`], for a reader: only a log entry removes an outcome that has expired.
    #[must_use]
    pub fn find_at(
        &self,
        idempotency: &IdempotencyRecord,
        now: Time,
    ) -> Option<Result<Applied, Refusal>> {
        let at = self.outcomes.get(&idempotency.key)?.at;
        self.find(idempotency).filter(|_| now.ms_since(at) < RETENTION_MS)
    }

    /// The outcomes in the order of their keys, after a key.
    pub fn after(
        &self,
        key: Option<Digest>,
    ) -> impl Iterator<Item = (Digest, Cow<'_, StoredOutcome>)> {
        let start = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.outcomes.range((start, Bound::Unbounded), Direction::Ascending)
    }

    /// Whether an outcome is still stored although it has expired. Never reads the disk.
    #[must_use]
    pub fn has_expired(&self, now: Time) -> bool {
        self.by_age.first_key().is_some_and(|&(at, _)| now.ms_since(at) >= RETENTION_MS)
    }

    /// Empties the responses of some outcomes, and removes up to `most` expired ones. An emptied outcome still keeps
    /// its request from being carried out again.
    pub(super) fn erase(&mut self, now: Time, outcomes: &[OutcomeId], most: usize) {
        for id in outcomes {
            if let Some(outcome) = self.outcomes.get_mut(&id.key).filter(|row| row.at == id.at) {
                outcome.sealed = Some(Vec::new());
            }
        }
        for _ in 0..most {
            let oldest = self.by_age.first_key().copied().filter(|_| self.has_expired(now));
            let Some(oldest) = oldest else { return };
            self.remove(oldest);
        }
    }

    pub(super) fn store(&mut self, now: Time, idempotency: IdempotencyRecord, applied: &Applied) {
        if applied.outcome.as_ref().is_err_and(|refusal| !refusal.is_remembered()) {
            return;
        }
        let applied = Box::new(applied.clone());
        let outcome = StoredOutcome {
            fingerprint: idempotency.fingerprint,
            at: now,
            sealed: idempotency.sealed,
            applied,
        };
        self.insert(idempotency.key, outcome);
    }

    /// Binds an operator's idempotency key to a request before a shard gets the request. The binding ends
    /// when as many calls were released as claimed it, or after a day.
    pub(super) fn claim(&mut self, index: u64, now: Time, claim: Claim) -> Outcome {
        let Claim { key, fingerprint } = claim;
        let Some(outcome) = self.outcomes.get_mut(&key) else {
            let applied = Box::new(super::fresh(index, Ok(Reply::Claimed { calls: 1 })));
            self.insert(key, StoredOutcome { fingerprint, at: now, sealed: None, applied });
            return Ok(Reply::Claimed { calls: 1 });
        };
        match &mut outcome.applied.outcome {
            Ok(Reply::Claimed { calls }) if outcome.fingerprint == fingerprint => {
                *calls = calls.saturating_add(1);
                Ok(Reply::Claimed { calls: *calls })
            }
            Ok(_) | Err(_) => Err(Refusal::IdempotencyMismatch),
        }
    }

    /// Releases the claim of a call whose outcome no shard has stored.
    pub(super) fn release(&mut self, claim: Claim) -> Outcome {
        let Claim { key, fingerprint } = claim;
        let outcome =
            self.outcomes.get_mut(&key).filter(|outcome| outcome.fingerprint == fingerprint);
        let Some(outcome) = outcome else { return Err(Refusal::NotFound) };
        let at = outcome.at;
        let Ok(Reply::Claimed { calls }) = &mut outcome.applied.outcome else {
            return Err(Refusal::NotFound);
        };
        *calls = calls.saturating_sub(1);
        let left = *calls;
        if left == 0 {
            self.remove((at, key));
        }
        Ok(Reply::Claimed { calls: left })
    }

    fn insert(&mut self, key: Digest, outcome: StoredOutcome) {
        self.by_age.insert((outcome.at, key), ());
        self.outcomes.insert(key, outcome);
    }

    /// Removes up to `most` expired outcomes, and that of the key `used` if it has expired.
    pub(super) fn expire(&mut self, now: Time, used: Digest, most: usize) {
        let has_expired = |&(at, _): &(Time, Digest)| now.ms_since(at) >= RETENTION_MS;
        for _ in 0..most {
            let Some(oldest) = self.by_age.first_key().copied().filter(has_expired) else { return };
            self.remove(oldest);
        }
        if let Some(used) = self.outcomes.get(&used).map(|row| (row.at, used)).filter(has_expired) {
            self.remove(used);
        }
    }

    fn remove(&mut self, (at, key): (Time, Digest)) {
        self.by_age.remove(&(at, key));
        self.outcomes.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erasure_empties_the_named_outcomes_and_removes_expired_ones() {
        let mut tables = Tables::default();
        let key = |number| Digest([number; 32]);
        for number in 1..=3 {
            let record =
                IdempotencyRecord { key: key(number), fingerprint: key(0), sealed: Some(vec![7]) };
            tables.store(Time(number.into()), record, &super::super::fresh(1, Ok(Reply::Done)));
        }
        let named = OutcomeId { key: key(2), at: Time(2) };
        let of_earlier_request = OutcomeId { key: key(3), at: Time(0) };
        tables.erase(Time(1 + RETENTION_MS), &[named, of_earlier_request], 256);
        let left: Vec<_> = tables.after(None).map(|(key, row)| (key, row.sealed.clone())).collect();
        assert_eq!(left, [(key(2), Some(vec![])), (key(3), Some(vec![7]))]);
    }
}

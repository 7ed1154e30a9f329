//! The digest of a state, by which replicas and backups are compared.

use std::ops::Bound::Unbounded;

use protocol::hash::Sha256;
use protocol::{Digest, codec};
use serde::Serialize;

use super::StateMachine;
use super::base::Totals;
use super::schema::FIRST_DERIVED;
use super::table::{Change, Rows};

impl StateMachine {
    /// Equal states have equal digests. It is made from the totals of the checkpoint and the rows that changed since,
    /// so its cost does not depend on the size of the state.
    #[must_use]
    pub fn digest(&self) -> Digest {
        if self.is_upgraded() { self.digest_of_totals() } else { self.digest_of_all_rows() }
    }

    /// The digest from protocol version 6 on, also of a shard that is not upgraded yet.
    #[must_use]
    pub fn digest_of_totals(&self) -> Digest {
        self.digest_with(&self.totals())
    }

    /// The digest that this state would have with other rows.
    pub fn digest_with(&self, totals: &Totals) -> Digest {
        let mut hasher = self.hasher();
        add(&mut hasher, &self.limits.swept);
        for total in totals.iter().filter(|&(table, _)| table < FIRST_DERIVED) {
            add(&mut hasher, &total);
        }
        hasher.finish()
    }

    fn hasher(&self) -> Sha256 {
        let mut hasher = Sha256::new();
        add(&mut hasher, &(self.group, self.time, self.monotonic, self.owner));
        hasher
    }

    /// The totals that a checkpoint of the present state would have.
    pub fn totals(&self) -> Totals {
        let mut totals = self.base.as_ref().map(|base| base.totals().clone()).unwrap_or_default();
        for (number, table) in self.tables() {
            for Change { key, value } in table.unsaved() {
                let stored = self
                    .base
                    .as_ref()
                    .and_then(|base| base.get(number, &key).unwrap_or_else(|why| base.fail(&why)));
                totals.replace(number, &key, stored.as_deref(), value.as_deref());
            }
        }
        totals
    }

    /// The digest of protocol versions up to 5, which their nodes and backups have. It never changes.
    fn digest_of_all_rows(&self) -> Digest {
        let mut hasher = self.hasher();
        add_table(&mut hasher, &self.tenants.tenants);
        add_table(&mut hasher, &self.tenants.plans);
        add_table(&mut hasher, &self.keys.keys);
        add_table(&mut hasher, &self.keys.last);
        add_table(&mut hasher, &self.jobs.jobs);
        add_table(&mut hasher, &self.usage.months);
        add_table(&mut hasher, &self.limits.ledgers);
        add_table(&mut hasher, &self.limits.held_quota);
        add_table(&mut hasher, &self.limits.slots);
        add(&mut hasher, &self.limits.swept);
        add_table(&mut hasher, &self.audit.heads);
        add_table(&mut hasher, &self.idempotency.outcomes);
        add_table(&mut hasher, &self.nodes.map);
        hasher.finish()
    }
}

fn add(hasher: &mut Sha256, value: &impl Serialize) {
    match codec::encode(value) {
        Ok(bytes) => hasher.update(&bytes),
        // A row comes from a log entry, which was within the size limit.
        Err(error) => unreachable!("a row that does not encode: {error}"),
    }
}

fn add_table(hasher: &mut Sha256, table: &impl Rows) {
    add(hasher, &table.rows_from(Unbounded).count());
    for row in table.rows_from(Unbounded) {
        add(hasher, &row);
    }
}

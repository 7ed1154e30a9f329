//! The replicated state of a Raft group, and the dispatch of commands that change it. Submodules have the
//! tables and implement the commands.
//!
//! Invariant: the result depends only on the state and the log entry, never on a clock, random numbers
//! or the order of a hash map. Replicas that applied the same entries are therefore equal to the bit, which
//! [`StateMachine::digest`] shows.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use protocol::idempotency::IdempotencyRecord;
use protocol::owner::{Epoch, OpenEpoch, Owner};
use protocol::versions::ProtocolRange;
use protocol::{
    Applied, Command, CommandTime, Digest, Effect, Entry, GroupId, MonotonicTime, Outcome,
    Proposal, Refusal, Reply, TenantId, Time,
};

mod account_events;
mod admission;
pub mod audit;
pub mod base;
pub mod billing;
mod digest;
pub mod events;
pub mod feed;
mod forwarding;
pub mod idempotency;
pub mod jobs;
pub mod keys;
pub mod limits;
pub mod measures;
mod models;
mod new_blobs;
pub mod nodes;
pub mod operators;
pub mod outbox;
pub mod owners;
pub mod paged;
pub mod records;
pub mod resident;
mod restored;
pub mod schema;
mod stored;
mod stored_bytes;
pub mod table;
pub mod tenants;
pub mod timers;
pub mod usage;
mod webhooks;

#[cfg(test)]
mod tests;

use base::Base;
pub use base::Direction;
pub use new_blobs::JournalPosition;
pub use stored::{BlobCursor, RowChange, Scalars};
pub use table::Change;

/// Number of digests that are kept.
const MARKERS_MAX: usize = 64;
/// See [`StateMachine::deletions_max`]. Replicas must agree on it.
const DELETIONS_MAX: usize = 256;

/// The state of one Raft group.
#[derive(Debug, Clone)]
pub struct StateMachine {
    group: GroupId,
    /// Shard time: the latest time of any command. Never decreases.
    pub time: Time,
    /// Monotonic shard time: the latest of any command. Never decreases.
    pub monotonic: MonotonicTime,
    pub owner: Option<Owner>,
    pub tenants: tenants::Tables,
    pub keys: keys::Tables,
    pub jobs: jobs::Tables,
    pub usage: usage::Tables,
    pub billing: billing::Tables,
    pub limits: limits::Tables,
    pub audit: audit::Tables,
    pub idempotency: idempotency::Tables,
    pub nodes: nodes::Tables,
    pub events: events::Tables,
    pub operators: operators::Tables,
    pub records: records::Tables,
    pub outbox: outbox::Tables,
    pub timers: timers::Tables,
    pub feed: feed::Tables,
    pub measures: measures::Tables,
    forwarding: forwarding::Tables,
    stored: stored_bytes::Tables,
    /// The newest checkpoint, if there is one.
    base: Option<Arc<dyn Base>>,
    /// Digests at the latest [`Command::DigestMarker`]s, with their log index, for comparing replicas. Not
    /// part of the state.
    markers: VecDeque<(u64, Digest)>,
}

/// The outcomes of one log entry, and the effects that the owner performs.
#[derive(Debug, Default)]
pub struct ApplyResult {
    pub applied: Vec<Applied>,
    pub effects: Vec<Effect>,
    /// The blobs that came with the successful commands.
    pub blobs: Vec<(TenantId, Bytes)>,
}

impl StateMachine {
    /// The state before the first log entry.
    #[must_use]
    pub fn new(group: GroupId) -> Self {
        Self {
            group,
            time: Time::default(),
            monotonic: MonotonicTime::default(),
            owner: None,
            tenants: tenants::Tables::default(),
            keys: keys::Tables::default(),
            jobs: jobs::Tables::default(),
            usage: usage::Tables::default(),
            billing: billing::Tables::default(),
            limits: limits::Tables::default(),
            audit: audit::Tables::default(),
            idempotency: idempotency::Tables::default(),
            nodes: nodes::Tables::default(),
            events: events::Tables::default(),
            operators: operators::Tables::default(),
            records: records::Tables::default(),
            outbox: outbox::Tables::default(),
            timers: timers::Tables::default(),
            feed: feed::Tables::default(),
            measures: measures::Tables::default(),
            forwarding: forwarding::Tables::default(),
            stored: stored_bytes::Tables::default(),
            base: None,
            markers: VecDeque::new(),
        }
    }

    /// The current owner epoch; 0 before the first owner.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.owner.map(|owner| owner.epoch).unwrap_or_default()
    }

    /// Whether the group uses what protocol version 6 adds. Before, it must behave as earlier releases do. A shard
    /// counts usage by day from its upgrade on.
    #[must_use]
    pub fn is_upgraded(&self) -> bool {
        match self.nodes.map() {
            Some(map) => map.protocol_version >= ProtocolRange::RECORDS,
            None => self.usage.days.are_counted(),
        }
    }

    /// Applies one log entry.
    pub fn apply(&mut self, index: u64, term: u64, entry: Entry) -> ApplyResult {
        let mut changes = ApplyResult::default();
        for mut proposal in entry.proposals {
            self.time = self.time.max(proposal.at.time);
            // The monotonic time of a former owner is ignored.
            let opens = matches!(proposal.command, Command::OpenEpoch(_));
            if opens || entry.epoch == self.epoch() {
                self.monotonic = self.monotonic.max(proposal.at.monotonic);
            }
            let blobs = std::mem::take(&mut proposal.blobs);
            let tenant = proposal.command.tenant().unwrap_or(TenantId::CLUSTER);
            let applied = self.apply_one(index, term, entry.epoch, proposal, &mut changes.effects);
            if applied.outcome.is_ok() && applied.replayed.is_none() {
                changes.blobs.extend(blobs.into_iter().map(|content| (tenant, content)));
            }
            changes.applied.push(applied);
        }
        changes
    }

    fn apply_one(
        &mut self,
        index: u64,
        term: u64,
        epoch: Epoch,
        proposal: Proposal,
        effects: &mut Vec<Effect>,
    ) -> Applied {
        if let Command::OpenEpoch(open) = proposal.command {
            return fresh(index, self.open_owner(index, term, open));
        }
        if epoch != self.epoch() {
            let refusal = Refusal::StaleOwner { got: epoch.0, now: self.epoch().0 };
            return fresh(index, Err(refusal));
        }
        let now = CommandTime { time: self.time, monotonic: self.monotonic, ..proposal.at };
        let of = proposal.command.tenant().unwrap_or(TenantId::CLUSTER);
        let applied =
            self.apply_idempotent(index, now, proposal.idempotency, proposal.command, effects);
        let audited = proposal
            .request_info
            .is_some_and(|note| audit::append_call(self, now, of, *note, &applied));
        Applied { audited, ..applied }
    }

    fn apply_idempotent(
        &mut self,
        index: u64,
        now: CommandTime,
        idempotency: Option<IdempotencyRecord>,
        command: Command,
        effects: &mut Vec<Effect>,
    ) -> Applied {
        let Some(idempotency) = idempotency else {
            return fresh(index, self.change(index, now, command, effects));
        };
        self.idempotency.expire(now.time, idempotency.key, self.deletions_max());
        if let Some(earlier) = self.idempotency.find(&idempotency) {
            return earlier.unwrap_or_else(|refusal| fresh(index, Err(refusal)));
        }
        let applied = fresh(index, self.change(index, now, command, effects));
        self.idempotency.store(now.time, idempotency, &applied);
        applied
    }

    /// Applies a command between the two steps that each command of a tenant has for its account.
    fn change(
        &mut self,
        index: u64,
        now: CommandTime,
        command: Command,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let Some(tenant) = command.tenant() else {
            return self.dispatch(index, now, command, effects);
        };
        billing::advance(self, tenant, now);
        let outcome = self.dispatch(index, now, command, effects);
        billing::alert(self, tenant, now);
        outcome
    }

    fn dispatch(
        &mut self,
        index: u64,
        now: CommandTime,
        command: Command,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        match command {
            Command::OpenEpoch(_) => unreachable!("opened before epochs are compared"),
            Command::DigestMarker | Command::Node(nodes::MetaCommand::DigestMarker) => {
                self.record_digest(index)
            }
            Command::Tenant(tenant, command) => tenants::apply(self, now, tenant, command, effects),
            Command::Key(tenant, command) => keys::apply(self, now.time, tenant, command),
            Command::Usage(tenant, command) => usage::apply(self, now, tenant, command, effects),
            Command::Job(tenant, command) => jobs::apply(self, now, tenant, command, effects),
            Command::Limits(tenant, command) => limits::apply(self, now, tenant, command, effects),
            Command::Plan(plan) => tenants::adopt(self, &plan),
            Command::Terms(terms) => billing::books::adopt(self, *terms),
            Command::Node(nodes::MetaCommand::SetTerms(terms)) => {
                self.billing.books.set_terms(*terms)
            }
            Command::Audit(tenant, command) => audit::apply(self, now, index, tenant, command),
            Command::ReturnQuota { worker, batches } => {
                limits::return_quota(self, now, worker, &batches)
            }
            Command::ExpireLease { worker, running } => {
                limits::expire_lease(self, now, worker, &running)
            }
            Command::Upgrade => {
                self.upgrade();
                Ok(Reply::Done)
            }
            Command::BeginBilling => {
                billing::begin(self);
                Ok(Reply::Done)
            }
            Command::BeginFeed => {
                billing::begin(self);
                feed::begin(self);
                Ok(Reply::Done)
            }
            Command::Measure(all) => measures::add(self, all),
            Command::Billing(tenant, command) => {
                billing::apply(self, now, tenant, command, effects)
            }
            Command::Tally(tallies) => self.billing.tally(tallies),
            Command::Transact(tenant, transaction) => {
                records::transact(self, now, tenant, *transaction, effects)
            }
            Command::Outbox(tenant, command) => outbox::apply(self, tenant, command),
            Command::FireTimer(tenant, id) => timers::fire(self, (index, now), tenant, id, effects),
            Command::Node(nodes::MetaCommand::Claim(claim)) => {
                self.idempotency.expire(now.time, claim.key, self.deletions_max());
                self.idempotency.claim(index, now.time, claim)
            }
            Command::Node(nodes::MetaCommand::Release(claim)) => self.idempotency.release(claim),
            // The first key may be revoked by now, so the cluster map alone does not show that there is one.
            Command::Node(nodes::MetaCommand::Init { .. })
                if self.operator_keys().next().is_some() =>
            {
                Err(Refusal::Initialised)
            }
            Command::Node(nodes::MetaCommand::Operator(command)) => {
                operators::apply(self, now.time, command)
            }
            Command::EraseOutcomes(outcomes) => {
                self.idempotency.erase(now.time, &outcomes, self.deletions_max());
                Ok(Reply::Done)
            }
            Command::KeysUsed(used) => self.keys.record_use(now.time, used),
            Command::Node(nodes::MetaCommand::ReportEvents(events)) => {
                self.events.report(events);
                Ok(Reply::Done)
            }
            Command::Node(command) => self.change_map(now.time, command),
        }
    }

    fn upgrade(&mut self) {
        if !self.is_upgraded() {
            self.usage.days.begin(self.time);
            tenants::set_timers_where(self, |_| true);
        }
    }

    /// Rows on disk that one command deletes. Earlier releases delete all at once.
    fn deletions_max(&self) -> usize {
        if self.is_upgraded() { DELETIONS_MAX } else { usize::MAX }
    }

    fn change_map(&mut self, now: Time, command: nodes::MetaCommand) -> Outcome {
        let before = events::MapSummary::of(self.nodes.map());
        let outcome = nodes::apply(&mut self.nodes, now, command);
        let after = events::MapSummary::of(self.nodes.map());
        self.events.record(now, &before, &after);
        outcome
    }

    fn open_owner(&mut self, index: u64, term: u64, open: OpenEpoch) -> Outcome {
        if open.term != term {
            // The command was proposed by the leader of an earlier term and committed by its successor.
            return Err(Refusal::StaleOwner { got: open.term, now: term });
        }
        let owner = Owner {
            node: open.node,
            incarnation: open.incarnation,
            term,
            epoch: Epoch(index),
            since: self.time,
        };
        self.owner = Some(owner);
        Ok(Reply::Opened(owner))
    }

    fn record_digest(&mut self, index: u64) -> Outcome {
        if self.markers.len() == MARKERS_MAX {
            self.markers.pop_front();
        }
        let digest = self.digest();
        self.markers.push_back((index, digest));
        Ok(Reply::Marked)
    }

    /// The digest at the marker with this log index, if it is still kept.
    #[must_use]
    pub fn digest_at(&self, index: u64) -> Option<Digest> {
        self.markers.iter().find(|(at, _)| *at == index).map(|&(_, digest)| digest)
    }
}

fn fresh(index: u64, outcome: Outcome) -> Applied {
    Applied { index, outcome, replayed: None, audited: false }
}

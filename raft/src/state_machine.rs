//! The replicated state of a Raft group, and the dispatch of commands that change it. Submodules have the
//! tables and implement the commands.
//!
//! Invariant: the result depends only on the state and the log entry, never on a clock, random numbers, I/O
//! or the order of a hash map. Replicas that applied the same entries are therefore equal to the bit, which
//! [`StateMachine::digest`] shows.

use std::collections::VecDeque;

use protocol::idempotency::IdempotencyRecord;
use protocol::owner::{Epoch, OpenEpoch, Owner};
use protocol::{
    Applied, Command, CommandTime, Digest, Effect, Entry, GroupId, MonotonicTime, Outcome,
    Proposal, Refusal, Reply, TenantId, Time,
};

pub mod audit;
pub mod events;
pub mod idempotency;
pub mod jobs;
pub mod keys;
pub mod limits;
mod models;
pub mod nodes;
pub mod operators;
pub mod rows;
mod stored;
mod table;
pub mod tenants;
pub mod usage;

#[cfg(test)]
mod tests;

pub use stored::{RowChange, Scalars};
pub use table::Change;

/// Number of digests that are kept.
const MARKERS_MAX: usize = 64;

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
    pub limits: limits::Tables,
    pub audit: audit::Tables,
    pub idempotency: idempotency::Tables,
    pub nodes: nodes::Tables,
    pub events: events::Tables,
    pub operators: operators::Tables,
    /// Digests at the latest [`Command::DigestMarker`]s, with their log index, for comparing replicas. Not
    /// part of the state.
    markers: VecDeque<(u64, Digest)>,
}

/// The outcomes of one log entry, and the effects that the owner performs.
#[derive(Debug, Default)]
pub struct ApplyResult {
    pub applied: Vec<Applied>,
    pub effects: Vec<Effect>,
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
            limits: limits::Tables::default(),
            audit: audit::Tables::default(),
            idempotency: idempotency::Tables::default(),
            nodes: nodes::Tables::default(),
            events: events::Tables::default(),
            operators: operators::Tables::default(),
            markers: VecDeque::new(),
        }
    }

    /// The current owner epoch; 0 before the first owner.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.owner.map(|owner| owner.epoch).unwrap_or_default()
    }

    /// Applies one log entry.
    pub fn apply(&mut self, index: u64, term: u64, entry: Entry) -> ApplyResult {
        let mut changes = ApplyResult::default();
        for proposal in entry.proposals {
            self.time = self.time.max(proposal.at.time);
            // The monotonic time of a former owner is ignored.
            let opens = matches!(proposal.command, Command::OpenEpoch(_));
            if opens || entry.epoch == self.epoch() {
                self.monotonic = self.monotonic.max(proposal.at.monotonic);
            }
            let applied = self.apply_one(index, term, entry.epoch, proposal, &mut changes.effects);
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
        self.idempotency.expire_before(now.time);
        if let Some(earlier) = self.idempotency.find(&idempotency) {
            return earlier.unwrap_or_else(|refusal| fresh(index, Err(refusal)));
        }
        let applied = fresh(index, self.change(index, now, command, effects));
        self.idempotency.store(now.time, idempotency, &applied);
        applied
    }

    fn change(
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
            Command::Tenant(tenant, command) => {
                tenants::apply(self, now.time, tenant, command, effects)
            }
            Command::Key(tenant, command) => keys::apply(self, now.time, tenant, command),
            Command::Usage(tenant, command) => usage::apply(self, now, tenant, command, effects),
            Command::Job(tenant, command) => jobs::apply(self, now, tenant, command, effects),
            Command::Limits(tenant, command) => limits::apply(self, now, tenant, command, effects),
            Command::Plan(plan) => tenants::adopt(self, now.time, &plan),
            Command::Audit(tenant, command) => audit::apply(self, now, index, tenant, command),
            Command::ReturnQuota { worker, batches } => {
                limits::return_quota(self, now, worker, &batches)
            }
            Command::ExpireLease { worker, running } => {
                limits::expire_lease(self, now, worker, &running)
            }
            Command::CountDays => {
                self.usage.days.begin(now.time);
                Ok(Reply::Done)
            }
            Command::Node(nodes::MetaCommand::Claim(claim)) => {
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
            Command::KeysUsed(used) => self.keys.record_use(now.time, used),
            Command::Node(nodes::MetaCommand::ReportEvents(events)) => {
                self.events.report(events);
                Ok(Reply::Done)
            }
            Command::Node(command) => self.change_map(now.time, command),
        }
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

    /// SHA-256 over every row in order. Equal states have equal digests.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut hasher = rows::Hasher::new();
        hasher.row(&(self.group, self.time, self.monotonic, self.owner));
        self.tenants.digest(&mut hasher);
        self.keys.digest(&mut hasher);
        self.jobs.digest(&mut hasher);
        self.usage.digest(&mut hasher);
        self.limits.digest(&mut hasher);
        self.audit.digest(&mut hasher);
        self.idempotency.digest(&mut hasher);
        self.nodes.digest(&mut hasher);
        self.events.digest(&mut hasher);
        self.operators.digest(&mut hasher);
        hasher.finish()
    }
}

fn fresh(index: u64, outcome: Outcome) -> Applied {
    Applied { index, outcome, replayed: None, audited: false }
}

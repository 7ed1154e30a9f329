//! Tests that rate limits and quotas hold over sequences of requests, lost quota batches and failovers.

use std::collections::BTreeMap;

use proptest::prelude::*;
use protocol::owner::{Epoch, OpenEpoch};
use protocol::peer::LimitsView;
use protocol::plans::{BuiltInPlan, Override, Overrides};
use protocol::{Applied, Digest, Entry, GroupId, Name, NodeId, Proposal, Time, keys, tenants};

use super::*;

const TENANT: TenantId = TenantId(7);
const KEY: KeyId = KeyId(1);
const NODES: u64 = 3;

/// A shard with one tenant and one API key, and three nodes with quota batches.
struct World {
    machine: StateMachine,
    index: u64,
    steady: u64,
    /// Real time. Monotonic shard time stands still while the shard has no owner.
    real: u64,
    number: u64,
    held: BTreeMap<u64, u64>,
    /// Number of the request that got the batch of a node.
    batches: BTreeMap<u64, u64>,
    /// Times of admission, in real milliseconds.
    admitted: Vec<u64>,
}

fn limit(limit: u64) -> Override {
    Override::Limit(limit)
}

fn worker(node: u64) -> NodeInstance {
    NodeInstance { node: NodeId(node), incarnation: 1 }
}

impl World {
    fn new(overrides: Overrides) -> Self {
        let mut world = Self {
            machine: StateMachine::new(GroupId(1)),
            index: 0,
            steady: 0,
            real: 0,
            number: 0,
            held: BTreeMap::new(),
            batches: BTreeMap::new(),
            admitted: Vec::new(),
        };
        world.open();
        let name = Name::parse("acme").unwrap();
        let key = keys::NewKey {
            name: name.clone(),
            digest: Digest([1; 32]),
            prefix: "sk_live_…abcd".to_owned(),
            scopes: keys::Scopes::all(),
            overrides: keys::KeyOverrides::default(),
            expires_at: None,
            ip_allow: Default::default(),
        };
        let (domain, region) = (None, None);
        let plan = BuiltInPlan::Enterprise.plan();
        let time_zone = None;
        let new = tenants::NewTenant { name, plan, overrides, domain, time_zone, region, key };
        let create = tenants::Command::Create(Box::new(new));
        world.apply(protocol::Command::Tenant(TENANT, create)).outcome.unwrap();
        world
    }

    fn stamp(&self) -> CommandTime {
        let time = Time(1_795_219_200_000 + self.real);
        CommandTime { time, monotonic: MonotonicTime(self.steady), ..CommandTime::default() }
    }

    fn entry(&mut self, epoch: Epoch, command: protocol::Command) -> Applied {
        self.index += 1;
        let proposals = vec![Proposal::new(self.stamp(), command)];
        let mut changes = self.machine.apply(self.index, 1, Entry { epoch, proposals });
        changes.applied.remove(0)
    }

    fn open(&mut self) {
        let open = OpenEpoch { node: NodeId(1), incarnation: 1, term: 1 };
        self.entry(Epoch::default(), protocol::Command::OpenEpoch(open)).outcome.unwrap();
    }

    fn apply(&mut self, command: protocol::Command) -> Applied {
        let epoch = self.machine.epoch();
        self.entry(epoch, command)
    }

    fn limits(&mut self, command: Command) -> Outcome {
        self.apply(protocol::Command::Limits(TENANT, command)).outcome
    }

    fn check(&mut self, units: u64, policy: Option<Policy>) -> Outcome {
        let outcome = self.limits(Command::Check { key: KEY, units, policy });
        if outcome.is_ok() {
            self.admitted.extend(std::iter::repeat_n(self.real, units as usize));
        }
        outcome
    }

    fn ask(&mut self, node: u64, requested: u64, ended: bool) -> Command {
        self.number += 1;
        let left = self.held.get(&node).copied().unwrap_or(0);
        if ended {
            self.held.remove(&node);
        }
        let (worker, number) = (worker(node), self.number);
        Command::AcquireQuota { key: KEY, worker, number, left, ended, requested }
    }

    fn batch(&mut self, node: u64, want: u64) -> protocol::peer::QuotaBatch {
        let command = self.ask(node, want, false);
        self.granted(node, command)
    }

    fn granted(&mut self, node: u64, command: Command) -> protocol::peer::QuotaBatch {
        self.batches.insert(node, self.number);
        let Ok(Reply::QuotaBatch(quota)) = self.limits(command) else { panic!("no quota granted") };
        let held = self.held.entry(node).or_default();
        *held = if quota.voided { 0 } else { *held } + quota.granted;
        quota
    }

    fn spend(&mut self, node: u64, wanted: u64) {
        let held = self.held.entry(node).or_default();
        let spent = wanted.min(*held);
        *held -= spent;
        self.admitted.extend(std::iter::repeat_n(self.real, spent as usize));
    }

    fn give_back(&mut self, node: u64) {
        let left = self.held.remove(&node).unwrap_or(0);
        let number = self.batches.get(&node).copied().unwrap_or(0);
        let quota = ReturnedQuota { tenant: TENANT, key: KEY, number, left };
        let command = protocol::Command::ReturnQuota { worker: worker(node), batches: vec![quota] };
        self.apply(command).outcome.unwrap();
    }

    fn later(&mut self, ms: u64) {
        self.real += ms;
        self.steady += ms;
    }

    /// Checks that at most `burst + rate * time` requests are admitted in every interval.
    fn assert_rate(&self, rate: u64, burst: u64) {
        for (i, from) in self.admitted.iter().enumerate() {
            for (j, to) in self.admitted.iter().enumerate().skip(i) {
                let admitted = (j - i + 1) as u64;
                let allowed = burst + (to - from) * rate / 1000;
                assert!(admitted <= allowed, "{admitted} in {from}..={to} ms, not {allowed}");
            }
        }
    }
}

/// One operation of a generated test sequence.
#[derive(Debug, Clone)]
enum Step {
    Later(u64),
    Spend(u64, u64),
    Check(u64),
    /// A node requests a quota batch: node, whether it returns the rest of the last one, how many requests it wants.
    Batch(u64, bool, u64),
    /// Like `Batch`, but the response is lost.
    LostBatch(u64, bool, u64),
    /// An old request for a quota batch arrives late.
    LateAsk(usize),
    Return(u64),
    ExpireLease(u64),
    /// The owner fails, and the shard has no owner for a while.
    Failover(u64),
}

fn batch() -> impl Strategy<Value = (u64, bool, u64)> {
    (1..=NODES, any::<bool>(), 1..60u64)
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..120u64).prop_map(Step::Later),
        6 => (1..=NODES, 1..30u64).prop_map(|(node, n)| Step::Spend(node, n)),
        2 => (1..4u64).prop_map(Step::Check),
        4 => batch().prop_map(|(node, ended, n)| Step::Batch(node, ended, n)),
        1 => batch().prop_map(|(node, ended, n)| Step::LostBatch(node, ended, n)),
        1 => (0..40usize).prop_map(Step::LateAsk),
        1 => (1..=NODES).prop_map(Step::Return),
        1 => (1..=NODES).prop_map(Step::ExpireLease),
        1 => (0..3_000u64).prop_map(Step::Failover),
    ]
}

fn run(world: &mut World, steps: Vec<Step>) {
    let mut asks = Vec::new();
    for step in steps {
        match step {
            Step::Later(ms) => world.later(ms),
            Step::Spend(node, wanted) => world.spend(node, wanted),
            Step::Check(units) => drop(world.check(units, None)),
            Step::Batch(node, ended, want) => {
                let ask = world.ask(node, want, ended);
                asks.push(ask);
                let _ = world.granted(node, ask);
            }
            Step::LostBatch(node, ended, want) => {
                let ask = world.ask(node, want, ended);
                asks.push(ask);
                let _ = world.limits(ask);
            }
            Step::LateAsk(nth) => {
                if let Some(ask) = asks.get(nth) {
                    let _ = world.limits(*ask);
                }
            }
            Step::Return(node) => world.give_back(node),
            Step::ExpireLease(node) => {
                // A node drops its quota batch before the owner may take it back.
                world.held.remove(&node);
                world
                    .apply(protocol::Command::ExpireLease { worker: worker(node), running: vec![] })
                    .outcome
                    .unwrap();
            }
            Step::Failover(ms) => {
                world.real += ms;
                world.open();
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn no_history_admits_more_than_burst_and_rate_times_time(
        steps in proptest::collection::vec(step(), 1..120),
        rate in 1..400u64,
        burst in 1..120u64,
    ) {
        let overrides = Overrides {
            rate: limit(rate),
            burst: limit(burst),
            key_rate: Override::Unlimited,
            ..Overrides::default()
        };
        let mut world = World::new(overrides);
        run(&mut world, steps);
        world.assert_rate(rate, burst);
    }

    #[test]
    fn a_quota_is_never_exceeded(
        steps in proptest::collection::vec(step(), 1..120),
        quota in 1..200u64,
    ) {
        let overrides = Overrides {
            rate: Override::Unlimited,
            key_rate: Override::Unlimited,
            per_day: limit(quota),
            ..Overrides::default()
        };
        let mut world = World::new(overrides);
        run(&mut world, steps);
        prop_assert!(world.admitted.len() as u64 <= quota);
    }
}

#[test]
fn a_new_minute_voids_the_quota_batches_of_the_last_one() {
    let overrides = Overrides {
        rate: Override::Unlimited,
        key_rate: Override::Unlimited,
        per_minute: limit(30),
        ..Overrides::default()
    };
    let mut world = World::new(overrides);
    let quota = world.batch(1, 100);
    assert_eq!((quota.granted, quota.remaining, quota.window_ms), (10, 20, Some(60_000)));
    assert!(world.check(21, None).is_err());
    world.check(20, None).unwrap();
    let Err(Refusal::Quota { used, retry_after_ms, .. }) = world.check(1, None) else { panic!() };
    // Ten of them are in a quota batch and may be returned.
    assert_eq!((used, retry_after_ms), (30, 3_000));
    world.later(60_000);
    let quota = world.batch(1, 3);
    assert!(quota.voided && quota.granted == 3, "{quota:?}");
    assert_eq!(world.held[&1], 3);
    world.check(27, None).unwrap();
    assert!(world.check(1, None).is_err());
}

#[test]
fn the_unused_quota_of_a_minute_stays_in_the_quota_of_the_day() {
    let overrides = Overrides {
        rate: limit(0),
        burst: limit(100),
        key_rate: Override::Unlimited,
        per_minute: limit(90),
        per_day: limit(100),
        ..Overrides::default()
    };
    let mut world = World::new(overrides);
    assert_eq!(world.batch(1, 30).granted, 30);
    world.spend(1, 5);
    world.later(60_000);
    let ended = world.ask(1, 1, true);
    let quota = world.granted(1, ended);
    assert_eq!((quota.granted, quota.remaining), (1, 89));
    let view = world.machine.limits_view(TENANT, Some(KEY), world.stamp()).unwrap();
    let left: Vec<_> = view.states.iter().map(|state| (state.policy, state.remaining)).collect();
    assert_eq!(left, [(Policy::Rate, 94), (Policy::PerMinute, 89), (Policy::PerDay, 94)]);
}

#[test]
fn all_policies_are_spent_or_none() {
    let overrides = Overrides {
        rate: limit(10),
        burst: limit(10),
        key_rate: limit(1),
        key_burst: limit(2),
        per_day: limit(100),
        ..Overrides::default()
    };
    let mut world = World::new(overrides);
    assert!(world.check(3, None).is_err());
    world.check(2, None).unwrap();
    assert!(matches!(
        world.check(1, None),
        Err(Refusal::Rate { policy: Policy::KeyRate, retry_after_ms: 1_000, .. })
    ));
    let view = world.machine.limits_view(TENANT, Some(KEY), world.stamp()).unwrap();
    let left: Vec<_> = view.states.iter().map(|state| (state.policy, state.remaining)).collect();
    assert_eq!(left, [(Policy::Rate, 8), (Policy::PerDay, 98), (Policy::KeyRate, 0)]);
    // A check of one named limit does not use the others.
    world.check(5, Some(Policy::Rate)).unwrap();
    assert!(world.check(4, Some(Policy::Rate)).is_err());
    world.later(1_000);
    world.check(1, None).unwrap();
}

/// Log entries of older builds contain such requests, and replicas of all builds must decide alike.
#[test]
fn an_empty_bucket_has_capacity_0_in_reports_and_1_in_log_replies() {
    let overrides = Overrides { rate: limit(0), burst: limit(0), ..Overrides::default() };
    let mut world = World::new(overrides);
    let burst = |view: Option<LimitsView>| view.unwrap().states[0].burst;
    assert_eq!(burst(world.machine.limits_report(TENANT, Some(KEY), world.stamp())), Some(0));
    assert_eq!(burst(world.machine.limits_view(TENANT, Some(KEY), world.stamp())), Some(1));
    world.check(1, None).unwrap();
    world.check(1, None).unwrap_err();
}

#[test]
fn a_shadowed_policy_counts_and_never_refuses() {
    let overrides = Overrides {
        rate: limit(1),
        burst: limit(1),
        shadow: Some([Policy::Rate, Policy::KeyRate].into_iter().collect()),
        ..Overrides::default()
    };
    let mut world = World::new(overrides);
    for _ in 0..5 {
        world.check(1, None).unwrap();
    }
    assert_eq!(world.batch(1, 50).granted, 50);
}

#[test]
fn only_the_request_that_got_a_quota_batch_can_return_it() {
    let overrides = Overrides { rate: limit(0), burst: limit(100), ..Overrides::default() };
    let mut world = World::new(overrides);
    let first = world.batch(1, 30).granted;
    let before = world.batches[&1];
    let second = world.batch(1, 30).granted;
    let held = first + second;
    let back = |world: &mut World, number: u64, left: u64| {
        let quota = ReturnedQuota { tenant: TENANT, key: KEY, number, left };
        let command = protocol::Command::ReturnQuota { worker: worker(1), batches: vec![quota] };
        world.apply(command).outcome.unwrap();
    };
    // A late return from before the second request, which already reported this rest.
    back(&mut world, before, first);
    assert_eq!(world.check(100 - held + 1, None).unwrap_err(), held_by_others(100 - held));
    let newest = world.batches[&1];
    back(&mut world, newest, held);
    back(&mut world, newest, held);
    world.check(100, None).unwrap();
    assert!(world.check(1, None).is_err());
}

fn held_by_others(remaining: u64) -> Refusal {
    Refusal::Rate { policy: Policy::Rate, limit: 0, remaining, retry_after_ms: 3_600_000 }
}

#[test]
fn a_day_whose_rest_is_only_lent_is_asked_for_again_soon() {
    let overrides = Overrides {
        rate: Override::Unlimited,
        key_rate: Override::Unlimited,
        per_day: limit(300),
        ..Overrides::default()
    };
    let mut world = World::new(overrides);
    let lent = world.batch(1, 100).granted;
    world.check(300 - lent, None).unwrap();
    let wait = |refused: Refusal| {
        let Refusal::Quota { retry_after_ms, .. } = refused else { panic!("{refused}") };
        retry_after_ms
    };
    assert_eq!(wait(world.check(1, None).unwrap_err()), 3_000);
    world.give_back(1);
    world.check(lent, None).unwrap();
    assert!(wait(world.check(1, None).unwrap_err()) > 3_000);
}

#[test]
fn a_request_without_units_is_admitted_when_the_month_is_used_up() {
    let overrides = Overrides { per_month: limit(10), ..Overrides::default() };
    let mut world = World::new(overrides);
    world.check(10, Some(Policy::PerMonth)).unwrap();
    assert!(world.check(1, Some(Policy::PerMonth)).is_err());
    world.check(1, None).unwrap();
}

#[test]
fn requests_that_run_hold_their_slots_until_they_are_released_or_their_node_is_lost() {
    let overrides = Overrides { concurrency: limit(2), ..Overrides::default() };
    let mut world = World::new(overrides);
    let scan = |number| {
        let slot = Some(ConcurrencySlot { worker: worker(2), number });
        let billing = protocol::limits::BillingContext { key: Some(KEY), slot };
        let scan = protocol::usage::Command::Scan {
            documents: 1,
            cached: Default::default(),
            tokens: 1,
            billing,
        };
        protocol::Command::Usage(TENANT, scan)
    };
    for number in 1..=2 {
        world.apply(scan(number)).outcome.unwrap();
    }
    let full = Err(Refusal::Concurrency { limit: 2, running: 2 });
    assert_eq!(world.apply(scan(3)).outcome, full);
    world
        .limits(Command::Release { slot: ConcurrencySlot { worker: worker(2), number: 1 } })
        .unwrap();
    world.apply(scan(3)).outcome.unwrap();
    assert_eq!(world.apply(scan(4)).outcome, full);
    world
        .apply(protocol::Command::ExpireLease { worker: worker(2), running: vec![] })
        .outcome
        .unwrap();
    world.apply(scan(5)).outcome.unwrap();
    world.apply(scan(6)).outcome.unwrap();
    world.later(SLOT_TTL_MS);
    world.apply(scan(7)).outcome.unwrap();
}

#[test]
fn money_is_never_spent_beyond_the_budget() {
    // On the enterprise plan, a document costs a fifth of a cent.
    let overrides = Overrides { budget: limit(1), ..Overrides::default() };
    let mut world = World::new(overrides);
    let billing = protocol::limits::BillingContext { key: Some(KEY), slot: None };
    let scan = |documents| {
        let scan = protocol::usage::Command::Scan {
            documents,
            cached: Default::default(),
            tokens: 1,
            billing,
        };
        protocol::Command::Usage(TENANT, scan)
    };
    world.apply(scan(3)).outcome.unwrap();
    assert!(matches!(world.apply(scan(3)).outcome, Err(Refusal::Budget { used: 6_000, .. })));
    world.apply(scan(2)).outcome.unwrap();
    assert!(matches!(world.apply(scan(1)).outcome, Err(Refusal::Budget { .. })));
}

#[test]
fn ledgers_that_say_nothing_are_forgotten() {
    let overrides = Overrides { rate: limit(100), burst: limit(10), ..Overrides::default() };
    let mut world = World::new(overrides);
    world.check(5, None).unwrap();
    assert_eq!(world.machine.limits.ledgers.len(), 2);
    world.later(10_000);
    // Rows are removed after a command has created its own. This command creates none.
    for _ in 0..3 {
        let slot = ConcurrencySlot { worker: worker(9), number: 9 };
        world.limits(Command::Release { slot }).unwrap();
    }
    assert_eq!(world.machine.limits.ledgers.len(), 0);
}

//! Tests of checkpoints whose rows stay on disk: the state and its derived indexes equal those of a replica in memory.

use protocol::JobId;
use protocol::idempotency::IdempotencyRecord;
use protocol::jobs::{self, Blob, JobSpec, TaskSpec};
use protocol::limits::BillingContext;

use super::*;

const TENANT: TenantId = TenantId(1);

impl World {
    fn upgraded() -> Self {
        let mut world = Self::new();
        world.apply(Command::Upgrade);
        world.create(TENANT.0);
        world
    }

    /// Submits a job with a deadline and an idempotency key. Every second call cancels an older job.
    fn submit(&mut self, number: u128) {
        let key = Digest::of(number.to_string());
        let spec = JobSpec { deadline_ms: Some(9_000_000), ..JobSpec::default() };
        let tasks = vec![TaskSpec { input: Blob::plain(key, 1), documents: 1 }];
        let (id, billing) = (JobId(number), BillingContext::default());
        let command = Command::Job(TENANT, jobs::Command::Enqueue { id, spec, tasks, billing });
        let idempotency = Some(IdempotencyRecord { key, fingerprint: key, sealed: None });
        let proposal = Proposal { idempotency, ..Proposal::new(CommandTime::at(Time(0)), command) };
        self.index += 1;
        self.machine.apply(
            self.index,
            1,
            Entry { epoch: self.machine.epoch(), proposals: vec![proposal] },
        );
        if number.is_multiple_of(2) {
            self.apply(Command::Job(TENANT, jobs::Command::Cancel { job: JobId(number / 2) }));
        }
    }
}

#[test]
fn a_replica_on_disk_equals_one_in_memory_and_derives_the_same_indexes() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let (mut paged, mut in_memory) = (World::upgraded(), World::upgraded());
    for round in 0..6 {
        if round == 4 {
            paged.machine.change_all();
        }
        let head = paged.head();
        let before = paged.machine.digest();
        for number in round * 30..(round + 1) * 30 {
            paged.submit(number);
            in_memory.submit(number);
        }
        checkpoint.write(head, round == 4, || paged.machine.take(7)).unwrap();
        assert_eq!(paged.machine.digest(), in_memory.machine.digest(), "while it is written");
        paged.saved(&checkpoint);
        assert_eq!(paged.machine.digest(), in_memory.machine.digest());
        assert_eq!(loaded(&dir).machine.digest(), before);
    }
    paged.write(&checkpoint);
    let reader = checkpoint.reader().unwrap().unwrap();
    let staging =
        staging::StagingFile::create(dir.path().join("peer"), &Default::default()).unwrap();
    staging.receive(&reader.rows(&[], usize::MAX).unwrap()).unwrap();
    for state in [staging.finish(reader.head(), None).unwrap().loaded.machine, loaded(&dir).machine]
    {
        assert_eq!(state.totals(), in_memory.machine.totals());
        assert_eq!((state.jobs.open().count(), state.jobs.waiting(TENANT)), (90, 90));
        assert_eq!(state.timers.due(Time(u64::MAX / 2)).count(), 90);
    }
}

#[test]
fn a_start_after_a_failed_read_checks_every_row() {
    let dir = TempDir::new().unwrap();
    let mut world = World::new();
    let claim = protocol::idempotency::Claim { key: Digest([1; 32]), fingerprint: Digest([2; 32]) };
    world.apply(Command::Node(protocol::nodes::Command::Claim(claim)));
    world.write(&open(&dir).0);
    let (file, marker) = (dir.path().join("3.redb"), dir.path().join("3.suspect"));
    std::fs::write(&marker, "").unwrap();
    assert!(open(&dir).1.is_some() && !marker.exists(), "the fault has passed");
    flip_row(&file);
    assert!(open(&dir).1.is_some(), "a start does not read paged rows");
    std::fs::write(&marker, "").unwrap();
    let opened = Checkpoint::open(dir.path(), GROUP, REPLICA, FileOptions::default());
    assert!(matches!(opened, Err(CheckpointError::Damaged { .. })));
}

#[test]
fn a_new_file_never_gets_the_earlier_value_of_a_row() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let mut world = World::upgraded();
    (0..30).for_each(|number| world.submit(number));
    world.write(&checkpoint);
    world.saved(&checkpoint);
    // This cancels jobs that are in the file.
    (30..60).for_each(|number| world.submit(number));

    world.machine.change_all();
    let head = world.head();
    let mut stored = std::collections::BTreeSet::new();
    let next = || {
        let rows = world.machine.take(1);
        for row in &rows {
            let name = (row.table, row.change.key.clone());
            assert!(!stored.contains(&name), "{name:?} is overwritten");
            stored.extend(row.change.value.as_ref().map(|_| name));
        }
        rows
    };
    checkpoint.write(head, true, next).unwrap();
    assert_eq!(loaded(&dir).machine.digest(), world.machine.digest());
}

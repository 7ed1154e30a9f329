//! Tests of checkpoints: writing while commands are applied, damaged files, and transfers as snapshots.

use openraft::vote::leader_id_std::CommittedLeaderId;
use protocol::keys::{NewKey, Scopes};
use protocol::owner::{Epoch, OpenEpoch};
use protocol::plans::{BuiltInPlan, Overrides};
use protocol::{
    Command, CommandTime, Digest, Entry, Name, NodeId, Proposal, TenantId, Time, keys, tenants,
};
use redb::ReadableTable as _;
use tempfile::TempDir;

use super::file::HEAD;
use super::staging::{IncomingSnapshots, ReceivedSnapshot, StagingError};
use super::stream::SnapshotSource;
use super::*;

mod history;
mod tables;

const GROUP: GroupId = GroupId(3);
const REPLICA: ReplicaId = ReplicaId(4);

/// Test fixture: a state machine and the index of its last entry.
struct World {
    machine: StateMachine,
    index: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self { machine: StateMachine::new(GROUP), index: 0 };
        let open = OpenEpoch { node: NodeId(1), incarnation: 1, term: 1 };
        world.apply(Command::OpenEpoch(open));
        world
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let proposal = Proposal::new(CommandTime::at(Time(self.index * 1_000)), command);
        let epoch = self.machine.owner.map_or_else(Epoch::default, |owner| owner.epoch);
        let entry = Entry { epoch, proposals: vec![proposal] };
        let changes = self.machine.apply(self.index, 1, entry);
        assert!(changes.applied[0].outcome.is_ok(), "{changes:?}");
    }

    fn create(&mut self, tenant: u128) {
        let command = tenants::Command::Create(Box::new(tenants::NewTenant {
            name: Name::parse(&format!("tenant-{tenant}")).unwrap(),
            plan: BuiltInPlan::Enterprise.plan(),
            overrides: Overrides::default(),
            domain: None,
            time_zone: None,
            region: None,
            key: key(tenant, 0),
        }));
        self.apply(Command::Tenant(TenantId(tenant), command));
    }

    fn add_key(&mut self, tenant: u128, number: u8) {
        let command = keys::Command::Create(key(tenant, number));
        self.apply(Command::Key(TenantId(tenant), command));
    }

    fn delete(&mut self, tenant: u128) {
        self.apply(Command::Tenant(TenantId(tenant), tenants::Command::Delete));
    }

    fn head(&mut self) -> CheckpointHeader {
        let applied = LogId::new(CommittedLeaderId::new(1), self.index);
        let scalars = self.machine.freeze();
        CheckpointHeader::new(GROUP, REPLICA, applied, StoredMembership::default(), scalars)
    }

    fn write(&mut self, to: &Checkpoint) -> u64 {
        let head = self.head();
        to.write(head, false, || self.machine.take(100)).unwrap()
    }

    /// Continues on the written checkpoint, which keeps its file open.
    fn saved(&mut self, to: &Checkpoint) {
        self.machine.saved(Arc::new(to.reader().unwrap().unwrap()));
    }
}

fn key(tenant: u128, number: u8) -> NewKey {
    let mut digest = [number; 32];
    digest[..16].copy_from_slice(&tenant.to_be_bytes());
    NewKey {
        name: Name::parse("a key").unwrap(),
        digest: Digest(digest),
        prefix: "sk_live_…".to_owned(),
        scopes: Scopes::all(),
        overrides: keys::KeyOverrides::default(),
        expires_at: None,
        ip_allow: Default::default(),
    }
}

fn open(dir: &TempDir) -> (Checkpoint, Option<Loaded>) {
    Checkpoint::open(dir.path(), GROUP, REPLICA, FileOptions::default()).unwrap()
}

/// The state that a start after a crash would find.
fn loaded(dir: &TempDir) -> Loaded {
    let copy = TempDir::new().unwrap();
    std::fs::copy(dir.path().join("3.redb"), copy.path().join("3.redb")).unwrap();
    open(&copy).1.unwrap()
}

#[test]
fn a_frozen_state_is_read_back_unchanged_by_commands_during_the_write() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, none) = open(&dir);
    assert!(none.is_none() && checkpoint.head().is_none());
    let mut world = World::new();
    for round in 0..5_u8 {
        for tenant in 0..40 {
            if round == 0 || tenant % 5 == 0 {
                world.create(u128::from(round) << 64 | tenant);
            }
            world.add_key(tenant, round + 1);
        }
        let frozen = world.machine.digest();
        let head = world.head();
        let mut slices = 0_u128;
        let taken = checkpoint.write(head, false, || {
            let taken = world.machine.take(7);
            // Entries are applied between two slices and change both taken and remaining rows.
            slices += 1;
            world.add_key(slices % 40, 100 + round);
            if slices.is_multiple_of(3) && slices < 40 {
                world.create(u128::from(round) << 80 | slices << 70);
            }
            taken
        });
        assert!(taken.unwrap() > 0);
        world.saved(&checkpoint);
        assert_eq!(loaded(&dir).machine.digest(), frozen, "round {round}");
        for number in 0..slices {
            let of = &world.machine.keys;
            let tenant = TenantId(number % 40);
            let added = of.after(tenant, None).find(|key| key.digest.0[31] == 100 + round);
            let Some(id) = added.map(|key| key.id) else { continue };
            world.apply(Command::Key(tenant, keys::Command::Revoke(id)));
        }
    }
    world.delete(0);
    world.write(&checkpoint);
    assert_eq!(loaded(&dir).machine.digest(), world.machine.digest());
}

#[test]
fn the_first_checkpoint_has_its_name_when_it_is_whole() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let mut world = World::new();
    world.create(1);
    let head = world.head();
    let file = dir.path().join(format!("{}.redb", GROUP.0));
    let written = checkpoint.write(head, false, || {
        assert!(!file.exists(), "whoever starts now would read it");
        world.machine.take(100)
    });
    assert!(written.unwrap() > 0 && file.exists());
    assert_eq!(loaded(&dir).head.applied.index, world.index);
}

#[test]
fn a_checkpoint_costs_what_changed() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let mut world = World::new();
    for tenant in 0..2_000 {
        world.create(tenant);
    }
    let first = world.write(&checkpoint);
    world.saved(&checkpoint);
    for tenant in (0..2_000).step_by(100) {
        world.add_key(tenant, 1);
    }
    let second = world.write(&checkpoint);
    world.saved(&checkpoint);
    assert!(second * 50 <= first, "{second} of {first} bytes");
    // Only the header is written.
    assert_eq!(world.write(&checkpoint), 0);
}

#[test]
fn the_state_of_another_replica_is_none() {
    let dir = TempDir::new().unwrap();
    let mut world = World::new();
    world.write(&open(&dir).0);
    let (checkpoint, other) =
        Checkpoint::open(dir.path(), GROUP, ReplicaId(5), FileOptions::default()).unwrap();
    assert!(other.is_none() && checkpoint.head().is_none());
    assert!(open(&dir).1.is_none(), "the file is gone");
}

#[test]
fn a_damaged_file_is_refused_or_says_what_it_said() {
    let dir = TempDir::new().unwrap();
    let mut world = World::new();
    for tenant in 0..60 {
        world.create(tenant);
    }
    world.write(&open(&dir).0);
    let file = dir.path().join("3.redb");
    let whole = std::fs::read(&file).unwrap();
    let digest = world.machine.digest();
    let mut refused = 0;
    let used: Vec<usize> = (0..whole.len()).filter(|&offset| whole[offset] != 0).collect();
    for (number, &offset) in used.iter().step_by(used.len() / 400).enumerate() {
        let mut damaged = whole.clone();
        damaged[offset] ^= 1 << (number % 8);
        // The last state may still have the file open.
        std::fs::remove_file(&file).unwrap();
        std::fs::write(&file, &damaged).unwrap();
        // redb may panic on a damaged file; a start treats that as damage.
        let opened = catch_unwind(AssertUnwindSafe(|| {
            Checkpoint::open(dir.path(), GROUP, REPLICA, FileOptions::default())
        }));
        match opened {
            Ok(Ok((_, Some(loaded)))) => assert_eq!(loaded.machine.digest(), digest, "at {offset}"),
            Ok(Ok((_, None))) => panic!("the state is lost unseen at {offset}"),
            Ok(Err(CheckpointError::Damaged { .. })) | Err(_) => refused += 1,
            Ok(Err(other)) => panic!("{other}"),
        }
    }
    // Many bytes that are not zero are free space with old rows.
    assert!(refused > 50, "{refused}");
    for length in [0, 1, 100, 4_096, whole.len() / 2] {
        let _ = std::fs::remove_file(&file);
        std::fs::write(&file, &whole[..length]).unwrap();
        let opened = catch_unwind(AssertUnwindSafe(|| {
            Checkpoint::open(dir.path(), GROUP, REPLICA, FileOptions::default())
        }));
        assert!(!matches!(opened, Ok(Ok((_, Some(_))))), "{length} bytes are no state");
    }
}

#[test]
fn a_state_arrives_in_parts_and_goes_on_where_it_was_cut_off() {
    let (from, to) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (checkpoint, _) = open(&from);
    let mut world = World::new();
    for tenant in 0..200 {
        world.create(tenant);
    }
    world.write(&checkpoint);
    let sent = world.machine.digest();
    let reader = checkpoint.reader().unwrap().unwrap();
    // Later writes do not affect an open reader.
    world.create(1_000);
    world.write(&checkpoint);
    let arrivals = IncomingSnapshots::open(to.path(), Default::default()).unwrap();
    let head = reader.head().clone();
    let applied = head.applied;
    let mut after = arrivals.begin(GROUP, head.clone()).unwrap();
    let mut parts = 0;
    loop {
        let rows = reader.rows(&after, 4_096).unwrap();
        let Some((last, _)) = rows.last().cloned() else { break };
        arrivals.receive(GROUP, applied, &after, &rows).unwrap();
        let twice = arrivals.receive(GROUP, applied, &after, &rows);
        assert!(matches!(twice, Err(StagingError::OutOfOrder)));
        after = last;
        parts += 1;
        // Another sender, or the same one later, is told how much has arrived.
        assert_eq!(arrivals.begin(GROUP, head.clone()).unwrap(), after);
    }
    assert!(parts > 5, "{parts}");
    let (receiver, _) =
        Checkpoint::open(to.path(), GROUP, ReplicaId(9), FileOptions::default()).unwrap();
    let ReceivedSnapshot { staged, loaded } = arrivals.finish(&receiver, applied).unwrap();
    assert_eq!((loaded.machine.digest(), loaded.head.replica), (sent, ReplicaId(9)));
    receiver.adopt(staged.path(), &loaded).unwrap();
    drop((staged, loaded));
    let (_, again) =
        Checkpoint::open(to.path(), GROUP, ReplicaId(9), FileOptions::default()).unwrap();
    assert_eq!(again.unwrap().machine.digest(), sent);
}

#[test]
fn a_snapshot_kept_for_one_peer_is_not_sent_to_a_peer_that_needs_more() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let mut world = World::new();
    world.create(1);
    world.write(&checkpoint);
    let outgoing = SnapshotSource::new(checkpoint.clone(), Arc::default());
    let least = || outgoing.current().unwrap().unwrap().meta.last_log_id;
    let first = least();
    let kept = outgoing.reader(first).unwrap();
    assert_eq!(outgoing.reader(first).unwrap().head().applied, kept.head().applied);
    world.create(2);
    world.write(&checkpoint);
    assert!(least() > first);
    assert_eq!(Some(outgoing.reader(least()).unwrap().head().applied), least());
}

#[test]
fn a_state_without_rows_arrives_too() {
    let (from, to) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (checkpoint, _) = open(&from);
    let mut world = World::new();
    world.write(&checkpoint);
    let reader = checkpoint.reader().unwrap().unwrap();
    let arrivals = IncomingSnapshots::open(to.path(), Default::default()).unwrap();
    let applied = reader.head().applied;
    let after = arrivals.begin(GROUP, reader.head().clone()).unwrap();
    assert!(reader.rows(&after, usize::MAX).unwrap().is_empty());
    let ReceivedSnapshot { loaded, .. } = arrivals.finish(&open(&to).0, applied).unwrap();
    assert_eq!(loaded.machine.digest(), world.machine.digest());
}

#[test]
fn a_state_with_a_row_less_is_not_taken() {
    let (from, to) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (checkpoint, _) = open(&from);
    let mut world = World::new();
    (0..20).for_each(|tenant| world.create(tenant));
    world.write(&checkpoint);
    let reader = checkpoint.reader().unwrap().unwrap();
    let arrivals = IncomingSnapshots::open(to.path(), Default::default()).unwrap();
    let applied = reader.head().applied;
    let after = arrivals.begin(GROUP, reader.head().clone()).unwrap();
    let mut rows = reader.rows(&after, usize::MAX).unwrap();
    rows.remove(7);
    arrivals.receive(GROUP, applied, &after, &rows).unwrap();
    let refused = arrivals.finish(&open(&to).0, applied);
    let damage = |error| matches!(error, StagingError::Checkpoint(CheckpointError::Damaged { .. }));
    assert!(refused.is_err_and(damage));
    assert_eq!(std::fs::read_dir(to.path()).unwrap().count(), 0, "nothing is left of it");
}

/// Changes a byte in a row of the file, like a faulty disk.
fn flip_row(file: &Path) {
    let database = open_file(file, false, &FileOptions::default()).unwrap();
    let transaction = database.begin_write().unwrap();
    rows::damage(&transaction);
    transaction.commit().unwrap();
}

#[tokio::test]
async fn a_refused_checkpoint_is_read_again_and_rewritten_if_it_is_damaged() {
    let dir = TempDir::new().unwrap();
    let (checkpoint, _) = open(&dir);
    let mut world = World::new();
    (0..20).for_each(|tenant| world.create(tenant));
    world.write(&checkpoint);
    let outgoing = SnapshotSource::new(checkpoint.clone(), Arc::default());
    outgoing.verify_checkpoint().await;
    assert!(!checkpoint.is_suspect(), "it was the peer's fault");
    flip_row(&dir.path().join("3.redb"));
    outgoing.verify_checkpoint().await;
    assert!(checkpoint.is_suspect());
}

#[test]
fn two_states_arrive_at_a_time_and_one_without_a_sender_loses_its_place() {
    let (from, to) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let mut world = World::new();
    let (checkpoint, _) = open(&from);
    world.write(&checkpoint);
    let head = checkpoint.head().unwrap();
    let arrivals = IncomingSnapshots::open(to.path(), Default::default()).unwrap();
    let begin = |group| arrivals.begin(GroupId(group), (*head).clone());
    assert!(begin(1).is_ok() && begin(2).is_ok());
    assert!(matches!(begin(3), Err(StagingError::Busy)));
    assert!(begin(2).is_ok(), "it has its place");
    arrivals.abandon(GroupId(1));
    assert!(begin(3).is_ok());
}

#[test]
fn a_checkpoint_of_another_release_is_distinguished_from_a_damaged_one() {
    let dir = TempDir::new().unwrap();
    let mut world = World::new();
    world.create(1);
    world.write(&open(&dir).0);
    let file = dir.path().join("3.redb");
    let change = |head: &dyn Fn(&mut Vec<u8>)| {
        let database = open_file(&file, false, &FileOptions::default()).unwrap();
        let transaction = database.begin_write().unwrap();
        {
            let mut table = transaction.open_table(HEAD).unwrap();
            let mut bytes = table.get(()).unwrap().unwrap().value().to_vec();
            head(&mut bytes);
            table.insert((), bytes.as_slice()).unwrap();
        }
        transaction.commit().unwrap();
    };
    change(&|bytes| bytes[..4].copy_from_slice(&FORMAT_MIN.to_le_bytes()));
    assert_eq!(loaded(&dir).machine.digest(), world.machine.digest(), "an older one is read");
    let refusal = || {
        Checkpoint::open(dir.path(), GROUP, REPLICA, FileOptions::default()).map(drop).unwrap_err()
    };
    // The rest of the header may have any format in a newer release.
    change(&|bytes| *bytes = [&(FORMAT + 1).to_le_bytes()[..], b"another head"].concat());
    let CheckpointError::Version { format, .. } = refusal() else { panic!("{}", refusal()) };
    assert_eq!(format, FORMAT + 1);
    change(&|bytes| bytes[..4].copy_from_slice(&FORMAT.to_le_bytes()));
    assert!(matches!(refusal(), CheckpointError::Damaged { .. }));
    change(&|bytes| bytes.truncate(3));
    assert!(matches!(refusal(), CheckpointError::Damaged { .. }));
}

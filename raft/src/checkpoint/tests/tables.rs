//! Tests the paged and the in-memory table by comparing them with a plain map, on a real checkpoint file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds as _;
use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;
use protocol::jobs::Blob;
use protocol::{GroupId, ReplicaId, TenantId};
use redb::Database;
use redb::backends::InMemoryBackend;
use serde::{Deserialize, Serialize};

use crate::checkpoint::reader::Reader;
use crate::checkpoint::{CheckpointHeader, file};
use crate::state_machine::base::{Base, Totals};
use crate::state_machine::paged::Paged;
use crate::state_machine::resident::Table;
use crate::state_machine::table::{AnyTable, CheckpointTable as _, Value, encode};
use crate::state_machine::{Change, Direction, RowChange, StateMachine};

type Id = (TenantId, u64);
type Model = BTreeMap<Id, Row>;

const PAGED: u8 = 3;
const RESIDENT: u8 = 4;

/// A checkpoint file without a disk.
struct MemoryFile(Arc<Database>);

impl Default for MemoryFile {
    fn default() -> Self {
        Self(Arc::new(Database::builder().create_with_backend(InMemoryBackend::new()).unwrap()))
    }
}

impl MemoryFile {
    fn write(&self, mut head: CheckpointHeader, rows: Vec<RowChange>) -> Arc<dyn Base> {
        let mut slices = rows.chunks(9).map(<[_]>::to_vec);
        file::write(&self.0, &mut head, || slices.next().unwrap_or_default()).unwrap();
        let reader = Reader::open(Arc::clone(&self.0), Path::new("")).unwrap();
        reader.verify().unwrap();
        Arc::new(reader)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Row(Vec<u8>);

impl Value for Row {
    const BLOBS: Option<fn(&Self) -> Vec<Blob>> = None;

    fn is_pinned(&self) -> bool {
        self.0[0].is_multiple_of(4)
    }
}

/// One operation of a generated test sequence.
#[derive(Debug, Clone)]
enum Step {
    Set(Id, Row),
    Modify(Id),
    Remove(Id),
    RemoveTenant(u128, usize),
    Read(Id, Bound<Id>, Bound<Id>),
    /// Begins a checkpoint, also if the last one has not ended, as after a failure.
    Freeze {
        is_whole: bool,
    },
    Take(usize),
    /// Ends the checkpoint, which evicts its rows from memory.
    Save,
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    let id = || (1..4_u128, 0..40_u64).prop_map(|(tenant, key)| (TenantId(tenant), key * 20));
    let value = (any::<u8>(), prop_oneof![20 => Just(1), 1 => Just(2100)])
        .prop_map(|(byte, n)| Row(vec![byte; n]));
    let bound = || prop_oneof![Just(Unbounded), id().prop_map(Included), id().prop_map(Excluded)];
    prop_oneof![
        30 => (id(), value).prop_map(|(id, value)| Step::Set(id, value)),
        8 => id().prop_map(Step::Modify),
        12 => id().prop_map(Step::Remove),
        1 => (0..5_u128, 0..9_usize).prop_map(|(tenant, most)| Step::RemoveTenant(tenant, most)),
        6 => (id(), bound(), bound()).prop_map(|(id, start, end)| Step::Read(id, start, end)),
        4 => proptest::bool::weighted(0.1).prop_map(|is_whole| Step::Freeze { is_whole }),
        4 => (0..8_usize).prop_map(Step::Take),
        5 => Just(Step::Save),
        1 => Just(Step::Restart),
    ]
}

/// Test fixture: both tables, their checkpoint file, and the map with the expected rows.
#[derive(Default)]
struct World {
    paged: Paged<Id, Row>,
    resident: Table<Id, Row>,
    model: Model,
    /// The running checkpoint: the model at its freeze, and the rows that were taken.
    running: Option<(Model, Vec<RowChange>)>,
    is_whole: bool,
    file: MemoryFile,
    saved: Option<(Model, Arc<dyn Base>)>,
}

impl World {
    fn tables(&mut self) -> [(u8, &mut dyn AnyTable); 2] {
        [(PAGED, &mut self.paged), (RESIDENT, &mut self.resident)]
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Set(id, value) => {
                self.paged.insert(id, value.clone());
                self.resident.insert(id, value.clone());
                self.model.insert(id, value);
            }
            Step::Modify(id) => {
                let rows =
                    [self.paged.get_mut(&id), self.resident.get_mut(&id), self.model.get_mut(&id)];
                rows.into_iter().flatten().for_each(|row| row.0[0] ^= 1);
            }
            Step::Remove(id) => {
                self.resident.remove(&id);
                assert_eq!(self.paged.remove(&id), self.model.remove(&id));
            }
            Step::RemoveTenant(tenant, most) => {
                let removed =
                    self.model.extract_if(.., |id, _| id.0.0 == tenant).take(most).count();
                for (_, table) in self.tables() {
                    assert_eq!(table.remove_tenant(TenantId(tenant), most), removed);
                }
            }
            Step::Read(id, start, end) => self.read(id, (start, end)),
            Step::Freeze { is_whole } => {
                self.is_whole |= is_whole;
                if self.is_whole {
                    self.tables().into_iter().for_each(|(_, table)| table.mark_all_dirty());
                }
                self.tables().into_iter().for_each(|(_, table)| table.freeze());
                self.running = Some((self.model.clone(), Vec::new()));
            }
            Step::Take(most) => self.take(most),
            Step::Save => self.save(),
            Step::Restart => self.restart(),
        }
        assert_eq!(self.paged.first_key(), self.model.keys().next());
    }

    fn read(&mut self, id: Id, keys: (Bound<Id>, Bound<Id>)) {
        assert_eq!(*self.resident, self.model);
        assert_eq!(self.paged.get(&id).as_deref(), self.model.get(&id));
        assert_eq!(self.paged.get_pinned(&id), self.model.get(&id).filter(|row| row.is_pinned()));
        for direction in [Direction::Ascending, Direction::Descending] {
            let wanted = direction.walk(self.model.iter()).filter(|(id, _)| keys.contains(*id));
            let wanted = wanted.map(|(id, row)| (*id, Cow::Borrowed(row)));
            assert!(self.paged.range(keys, direction).eq(wanted), "{keys:?} {direction:?}");
        }
    }

    fn take(&mut self, most: usize) {
        let Some((frozen, mut taken)) = self.running.take() else { return };
        for (number, table) in self.tables() {
            let mut changes = Vec::new();
            table.take(most, &mut changes);
            taken.extend(changes.into_iter().map(|change| RowChange { table: number, change }));
        }
        self.running = Some((frozen, taken));
    }

    fn save(&mut self) {
        self.take(usize::MAX);
        let Some((frozen, taken)) = self.running.take() else { return };
        if std::mem::take(&mut self.is_whole) {
            self.file = MemoryFile::default();
        }
        let (group, at) = (GroupId(1), crate::log::log_id(1, 1));
        let scalars = StateMachine::new(group).freeze();
        let head = CheckpointHeader::new(group, ReplicaId(1), at, Default::default(), scalars);
        let base = self.file.write(head, taken);
        let mut wanted = Totals::default();
        for (number, table) in self.tables() {
            table.saved(number, &base);
            for Change { key, value } in frozen.iter().map(|(id, row)| encode(id, Some(row))) {
                wanted.replace(number, &key, None, value.as_deref());
            }
        }
        assert_eq!(*base.totals(), wanted);
        self.saved = Some((frozen, base));
    }

    fn restart(&mut self) {
        let Some((model, base)) = self.saved.clone() else { return };
        (self.paged, self.resident, self.running) = Default::default();
        for (number, table) in self.tables() {
            table.open(number, &base).unwrap();
        }
        model.iter().filter(|(_, row)| row.is_pinned()).for_each(|(id, _)| self.paged.pin(*id));
        self.model = model;
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn tables_equal_a_map_through_freezes_checkpoints_and_restarts(
        steps in proptest::collection::vec(step(), 1..400),
    ) {
        let mut world = World::default();
        let all = Step::Read((TenantId(1), 0), Unbounded, Unbounded);
        let end = [all.clone(), Step::Freeze { is_whole: false }, Step::Save, Step::Restart, all];
        steps.into_iter().chain(end).for_each(|step| world.run(step));
    }
}

#[test]
fn a_checkpoint_has_only_changed_rows_and_none_that_came_and_went() {
    let mut world = World::default();
    let (id, freeze) = (|key| (TenantId(1), key), Step::Freeze { is_whole: false });
    (0..100).for_each(|key| world.run(Step::Set(id(key), Row(vec![1]))));
    world.run(freeze.clone());
    world.save();
    assert_eq!(world.paged.unsaved().count(), 0, "saved rows leave the memory");
    let changes = [Step::Set(id(200), Row(vec![1])), Step::Remove(id(200)), Step::Remove(id(7))];
    changes.into_iter().chain([freeze, Step::Take(9)]).for_each(|step| world.run(step));
    let gone =
        [PAGED, RESIDENT].map(|table| RowChange { table, change: encode(&id(7), None::<&()>) });
    assert_eq!(world.running.unwrap().1, gone);
}

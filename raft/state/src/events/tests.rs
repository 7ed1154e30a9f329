//! Tests which cluster events the meta group records, and that it keeps only the newest.

use protocol::nodes::{Command, Registration, Secrets, StartId, State};
use protocol::owner::Epoch;
use protocol::{ClusterId, CommandTime, Digest, Entry, Proposal, ReplicaId, Reply};

use super::*;
use crate::StateMachine;

fn registration(max: u16) -> Registration {
    Registration {
        incarnation: 1,
        start_id: StartId(1),
        pin: Digest([1; 32]),
        http: String::new(),
        peer: String::new(),
        version: String::new(),
        protocol: ProtocolRange { min: 1, max },
        labels: BTreeMap::new(),
        weight: 1,
        key: [0; 32],
    }
}

/// The meta group of a new cluster whose build supports this protocol version.
struct Meta(StateMachine, u64);

impl Meta {
    fn new(protocol: u16) -> Self {
        let mut meta = Self(StateMachine::new(GroupId::META), 0);
        let secrets = Secrets { pepper: [0; 32], cookie: [0; 32] };
        let (cluster, registration) = (ClusterId(1), registration(protocol));
        meta.apply(Command::Bootstrap { cluster, secrets, registration });
        meta
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.1 += 1;
        let proposal =
            Proposal::new(CommandTime::at(Time(self.1)), protocol::Command::Node(command));
        let entry = Entry { epoch: Epoch::default(), proposals: vec![proposal] };
        self.0.apply(self.1, 1, entry).applied.remove(0).outcome.unwrap()
    }

    fn join(&mut self) {
        let token = Digest([9; 32]);
        self.apply(Command::IssueToken { token, expires_at: Time(1_000) });
        let join = Command::Join { token, registration: registration(6) };
        self.apply(join.clone());
        // The node did not get the response.
        self.apply(join);
    }

    fn report(&mut self, change: Change) -> usize {
        let before = self.0.events.rows().len();
        self.apply(Command::ReportEvents(vec![Event { at: Time(0), change }]));
        self.0.events.rows().len() - before
    }

    fn changes(&self) -> Vec<Change> {
        self.0.events.rows().values().map(|event| event.change).collect()
    }
}

#[test]
fn each_change_of_the_map_is_one_event() {
    let (first, second, group) = (NodeId(1), NodeId(2), GroupId(1));
    let mut meta = Meta::new(6);
    meta.join();
    let Reply::Replica(replica) = meta.apply(Command::AddReplica { group, node: second }) else {
        panic!("no replica")
    };
    let voting = BTreeSet::from([ReplicaId(2), replica]);
    let report = |index, voting: &BTreeSet<ReplicaId>| Command::ReportMembership {
        group,
        index,
        voting: voting.clone(),
        members: voting.clone(),
    };
    meta.apply(report(1, &voting));
    meta.apply(report(2, &voting));
    for state in [State::Draining, State::Draining, State::Active, State::Removing] {
        meta.apply(Command::SetState { node: first, state });
    }
    meta.apply(Command::RemoveReplica { group, replica: ReplicaId(2) });
    meta.apply(report(3, &BTreeSet::from([replica])));
    let state = |state| Change::NodeState { node: first, state: NodeState::Is(state) };
    let expected = [
        Change::NodeJoined { node: first },
        Change::NodeJoined { node: second },
        Change::ReplicaMoved { group, node: second, direction: Direction::Joined },
        state(State::Draining),
        state(State::Active),
        state(State::Removing),
        Change::ReplicaMoved { group, node: first, direction: Direction::Left },
    ];
    assert_eq!(meta.changes(), expected);
}

#[test]
fn a_repeated_report_adds_no_event() {
    let (node, group) = (NodeId(2), GroupId(3));
    let mut meta = Meta::new(6);
    let up = |incarnation| Change::NodeUp { node, incarnation };
    let down = |incarnation| Change::NodeDown { node, incarnation };
    let steps = [
        (up(1), 1),
        (up(1), 0),
        (down(1), 1),
        (down(1), 0),
        (up(1), 1),
        // The node restarted before its end was noticed.
        (up(2), 1),
        (down(1), 0),
        (up(1), 0),
    ];
    for (change, added) in steps {
        assert_eq!(meta.report(change), added, "{change:?}");
    }
    let opened = |epoch| Change::ShardOpened { group, node, epoch: Epoch(epoch), gap_ms: None };
    assert_eq!([7, 9, 7, 9].map(|epoch| meta.report(opened(epoch))), [1, 1, 0, 0]);
    let presence = Presence { is_up: true, incarnation: 2 };
    assert_eq!(meta.0.events.presences(), BTreeMap::from([(node, presence)]));
}

#[test]
fn events_begin_with_the_protocol_version_that_has_them() {
    let mut meta = Meta::new(5);
    meta.join();
    assert_eq!(meta.changes(), []);
    let (node, incarnation) = (NodeId(1), 2);
    let registration = Registration { incarnation, start_id: StartId(2), ..registration(6) };
    meta.apply(Command::Register { node, registration, before: vec![StartId(1)] });
    meta.apply(Command::RaiseProtocol { to: 6 });
    assert_eq!(meta.changes(), [Change::ProtocolRaised { version: 6 }]);
}

#[test]
fn the_oldest_event_makes_room_for_the_newest() {
    let mut tables = Tables::default();
    let total = EVENTS_MAX as u64 + 3;
    for version in 0..total {
        let change = Change::ProtocolRaised { version: version as u16 };
        tables.push(Event { at: Time(version), change });
    }
    assert_eq!(tables.rows().len(), EVENTS_MAX);
    assert_eq!((tables.rows().keys().next(), tables.last()), (Some(&4), total));
    tables.reset_for_restore();
    assert_eq!(tables.last(), 0);
}

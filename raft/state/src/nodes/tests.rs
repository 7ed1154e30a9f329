//! Tests of the cluster map: joins, restarts of nodes, and upgrades of the protocol version.

use std::collections::BTreeMap;

use protocol::versions::ProtocolRange;

use super::*;

/// A start of a node: incarnation, start id, ids of earlier starts, and certificate key.
type Who<'a> = (u64, u128, &'a [u128], u8);

fn registration((incarnation, start_id, _, pin): Who<'_>) -> Registration {
    Registration {
        incarnation,
        start_id: StartId(start_id),
        pin: Digest([pin; 32]),
        http: String::new(),
        peer: String::new(),
        version: String::new(),
        protocol: ProtocolRange::SUPPORTED,
        labels: BTreeMap::new(),
        weight: 1,
        key: [0; 32],
    }
}

/// A command of a test: issue a token, join with it, or register a restart.
enum Step<'a> {
    Token(u8),
    Join(u8, Who<'a>),
    Register(u64, Who<'a>),
}

/// Applies steps to a cluster with one node and compares how each one changes the revision of the map.
fn check(steps: &[Step<'_>], expected: &[&str]) {
    let mut tables = Tables::default();
    let (cluster, secrets) = (ClusterId(1), Secrets { pepper: [0; 32], cookie: [0; 32] });
    let first = registration((1, 10, &[], 1));
    let founded = Command::Bootstrap { cluster, secrets, registration: first };
    apply(&mut tables, Time(1), founded).unwrap();
    let results: Vec<String> = steps.iter().map(|step| play(&mut tables, step)).collect();
    assert_eq!(results, expected);
}

fn play(tables: &mut Tables, step: &Step<'_>) -> String {
    let before = tables.map().unwrap().revision;
    let command = match *step {
        Step::Token(token) => {
            Command::IssueToken { token: Digest([token; 32]), expires_at: Time(1000) }
        }
        Step::Join(token, who) => {
            Command::Join { token: Digest([token; 32]), registration: registration(who) }
        }
        Step::Register(node, who) => Command::Register {
            node: NodeId(node),
            registration: registration(who),
            before: who.2.iter().copied().map(StartId).collect(),
        },
    };
    let outcome = apply(tables, Time(2), command);
    let moved = tables.map().unwrap().revision - before;
    match outcome {
        Ok(Reply::Joined { node, .. }) => format!("{} joined +{moved}", node.id),
        Ok(Reply::Node(node)) => format!("life {} +{moved}", node.registration.start_id.0),
        Ok(_) => format!("done +{moved}"),
        Err(refusal) => format!("{refusal} +{moved}"),
    }
}

#[test]
fn only_a_restart_of_the_registered_start_takes_its_place() {
    let exists = format!("{} +0", Refusal::Exists);
    let unknown = format!("{} +0", Refusal::NotFound);
    check(
        &[
            Step::Register(1, (2, 20, &[10], 1)),
            Step::Register(1, (2, 20, &[10], 1)),
            // A copy of the directory, an old state of it, an unknown predecessor, another key, another node.
            Step::Register(1, (2, 21, &[10], 1)),
            Step::Register(1, (1, 10, &[], 1)),
            Step::Register(1, (3, 31, &[21], 1)),
            Step::Register(1, (3, 30, &[20], 2)),
            Step::Register(2, (1, 10, &[], 1)),
            Step::Register(1, (9, 90, &[20, 30, 40], 1)),
        ],
        &["life 20 +1", "life 20 +1", &exists, &exists, &exists, &exists, &unknown, "life 90 +1"],
    );
}

#[test]
fn a_token_is_for_one_key_that_has_not_run() {
    let bad = format!("{} +0", Refusal::BadToken);
    check(
        &[
            Step::Join(5, (1, 1, &[], 2)),
            Step::Token(5),
            Step::Join(5, (1, 1, &[], 2)),
            // The response was lost, and the process was restarted.
            Step::Join(5, (1, 2, &[], 2)),
            Step::Join(5, (1, 3, &[], 3)),
            Step::Register(2, (2, 4, &[2], 2)),
            Step::Join(5, (1, 5, &[], 2)),
        ],
        &[&bad, "done +1", "n2 joined +1", "n2 joined +1", &bad, "life 4 +1", &bad],
    );
}

fn speaking(who: Who<'_>, min: u16, max: u16) -> Registration {
    Registration { protocol: ProtocolRange { min, max }, ..registration(who) }
}

#[test]
fn the_wire_is_raised_when_every_node_speaks_it_and_never_lowered() {
    let mut tables = Tables::default();
    let secrets = Secrets { pepper: [0; 32], cookie: [0; 32] };
    let mut play = |command: Command| match apply(&mut tables, Time(2), command) {
        Ok(_) => format!("wire {}", tables.map().unwrap().protocol_version),
        Err(refusal) => refusal.to_string(),
    };
    let token = Digest([5; 32]);
    let join = |registration| Command::Join { token, registration };
    let register = |node, registration, start_id: u128| Command::Register {
        node: NodeId(node),
        registration,
        before: vec![StartId(start_id)],
    };
    let first = speaking((1, 10, &[], 1), 1, 1);
    let cluster = ClusterId(1);
    let results = [
        play(Command::Bootstrap { cluster, secrets, registration: first }),
        play(Command::IssueToken { token, expires_at: Time(1000) }),
        // A node of a future release that does not support the active protocol version; its token stays valid.
        play(join(speaking((1, 20, &[], 2), 2, 3))),
        play(join(speaking((1, 20, &[], 2), 1, 2))),
        play(Command::RaiseProtocol { to: 2 }),
        play(register(1, speaking((2, 11, &[], 1), 1, 3), 10)),
        play(Command::RaiseProtocol { to: 3 }),
        play(Command::RaiseProtocol { to: 2 }),
        play(Command::RaiseProtocol { to: 1 }),
        // A downgrade to the previous release.
        play(register(1, speaking((3, 12, &[], 1), 1, 1), 11)),
        play(register(1, speaking((3, 12, &[], 1), 2, 3), 11)),
    ];
    let not_raised = |active, to| Refusal::ProtocolNotRaised { active, to }.to_string();
    assert_eq!(
        results,
        [
            "wire 1".to_owned(),
            "wire 1".to_owned(),
            "the cluster uses protocol version 1, this build supports 2 to 3".to_owned(),
            "wire 1".to_owned(),
            not_raised(1, 2),
            "wire 1".to_owned(),
            not_raised(1, 3),
            "wire 2".to_owned(),
            not_raised(2, 1),
            "the cluster uses protocol version 2, this build supports 1 to 1".to_owned(),
            "wire 2".to_owned(),
        ]
    );
    assert_eq!(tables.map().unwrap().newer_protocol(), None);
}

#[test]
fn the_protocol_version_can_be_raised_to_what_all_nodes_support() {
    let mut tables = Tables::default();
    let secrets = Secrets { pepper: [0; 32], cookie: [0; 32] };
    let registration = speaking((1, 10, &[], 1), 1, 1);
    let cluster = ClusterId(1);
    apply(&mut tables, Time(1), Command::Bootstrap { cluster, secrets, registration }).unwrap();
    assert_eq!(tables.map().unwrap().newer_protocol(), None);
    let registration = speaking((2, 11, &[], 1), 1, 4);
    let before = vec![StartId(10)];
    let register = Command::Register { node: NodeId(1), registration, before };
    apply(&mut tables, Time(1), register).unwrap();
    assert_eq!(tables.map().unwrap().newer_protocol(), Some(4));
}

/// Two nodes with the keys 1 and 2, and a rotation that has begun.
fn rotating() -> (Tables, Digest) {
    let mut tables = Tables::default();
    let secrets = Secrets { pepper: [0; 32], cookie: [0; 32] };
    let first = registration((1, 10, &[], 1));
    let founded = Command::Bootstrap { cluster: ClusterId(1), secrets, registration: first };
    apply(&mut tables, Time(1), founded).unwrap();
    play(&mut tables, &Step::Token(5));
    play(&mut tables, &Step::Join(5, (1, 1, &[], 2)));
    let authority = protocol::trust::Authority { certificate: vec![1], key: vec![2] };
    let begin = Command::Trust(protocol::trust::Command::Begin(authority.clone()));
    apply(&mut tables, Time(3), begin.clone()).unwrap();
    assert_eq!(apply(&mut tables, Time(3), begin), Err(Refusal::Exists));
    (tables, authority.digest())
}

#[test]
fn a_silent_node_holds_a_rotation_back_until_it_is_removed() {
    use protocol::trust::Command::Report;
    use protocol::trust::Step::{Accept, Prepare, Retire, Switch};
    let (mut tables, authority) = rotating();
    let pin = Digest([9; 32]);
    let report = |step| Command::Trust(Report { node: NodeId(1), authority, step, pin });
    let removing = Command::SetState { node: NodeId(2), state: State::Removing };
    let removed = Command::RemoveNode { node: NodeId(2) };
    let restart = registration((2, 20, &[], 9));
    let register =
        Command::Register { node: NodeId(1), registration: restart, before: vec![StartId(10)] };
    let script = [
        (report(Prepare), Some(Prepare), 1),
        (report(Accept), Some(Prepare), 1),
        (removing, Some(Prepare), 1),
        (removed, Some(Accept), 1),
        (report(Prepare), Some(Accept), 1),
        (report(Accept), Some(Switch), 1),
        (register, Some(Switch), 1),
        (report(Switch), Some(Retire), 9),
        (report(Retire), None, 9),
    ];
    for (command, step, key) in script {
        apply(&mut tables, Time(4), command).unwrap();
        assert_eq!(tables.running_rotation().map(|progress| progress.step), step);
        assert_eq!(tables.map().unwrap().nodes[&NodeId(1)].registration.pin, Digest([key; 32]));
    }
}

#[test]
fn a_restored_cluster_has_no_rotation() {
    let (mut tables, _) = rotating();
    let first = registration((1, 10, &[], 7));
    let plan = RestorePlan::from_map(tables.map().unwrap(), ClusterId(2), [7; 32], first, Time(5));
    tables.reset_for_restore(&plan);
    assert_eq!(tables.rotation(), None);
}

#[test]
fn a_record_of_the_time_that_was_proposed_before_a_confirmation_does_not_undo_it() {
    let mut tables = Tables::default();
    let mut step = |command| (apply(&mut tables, Time(1), command).is_ok(), tables.time().last);
    let record = |previous: Option<u64>, now| Command::RecordTime {
        previous: previous.map(Time),
        now: Time(now),
        held_since: None,
    };
    assert_eq!(step(record(None, 50)), (true, Some(Time(50))));
    assert_eq!(step(record(Some(50), 40)), (true, Some(Time(40))));
    assert_eq!(step(Command::Resume), (true, None));
    assert_eq!(step(record(Some(40), 41)), (false, None));
    assert_eq!(step(record(None, 900)), (true, Some(Time(900))));
}

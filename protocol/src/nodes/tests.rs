//! Tests that a restart of a node is told apart from a copy of it, and tests of the text form of join tokens.

use super::*;

fn registered(incarnation: u64, start_id: u128) -> Registration {
    Registration {
        incarnation,
        start_id: StartId(start_id),
        pin: Digest([0; 32]),
        http: String::new(),
        peer: String::new(),
        version: String::new(),
        protocol: ProtocolRange::SUPPORTED,
        labels: BTreeMap::new(),
        weight: 1,
        key: [0; 32],
    }
}

#[test]
fn a_restart_follows_and_a_copy_does_not() {
    let standing = |incarnation, start_id, before: &[u128]| {
        let before = before.iter().copied().map(StartId).collect();
        registered(5, 50).start_status(&NodeStart {
            incarnation,
            start_id: StartId(start_id),
            before,
        })
    };
    assert_eq!(standing(5, 50, &[40]), StartStatus::Current);
    assert_eq!(standing(6, 60, &[50]), StartStatus::Restart);
    assert_eq!(standing(9, 90, &[50, 60, 70]), StartStatus::Restart);
    assert_eq!(standing(5, 51, &[40]), StartStatus::Superseded);
    assert_eq!(standing(4, 40, &[]), StartStatus::Superseded);
    assert_eq!(standing(6, 61, &[51]), StartStatus::Unknown);
}

#[test]
fn a_token_reads_what_it_writes_and_nothing_else() {
    let token = JoinToken::new(&[7; 32], Digest([255; 32]));
    let text = token.to_string();
    assert_eq!(JoinToken::parse(&text), Ok(token));
    for wrong in ["", "skep_join_", &text[..text.len() - 1], &text.replace('.', "-")] {
        assert_eq!(JoinToken::parse(wrong), Err(BadId), "{wrong}");
    }
}

#[test]
fn the_creation_of_a_cluster_with_more_shards_keeps_its_bytes() {
    let cluster = ClusterId(1);
    let secrets = Secrets { pepper: [2; 32], cookie: [3; 32] };
    let registration = registered(4, 5);
    let fields = crate::codec::encode_part(&(cluster, &secrets, &registration)).unwrap();
    let command = Command::BootstrapWithShards { cluster, secrets, registration, shards: 64 };
    assert_eq!(crate::codec::encode_part(&command).unwrap(), [&[25], &fields[..], &[64]].concat());
}

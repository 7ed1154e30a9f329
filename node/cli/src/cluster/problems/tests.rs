//! Tests which problems are reported for a given view of the cluster.

use serde_json::{Value, json};

use super::*;

/// Three nodes with two groups, as a healthy cluster shows them.
fn healthy() -> Value {
    let node = |id: &str| {
        json!({"id": id, "state": "up", "version": "1.0.0", "http": "", "peer": "", "lag": 0,
            "wire": {"min": 1, "max": 13},
            "damaged": 0, "heard_ms": 50, "clock_ahead_ms": 2, "certificate_term_s": 86400,
            "certificate_expires_at": "2026-11-22T00:00:00.000Z"})
    };
    let shard = |id: u32| {
        let replica = |node: &str| json!({"node": node, "role": "voter", "lag": 0});
        json!({"id": id, "leader": "n1", "voters_wanted": 3,
            "replicas": [replica("n1"), replica("n2"), replica("n3")]})
    };
    json!({"cluster_id": "clu_1", "leader": "n1", "told_by": "n1",
        "full_nodes": [], "lost_content": [], "faults": [],
        "told_at": "2026-11-21T08:00:00.000Z",
        "nodes": [node("n1"), node("n2"), node("n3")], "shards": [shard(0), shard(1)]})
}

/// Checks the problems of a healthy cluster in which these places have other values.
fn check(changes: &[(&str, Value)], expected: &[&str]) {
    let mut view = healthy();
    for (pointer, value) in changes {
        *view.pointer_mut(pointer).unwrap_or_else(|| panic!("no {pointer}")) = value.clone();
    }
    let shown = problems(&serde_json::from_value(view).unwrap()).into_iter().map(|found| {
        let grade = if found.grade == ProblemSeverity::Fail { "fail" } else { "warn" };
        format!("{grade} {}: {}", found.about.name(), found.detail)
    });
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}

#[test]
fn a_healthy_cluster_has_no_problems() {
    check(&[], &[]);
}

#[test]
fn the_faults_of_the_nodes_are_problems_also_under_an_unknown_topic() {
    let fault = |severity: &str, topic: &str| {
        json!({"kind": "k", "node": "n2", "severity": severity, "topic": topic,
            "detail": "n2: it is ill", "hint": "cure it"})
    };
    check(
        &[("/faults", json!([fault("warn", "mail"), fault("fail", "fans")]))],
        &["fail nodes: n2: it is ill", "warn mail: n2: it is ill"],
    );
}

#[test]
fn one_node_down_leaves_bare_majorities() {
    check(
        &[("/nodes/2/state", "down".into()), ("/nodes/2/heard_ms", 90_000.into())],
        &[
            "fail nodes: n3 is down, was last seen 1.5 min ago",
            "warn quorum: the loss of one more node stops group 0, 1",
        ],
    );
}

#[test]
fn two_voters_survive_no_failure_and_a_single_one_is_no_problem() {
    let voter = |node: &str| json!({"node": node, "role": "voter", "lag": 0});
    check(
        &[
            ("/shards/0/replicas", json!([voter("n1"), voter("n2")])),
            ("/shards/0/voters_wanted", 2.into()),
            ("/shards/1/replicas", json!([voter("n1")])),
            ("/shards/1/voters_wanted", 1.into()),
        ],
        &["warn quorum: one more failure loses the majority of two voters and stops group 0"],
    );
}

#[test]
fn two_of_three_down_are_no_quorum() {
    check(
        &[
            ("/nodes/1/state", "down".into()),
            ("/nodes/1/heard_ms", Value::Null),
            ("/nodes/2/state", "lost".into()),
            ("/shards/1/leader", Value::Null),
        ],
        &[
            "fail nodes: n2 is down, was not seen yet",
            "fail nodes: n3 is lost, was last seen 50 ms ago",
            "fail quorum: no quorum in group 0, 1",
            "fail leaders: nobody leads group 1",
        ],
    );
}

#[test]
fn a_learner_counts_as_a_missing_voter_and_its_lag_is_shown() {
    check(
        &[
            ("/shards/1/replicas/2/role", "learner".into()),
            ("/nodes/2/lag", 1_001.into()),
            ("/nodes/1/damaged", 2.into()),
        ],
        &[
            "warn voters: 2 of 3 voters in group 1",
            "warn lag: a replica on n3 misses 1001 entries, 1000 are usual",
            "warn damage: n2 found 2 logs and states damaged when it started",
        ],
    );
}

#[test]
fn certificates_and_checkpoints_are_reported_before_they_cause_failures() {
    check(
        &[
            ("/nodes/0/certificate_expires_at", "2026-11-21T13:59:59.000Z".into()),
            ("/nodes/1/certificate_expires_at", "2026-11-21T08:00:00.000Z".into()),
        ],
        &[
            "fail certificates: the certificate of n2 has ended",
            "warn certificates: the certificate of n1 ends in 6.0 h",
        ],
    );
    let mut view = healthy();
    view["nodes"][0]["checkpoint_overdue_s"] = 300.into();
    let found = problems(&serde_json::from_value(view).unwrap());
    assert_eq!(found[0].detail, "a checkpoint of n1 is overdue, 5.0 min old");
}

#[test]
fn every_node_reports_the_deviating_clock_as_the_wrong_one() {
    let ahead = "the clock of n2 is 2.0 min ahead of the others";
    check(&[("/nodes/1/clock_ahead_ms", 120_000.into())], &[&format!("fail clocks: {ahead}")]);
    // The node that is ahead was asked: in its view, the others are behind.
    check(
        &[
            ("/nodes/0/clock_ahead_ms", (-120_000).into()),
            ("/nodes/1/clock_ahead_ms", 0.into()),
            ("/nodes/2/clock_ahead_ms", (-120_001).into()),
        ],
        &[&format!("fail clocks: {ahead}")],
    );
    check(
        &[("/nodes/2/clock_ahead_ms", (-1_500).into())],
        &["warn clocks: the clock of n3 is 1.5 s behind the others"],
    );
}

#[test]
fn two_versions_are_an_upgrade_under_way() {
    check(
        &[("/nodes/1/version", "1.1.0".into())],
        &["warn versions: 1.0.0 on n1, n3; 1.1.0 on n2"],
    );
    check(
        &[("/nodes/1/wire/max", 14.into())],
        &["warn versions: protocol 13 on n1, n3; protocol 14 on n2"],
    );
}

#[test]
fn a_problem_is_written_under_its_earlier_names_too() {
    let mut view = healthy();
    view["nodes"][1]["version"] = "1.1.0".into();
    let found = problems(&serde_json::from_value(view).unwrap());
    let advice = "finish the upgrade: what is new begins when every node has it";
    assert_eq!(
        serde_json::to_value(found).unwrap(),
        json!([{
            "severity": "warn", "topic": "versions", "hint": advice,
            "grade": "warn", "about": "versions", "advice": advice,
            "detail": "1.0.0 on n1, n3; 1.1.0 on n2",
        }])
    );
}

#[test]
fn full_disks_and_lost_content_are_failures() {
    check(
        &[("/full_nodes", json!(["n2"])), ("/lost_content", json!(["doc_1", "doc_2", "job_1"]))],
        &[
            "fail disks: the disk of n2 is full, so it refuses new content",
            "fail content: lost on every replica: doc_1 and 2 more",
        ],
    );
}

//! `skep cluster status`: problems first, then nodes, shards and moves.

use client::cluster::{ClusterView, MoveView, NodeView, ReplicaView, ShardView};
use client::{Client, ClientError};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::problems::{self, ProblemSeverity};
use crate::failure::Failure;
use crate::output::Output;

const NODES: [&str; 13] = [
    "NODE",
    "STATE",
    "VERSION",
    "HTTP",
    "PEER",
    "PRESSURE",
    "DOCS/S",
    "SCORED",
    "LEADER OF",
    "REPLICAS",
    "LAG",
    "ZONE",
    "LAST SEEN",
];
const SHARDS: [&str; 5] = ["SHARD", "LEADER", "REPLICAS (* votes, -n behind)", "EPOCH", "APPLIED"];
const MOVES: [&str; 5] = ["SHARD", "NODE", "DIRECTION", "STAGE", "LAG"];

/// Shows a response of `GET /admin/v1/cluster`, and the problems found in it.
pub(super) async fn show(response: &Value, client: &Client, output: Output) -> Result<(), Failure> {
    let unreadable =
        |source| ClientError::Decode { what: "the cluster's state".to_owned(), source };
    let view = &ClusterView::deserialize(response).map_err(unreadable)?;
    let regions = problems::regions::read(client, view).await;
    let problems = problems::regions::before(problems::problems(view), &regions);
    if output.is_json() {
        let mut status = json!({"problems": problems});
        add_fields(&mut status, &json!(view));
        add_fields(&mut status, response);
        return Ok(output.json(&status)?);
    }
    let leader = view.leader.as_deref().unwrap_or("nobody");
    let cluster = &view.cluster_id;
    let wire = view.wire;
    let by = &view.told_by;
    output.line(&format!(
        "cluster {cluster}, led by {leader}, protocol version {wire}, reported by {by}"
    ))?;
    for problem in &problems {
        let grade = if problem.grade == ProblemSeverity::Fail { "FAIL" } else { "WARN" };
        output.line(&format!("{grade}  {}: {}", problem.about.name(), problem.detail))?;
        output.line(&format!("      {}", problem.advice))?;
    }
    output.table(&NODES, view.nodes.iter().map(node).collect())?;
    output.table(&SHARDS, view.shards.iter().map(shard).collect())?;
    if view.moves.is_empty() {
        return Ok(());
    }
    Ok(output.table(&MOVES, view.moves.iter().map(movement).collect())?)
}

/// Adds the fields that `to` lacks, at any depth. The others keep their types, on which scripts rely.
fn add_fields(to: &mut Value, from: &Value) {
    match (to, from) {
        (Value::Object(to), Value::Object(from)) => {
            for (name, value) in from {
                add_fields(to.entry(name).or_insert_with(|| value.clone()), value);
            }
        }
        (Value::Array(to), Value::Array(from)) => {
            to.iter_mut().zip(from).for_each(|(to, from)| add_fields(to, from));
        }
        _ => {}
    }
}

fn node(node: &NodeView) -> Vec<String> {
    let number = |number: Option<u64>| number.map(|n| n.to_string()).unwrap_or_default();
    vec![
        node.id.clone(),
        node.state.clone(),
        node.version.clone(),
        node.http.clone(),
        node.peer.clone(),
        node.pressure.map(|pressure| format!("{pressure:.1} s")).unwrap_or_default(),
        node.documents_per_s.map(|rate| format!("{rate:.0}")).unwrap_or_default(),
        node.scanned.to_string(),
        number(node.shards_led),
        number(node.replicas),
        number(node.lag),
        Vec::from_iter(
            ["region", "zone"].into_iter().filter_map(|it| node.labels.get(it).cloned()),
        )
        .join("/"),
        node.heard_ms.map_or_else(|| "never".to_owned(), last_seen),
    ]
}

fn last_seen(ms: u64) -> String {
    if ms == 0 { "itself".to_owned() } else { problems::span(ms) }
}

fn shard(shard: &ShardView) -> Vec<String> {
    let replicas: Vec<_> = shard.replicas.iter().map(replica).collect();
    vec![
        shard.id.clone(),
        shard.leader.clone().unwrap_or_else(|| "none".to_owned()),
        replicas.join(" "),
        shard.epoch.to_string(),
        shard.applied.map(|applied| applied.to_string()).unwrap_or_default(),
    ]
}

fn replica(replica: &ReplicaView) -> String {
    let mark = if replica.role == "voter" { "*" } else { "" };
    let lag = replica.lag.filter(|&lag| lag > 0).map(|lag| format!("-{lag}")).unwrap_or_default();
    format!("{}{mark}{lag}", replica.node)
}

fn movement(step: &MoveView) -> Vec<String> {
    vec![
        step.shard.clone(),
        step.node.clone(),
        step.direction.clone(),
        step.stage.clone(),
        step.lag.map(|lag| lag.to_string()).unwrap_or_default(),
    ]
}

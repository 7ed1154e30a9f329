//! Checks the cluster through its API: the view of one node, and the clock and readiness of each node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cli::Context;
use cli::cluster::problems::{self, Problem, ProblemSeverity, ProblemTopic};
use cli::failure::Failure;
use client::cluster::{ClusterView, NodeView};
use client::regions::Region;
use client::{Client, Retry};
use jiff::Timestamp;
use serde_json::Value;

use super::{Finding, Verdict, grade, size};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the clock of each node is read; the fastest response counts.
const READINGS: usize = 3;
const SKEW_WARN_MS: u64 = 1_000;
const SKEW_FAIL_MS: u64 = 60_000;

pub(super) async fn check(context: &Context) -> Vec<Finding> {
    let nodes = context.nodes().join(", ");
    let found = match context.anonymous() {
        Ok(client) => patient(client).version().await,
        Err(failure) => return vec![Finding::fail("cluster", failure.message)],
    };
    if let Err(error) = found {
        let found = format!("{nodes}: {error}");
        return vec![if context.names_nodes() {
            Finding::fail("cluster", found).advice("is a node running there?")
        } else {
            Finding::skip("cluster", found).advice("name a node with --node")
        }];
    }
    match view(context).await {
        Ok(view) => findings(context, &view).await,
        Err(finding) => vec![finding],
    }
}

pub(super) fn patient(client: Client) -> Client {
    client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT)
}

async fn view(context: &Context) -> Result<ClusterView, Finding> {
    let check = "cluster";
    let keyed = |failure: Failure| {
        Finding::skip(check, failure.message).advice("give the operator's key with --key-file")
    };
    let client = context.client().map_err(keyed)?;
    match client.with_timeout(PROBE_TIMEOUT).cluster().await {
        Ok(view) => Ok(view.body),
        Err(error) => Err(Finding::fail(check, error.to_string())
            .advice("it needs the operator's key, and a node that knows the cluster")),
    }
}

async fn findings(context: &Context, view: &ClusterView) -> Vec<Finding> {
    let regions = match context.client() {
        Ok(client) => problems::regions::read(&patient(client), view).await,
        Err(_) => Vec::new(),
    };
    let mut findings = seen(view, &regions);
    let asked = view.nodes.iter().filter(|node| !is_away(node)).map(|node| ask(context, node));
    let asked = futures::future::join_all(asked).await;
    findings.extend(asked.iter().map(|asked| asked.ready.clone()));
    findings.extend(asked.iter().flat_map(|asked| asked.disk.clone()));
    findings.extend(lost_content(&asked));
    let clocks: BTreeMap<&str, (i64, u64)> =
        asked.iter().filter_map(|asked| Some((&*asked.node, asked.clock?))).collect();
    findings.push(clock_skew(&clocks));
    findings
}

fn is_away(node: &NodeView) -> bool {
    ["down", "lost"].contains(&node.state.as_str())
}

/// One finding per topic, with or without a problem. Of clocks, disks and content only the faults are here, because
/// this command asks each node for the rest.
fn seen(view: &ClusterView, regions: &[Region]) -> Vec<Finding> {
    let problems = problems::regions::before(problems::problems(view), regions);
    let mut findings = Vec::new();
    let asked = [ProblemTopic::Clocks, ProblemTopic::Disks, ProblemTopic::Content];
    let topics =
        regions.first().map(|_| ProblemTopic::Regions).into_iter().chain(ProblemTopic::ALL);
    for about in topics.filter(|about| !asked.contains(about)) {
        let mut wrong = problems.iter().filter(|problem| problem.about == about).peekable();
        if wrong.peek().is_none() {
            findings.push(Finding::ok(about.name(), well(view, about)));
        }
        findings.extend(wrong.map(finding));
    }
    let faults = problems::faults(view);
    findings.extend(faults.iter().filter(|fault| asked.contains(&fault.about)).map(finding));
    findings
}

fn finding(problem: &Problem) -> Finding {
    let verdict =
        if problem.grade == ProblemSeverity::Fail { Verdict::Fail } else { Verdict::Warn };
    Finding::new(problem.about.name(), verdict, &problem.detail).advice(&problem.advice)
}

/// The figure of a topic without a problem.
fn well(view: &ClusterView, about: ProblemTopic) -> String {
    let nodes = view.nodes.len();
    let groups = view.shards.len();
    match about {
        ProblemTopic::Nodes => format!("{nodes} of {nodes} answer"),
        ProblemTopic::Quorum => format!("{groups} of {groups} groups have one"),
        ProblemTopic::Leaders => format!("{groups} of {groups} groups have a leader"),
        ProblemTopic::Voters => format!("{groups} of {groups} groups have all voters"),
        ProblemTopic::Lag => {
            let worst = view.nodes.iter().filter_map(|node| node.lag).max().unwrap_or(0);
            format!("{worst} entries at most")
        }
        ProblemTopic::Damage => "none was found".to_owned(),
        ProblemTopic::Checkpoints => "none is overdue".to_owned(),
        ProblemTopic::Certificates => {
            let ends = view.nodes.iter().filter_map(|node| node.certificate_expires_at.as_deref());
            format!("the first ends at {}", ends.min().unwrap_or("an unknown time"))
        }
        ProblemTopic::Regions => "all are served, and their standbys follow".to_owned(),
        ProblemTopic::Hold => "webhooks, callbacks, schedules and watches run".to_owned(),
        ProblemTopic::Clocks | ProblemTopic::Disks | ProblemTopic::Content => String::new(),
        ProblemTopic::Network
        | ProblemTopic::Time
        | ProblemTopic::Encryption
        | ProblemTopic::Mail => "no node reports a fault".to_owned(),
        ProblemTopic::Backups => {
            "no node reports a fault; `skep cluster backups` shows whether any exist".to_owned()
        }
        ProblemTopic::Versions => {
            let version = view.nodes.first().map_or("none", |node| &node.version);
            format!("{version} everywhere, protocol version {}", view.wire)
        }
    }
}

/// What one node reports about itself.
struct NodeCheck {
    node: String,
    ready: Finding,
    disk: Vec<Finding>,
    /// Names of the content that no replica has.
    lost: Vec<String>,
    /// Milliseconds by which its clock is ahead of the local one, and the possible error.
    clock: Option<(i64, u64)>,
}

async fn ask(context: &Context, node: &NodeView) -> NodeCheck {
    let check = "node";
    let id = node.id.clone();
    let away = |why: String| {
        let found = format!("{id} at {}: {why}", node.http);
        Finding::warn(check, found).advice("can this machine reach the address that it advertises?")
    };
    let client = match context.client_of(&node.http) {
        Ok(client) => patient(client),
        Err(failure) => {
            let (disk, lost) = Default::default();
            return NodeCheck { ready: away(failure.message), node: id, disk, lost, clock: None };
        }
    };
    let readiness = client.readiness().await;
    let disk = readiness.as_ref().map(|found| disk(&id, &found.report)).unwrap_or_default();
    let lost = client.cluster().await.map(|view| view.body.lost_content).unwrap_or_default();
    let ready = match readiness {
        Ok(found) if found.ready => Finding::ok(check, format!("{id} is ready")),
        Ok(found) => {
            let why = found.report["detail"].as_str().unwrap_or_default();
            Finding::fail(check, format!("{id} is not ready: {why}")).advice("look at its log")
        }
        Err(error) => away(error.to_string()),
    };
    NodeCheck { ready, node: id, disk, lost, clock: clock(&client).await }
}

/// The disk in the response of `/readyz?verbose`. Earlier releases do not report it.
fn disk(node: &str, response: &Value) -> Vec<Finding> {
    let disk = &response.get("report").unwrap_or(response)["disk"];
    let Some(free) = disk["free_bytes"].as_u64() else { return Vec::new() };
    let verdict = if disk["full"] == true { Verdict::Fail } else { Verdict::Ok };
    let room = Finding::new("reserve", verdict, format!("{node} has {} free", size(free)))
        .bound(size(disk["reserve_bytes"].as_u64().unwrap_or(0)))
        .advice("its disk is full and it refuses new content: delete some, or enlarge the disk");
    let damaged = disk["damaged_blobs"].as_u64().filter(|&blobs| blobs > 0).map(|blobs| {
        Finding::warn("blobs", format!("{node} found damaged blobs: {blobs}"))
            .advice("check its disk")
    });
    std::iter::once(room).chain(damaged).collect()
}

fn lost_content(asked: &[NodeCheck]) -> Vec<Finding> {
    let names: BTreeSet<_> = asked.iter().flat_map(|asked| &asked.lost).collect();
    let finding = |name| {
        Finding::fail("content", format!("{name} is lost on every replica"))
            .advice("store it again or delete it, or restore a backup")
    };
    names.into_iter().map(finding).collect()
}

/// Milliseconds by which a node's clock is ahead, and the possible error: the node read its clock at some time
/// between the request and the response.
async fn clock(client: &Client) -> Option<(i64, u64)> {
    let mut best: Option<(i64, u64)> = None;
    for _ in 0..READINGS {
        let asked = wall_ms();
        let began = Instant::now();
        let answer = client.version().await.ok()?;
        let round_ms = began.elapsed().as_millis() as u64;
        let shown: Timestamp = answer.body["time"].as_str()?.parse().ok()?;
        let half = round_ms.div_ceil(2);
        let ahead = shown.as_millisecond() - asked - half as i64;
        if best.is_none_or(|(_, wrong)| half < wrong) {
            best = Some((ahead, half));
        }
    }
    best
}

fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_millis() as i64
}

/// Skew from the median of the nodes; a single node is compared with the local clock.
fn clock_skew(clocks: &BTreeMap<&str, (i64, u64)>) -> Finding {
    let check = "clocks";
    let mut ahead: BTreeMap<&str, i64> =
        clocks.iter().map(|(node, (at, _))| (*node, *at)).collect();
    if ahead.len() == 1 {
        ahead.insert("this machine", 0);
    }
    let furthest =
        problems::clock_skews(&ahead).into_iter().max_by_key(|(_, ms)| ms.unsigned_abs());
    let Some((node, ms)) = furthest else {
        return Finding::skip(check, "no node reported its time");
    };
    let far = ms.unsigned_abs();
    let wrong = clocks.get(node).map_or(0, |(_, wrong)| *wrong);
    let side = if ms < 0 { "behind" } else { "ahead of" };
    let others = match (clocks.len(), clocks.contains_key(node)) {
        (1, true) => "this machine",
        (1, false) => "the node",
        _ => "the others",
    };
    let found = format!("{node} is {far} ms {side} {others}, give or take {wrong} ms");
    // The possible error does not count against a clock.
    let sure = far.saturating_sub(wrong);
    Finding::new(check, grade(sure, SKEW_WARN_MS, SKEW_FAIL_MS), found)
        .bound(format!("{SKEW_WARN_MS} ms, at most {SKEW_FAIL_MS} ms"))
        .advice("keep it right with NTP")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(clocks: &[(&str, i64, u64)]) -> (Verdict, String) {
        let clocks = clocks.iter().map(|&(node, at, wrong)| (node, (at, wrong))).collect();
        let found = clock_skew(&clocks);
        (found.verdict, found.found)
    }

    #[test]
    fn clocks_are_held_against_their_median_and_the_way_is_allowed_for() {
        let (ok, detail) = verdict(&[("n1", 4, 1), ("n2", 5, 1), ("n3", 40, 1)]);
        assert_eq!(
            (ok, &*detail),
            (Verdict::Ok, "n3 is 35 ms ahead of the others, give or take 1 ms")
        );
        assert_eq!(verdict(&[("n1", 0, 0), ("n2", 0, 0), ("n3", -1_500, 9)]).0, Verdict::Warn);
        assert_eq!(verdict(&[("n1", 0, 0), ("n2", 0, 0), ("n3", -1_500, 600)]).0, Verdict::Ok);
        let (fail, detail) = verdict(&[("n1", 120_000, 2), ("n2", 0, 0), ("n3", 0, 0)]);
        assert_eq!(fail, Verdict::Fail);
        assert!(detail.starts_with("n1 is 120000 ms ahead"), "{detail}");
    }

    #[test]
    fn one_node_is_held_against_this_machine_and_none_is_skipped() {
        assert_eq!(verdict(&[("n1", 90_000, 2)]).0, Verdict::Fail);
        assert_eq!(verdict(&[]).0, Verdict::Skip);
    }
}

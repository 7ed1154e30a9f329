//! Finds the problems of a cluster in the view of one of its nodes. Pure: a view in, problems out.

use std::collections::BTreeMap;

use client::cluster::{ClusterView, Fault, NodeView, ShardView};
use jiff::Timestamp;
use serde::{Serialize, Serializer};

pub mod regions;

/// Largest acceptable lag of a replica; a log retains about as many entries for peers that are behind.
const LAG_MAX: u64 = 1_000;
/// Clocks that differ by more are not synchronized.
const CLOCK_SKEW_MS: i64 = 1_000;
/// Clocks that differ by more give records wrong times.
const CLOCK_WRONG_MS: i64 = 60_000;
/// Most groups that one problem names.
const NAMED_MAX: usize = 20;

/// How to bring back groups that have no majority.
const NO_QUORUM: &str = "bring nodes back; if they have new addresses, start them with `--join` at these; if they \
    are lost for good, see `skep cluster recover --help`";

/// Severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProblemSeverity {
    /// Something does not work.
    Fail,
    /// It works, and a person should look.
    Warn,
}

/// A problem, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub grade: ProblemSeverity,
    pub about: ProblemTopic,
    pub detail: String,
    pub advice: String,
}

impl Serialize for Problem {
    /// Writes the current names and the earlier ones, which scripts read.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Names<'a> {
            severity: ProblemSeverity,
            topic: ProblemTopic,
            detail: &'a str,
            hint: &'a str,
            grade: ProblemSeverity,
            about: ProblemTopic,
            advice: &'a str,
        }
        let names = Names {
            severity: self.grade,
            topic: self.about,
            detail: &self.detail,
            hint: &self.advice,
            grade: self.grade,
            about: self.about,
            advice: &self.advice,
        };
        names.serialize(serializer)
    }
}

/// What a problem is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemTopic {
    Nodes,
    Quorum,
    Leaders,
    Voters,
    Lag,
    Damage,
    Checkpoints,
    Certificates,
    Clocks,
    Versions,
    Hold,
    Disks,
    Content,
    Regions,
    Network,
    Time,
    Encryption,
    Mail,
    Backups,
}

impl ProblemTopic {
    /// The topics of every cluster, in the order in which they are shown.
    pub const ALL: [Self; 18] = [
        Self::Nodes,
        Self::Network,
        Self::Quorum,
        Self::Leaders,
        Self::Voters,
        Self::Lag,
        Self::Damage,
        Self::Checkpoints,
        Self::Certificates,
        Self::Clocks,
        Self::Versions,
        Self::Hold,
        Self::Disks,
        Self::Content,
        Self::Time,
        Self::Encryption,
        Self::Mail,
        Self::Backups,
    ];

    /// The name for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Quorum => "quorum",
            Self::Leaders => "leaders",
            Self::Voters => "voters",
            Self::Lag => "lag",
            Self::Damage => "damage",
            Self::Checkpoints => "checkpoints",
            Self::Certificates => "certificates",
            Self::Clocks => "clocks",
            Self::Versions => "versions",
            Self::Hold => "hold",
            Self::Disks => "disks",
            Self::Content => "content",
            Self::Regions => "regions",
            Self::Network => "network",
            Self::Time => "time",
            Self::Encryption => "encryption",
            Self::Mail => "mail",
            Self::Backups => "backups",
        }
    }
}

/// All problems, the worst first.
pub fn problems(view: &ClusterView) -> Vec<Problem> {
    let mut found = faults(view);
    found.extend(view.nodes.iter().filter_map(|node| away(view, node)));
    found.extend(quorums(view));
    found.extend(leaders(view));
    found.extend(voters(view));
    found.extend(view.nodes.iter().filter_map(behind));
    found.extend(view.nodes.iter().filter_map(damaged));
    found.extend(view.nodes.iter().filter_map(unsaved));
    found.extend(view.nodes.iter().filter_map(|node| certificate(view, node)));
    found.extend(clocks(view));
    found.extend(versions(view));
    found.extend(hold(view));
    found.extend(view.full_nodes.iter().map(|node| full(node)));
    found.extend(lost_content(view));
    // The sort is stable, so a cause stays before its consequences.
    found.sort_by_key(|problem| problem.grade);
    found
}

/// The problems that the nodes have found themselves.
pub fn faults(view: &ClusterView) -> Vec<Problem> {
    let problem = |fault: &Fault| {
        let grade =
            if fault.severity == "warn" { ProblemSeverity::Warn } else { ProblemSeverity::Fail };
        // A newer node may have more topics.
        let about = ProblemTopic::ALL.into_iter().find(|topic| topic.name() == fault.topic);
        problem(grade, about.unwrap_or(ProblemTopic::Nodes), fault.detail.clone(), &fault.hint)
    };
    view.faults.iter().map(problem).collect()
}

fn problem(grade: ProblemSeverity, about: ProblemTopic, detail: String, advice: &str) -> Problem {
    Problem { grade, about, detail, advice: advice.to_owned() }
}

fn answers(node: &NodeView) -> bool {
    !["down", "lost"].contains(&node.state.as_str())
}

fn away(view: &ClusterView, node: &NodeView) -> Option<Problem> {
    if answers(node) {
        return None;
    }
    let since = match node.heard_ms {
        Some(ms) => format!("was last seen {} ago", span(ms)),
        None => "was not seen yet".to_owned(),
    };
    let detail = format!("{} is {}, {since}", node.id, node.state);
    let is_cut = |fault: &Fault| ["unreachable", "clock_refused"].contains(&&*fault.kind);
    let advice = if view.faults.iter().any(is_cut) {
        "if it runs, the cause is above; else start it again with its directory"
    } else {
        "start it again with its directory; if that is lost, remove the node"
    };
    Some(problem(ProblemSeverity::Fail, ProblemTopic::Nodes, detail, advice))
}

fn quorums(view: &ClusterView) -> Vec<Problem> {
    let up: Vec<&str> = view.nodes.iter().filter(|node| answers(node)).map(|n| &*n.id).collect();
    let mut lost = Vec::new();
    let mut bare = Vec::new();
    let mut pairs = Vec::new();
    for shard in &view.shards {
        let votes = shard.replicas.iter().filter(|replica| replica.role == "voter");
        let all = shard.voters();
        let live = votes.filter(|replica| up.contains(&&*replica.node)).count();
        if live <= all / 2 {
            lost.push(&*shard.id);
        } else if live < all && live == all / 2 + 1 {
            bare.push(&*shard.id);
        } else if all == 2 && shard.replicas.len() == 2 {
            // A group with a learner has its third node, and the warning about its voters.
            pairs.push(&*shard.id);
        }
    }
    let mut found = Vec::new();
    if !lost.is_empty() {
        let detail = format!("no quorum in {}", groups(&lost));
        found.push(problem(ProblemSeverity::Fail, ProblemTopic::Quorum, detail, NO_QUORUM));
    }
    if !bare.is_empty() {
        let detail = format!("the loss of one more node stops {}", groups(&bare));
        found.push(problem(
            ProblemSeverity::Warn,
            ProblemTopic::Quorum,
            detail,
            "bring the missing nodes back",
        ));
    }
    if !pairs.is_empty() {
        let whole = pairs.len() == view.shards.len();
        let stopped = if whole { "the cluster".to_owned() } else { groups(&pairs) };
        let detail =
            format!("one more failure loses the majority of two voters and stops {stopped}");
        let advice = "three nodes survive the loss of one: add a node with `skep cluster token`";
        found.push(problem(ProblemSeverity::Warn, ProblemTopic::Quorum, detail, advice));
    }
    found
}

fn leaders(view: &ClusterView) -> Option<Problem> {
    let without = view.shards.iter().filter(|shard| shard.leader.is_none());
    let without: Vec<&str> = without.map(|shard| &*shard.id).collect();
    if without.is_empty() {
        return None;
    }
    let detail = format!("nobody leads {}", groups(&without));
    let advice = "if it lasts for more than a few seconds, look at the nodes of their replicas";
    Some(problem(ProblemSeverity::Fail, ProblemTopic::Leaders, detail, advice))
}

fn voters(view: &ClusterView) -> Option<Problem> {
    let lacks = |shard: &&ShardView| shard.voters() < shard.voters_wanted;
    let few: Vec<&ShardView> = view.shards.iter().filter(lacks).collect();
    let first = few.first()?;
    let names: Vec<&str> = few.iter().map(|shard| &*shard.id).collect();
    let have = first.voters();
    let wanted = first.voters_wanted;
    let detail = format!("{have} of {wanted} voters in {}", groups(&names));
    let advice = "replicas are made again by themselves where there is a node with room";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Voters, detail, advice))
}

fn behind(node: &NodeView) -> Option<Problem> {
    let lag = node.lag.filter(|&lag| answers(node) && lag > LAG_MAX)?;
    let detail = format!("a replica on {} misses {lag} entries, {LAG_MAX} are usual", node.id);
    let advice = "if it does not close up, look at the disk and the network of the node";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Lag, detail, advice))
}

fn damaged(node: &NodeView) -> Option<Problem> {
    let count = node.damaged.filter(|&count| count > 0)?;
    let what = if count == 1 { "log or state" } else { "logs and states" };
    let detail = format!("{} found {count} {what} damaged when it started", node.id);
    let advice = "look at its disk; what it lost is made anew, `/readyz?verbose` names the files";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Damage, detail, advice))
}

fn unsaved(node: &NodeView) -> Option<Problem> {
    let age_s = node.checkpoint_overdue_s?;
    let detail = format!("a checkpoint of {} is overdue, {} old", node.id, span(age_s * 1_000));
    let advice = "look for `checkpoint not written` in its log, and at the room on its disk";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Checkpoints, detail, advice))
}

fn certificate(view: &ClusterView, node: &NodeView) -> Option<Problem> {
    let ends: Timestamp = node.certificate_expires_at.as_ref()?.parse().ok()?;
    let reported: Timestamp = view.told_at.parse().ok()?;
    let term_ms = i64::try_from(node.certificate_term_s? * 1_000).ok()?;
    // The node's own clock set this time, so it is compared with that clock.
    let left_ms =
        ends.as_millisecond() - reported.as_millisecond() - node.clock_ahead_ms.unwrap_or(0);
    let advice = "renewals fail: see `certificate not renewed` in its log, and its clock";
    if left_ms <= 0 {
        let detail = format!("the certificate of {} has ended", node.id);
        return Some(problem(ProblemSeverity::Fail, ProblemTopic::Certificates, detail, advice));
    }
    if left_ms < term_ms / 4 {
        let left = span(left_ms.unsigned_abs());
        let detail = format!("the certificate of {} ends in {left}", node.id);
        return Some(problem(ProblemSeverity::Warn, ProblemTopic::Certificates, detail, advice));
    }
    None
}

/// Compares clocks with their median, so that one wrong clock does not make the others look wrong.
fn clocks(view: &ClusterView) -> Vec<Problem> {
    let ahead = view.nodes.iter().filter(|node| answers(node));
    let ahead = ahead.filter_map(|node| Some((&*node.id, node.clock_ahead_ms?)));
    let ahead: BTreeMap<&str, i64> = ahead.collect();
    let mut found = Vec::new();
    for (node, apart_ms) in clock_skews(&ahead) {
        if apart_ms.abs() <= CLOCK_SKEW_MS {
            continue;
        }
        let grade = if apart_ms.abs() <= CLOCK_WRONG_MS {
            ProblemSeverity::Warn
        } else {
            ProblemSeverity::Fail
        };
        let by = span(apart_ms.unsigned_abs());
        let side = if apart_ms > 0 { "ahead of" } else { "behind" };
        let detail = format!("the clock of {node} is {by} {side} the others");
        found.push(problem(grade, ProblemTopic::Clocks, detail, "keep it right with NTP"));
    }
    found
}

/// Skew of each clock from the median. Of the middle two the earlier one counts, as on the nodes.
pub fn clock_skews<'a>(clocks: &BTreeMap<&'a str, i64>) -> Vec<(&'a str, i64)> {
    let mut sorted: Vec<i64> = clocks.values().copied().collect();
    sorted.sort_unstable();
    let Some(median) = sorted.get(sorted.len().saturating_sub(1) / 2) else { return Vec::new() };
    clocks.iter().map(|(&node, at)| (node, at - median)).collect()
}

fn versions(view: &ClusterView) -> Option<Problem> {
    // Builds between two releases have the same version, and may differ in their protocol.
    let is_one_release = view.nodes.windows(2).all(|pair| pair[0].version == pair[1].version);
    let mut by_version: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in &view.nodes {
        let version = if is_one_release {
            format!("protocol {}", node.wire.max)
        } else {
            node.version.clone()
        };
        by_version.entry(version).or_default().push(&node.id);
    }
    if by_version.len() < 2 {
        return None;
    }
    let versions = by_version.iter().map(|(version, on)| format!("{version} on {}", on.join(", ")));
    let detail = versions.collect::<Vec<_>>().join("; ");
    let advice = "finish the upgrade: what is new begins when every node has it";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Versions, detail, advice))
}

fn hold(view: &ClusterView) -> Option<Problem> {
    let since = view.held_since.as_ref()?;
    let detail =
        format!("webhooks, callbacks, schedules and watches wait since the restore at {since}");
    let advice = "stop the old cluster, then run `skep cluster resume`";
    Some(problem(ProblemSeverity::Warn, ProblemTopic::Hold, detail, advice))
}

fn full(node: &str) -> Problem {
    let detail = format!("the disk of {node} is full, so it refuses new content");
    let advice = "delete some content, or enlarge the disk";
    problem(ProblemSeverity::Fail, ProblemTopic::Disks, detail, advice)
}

fn lost_content(view: &ClusterView) -> Option<Problem> {
    let (first, others) = view.lost_content.split_first()?;
    let more =
        if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let detail = format!("lost on every replica: {first}{more}");
    let advice = "`skep doctor` names all of it; store it again or delete it, or restore a backup";
    Some(problem(ProblemSeverity::Fail, ProblemTopic::Content, detail, advice))
}

fn groups(ids: &[&str]) -> String {
    let named = ids.iter().take(NAMED_MAX).copied().collect::<Vec<_>>().join(", ");
    let more = if ids.len() > NAMED_MAX { ", …" } else { "" };
    format!("group {named}{more}")
}

/// A duration for people.
pub fn span(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{:.1} s", ms as f64 / 1_000.0),
        60_000..3_600_000 => format!("{:.1} min", ms as f64 / 60_000.0),
        3_600_000..172_800_000 => format!("{:.1} h", ms as f64 / 3_600_000.0),
        _ => format!("{} days", ms / 86_400_000),
    }
}

#[cfg(test)]
mod tests;

//! The problems of regions and their standbys.

use client::Client;
use client::cluster::ClusterView;
use client::regions::{Region, RegionState};

use super::{Problem, ProblemSeverity, ProblemTopic, problem};

/// A standby that is further behind is a problem.
const LAG_MS_MAX: u64 = 10_000;

/// The regions of a cluster. There are none to show while the meta group has no majority.
pub async fn read(client: &Client, view: &ClusterView) -> Vec<Region> {
    if view.leader.is_none() || !view.nodes.iter().any(|node| node.labels.contains_key("region")) {
        return Vec::new();
    }
    client.regions().await.map(|answer| answer.body.data).unwrap_or_default()
}

/// Puts the problems of regions before the others, which may be their effects.
pub fn before(others: Vec<Problem>, regions: &[Region]) -> Vec<Problem> {
    let mut all: Vec<_> = regions.iter().filter_map(of).chain(others).collect();
    if regions.iter().any(|it| it.standby.is_some() && it.state == RegionState::Unreachable) {
        for lost in all
            .iter_mut()
            .filter(|it| it.about == ProblemTopic::Quorum && it.grade == ProblemSeverity::Fail)
        {
            "bring nodes back, or promote the standby of their region".clone_into(&mut lost.advice);
        }
    }
    all.sort_by_key(|problem| problem.grade);
    all
}

fn of(region: &Region) -> Option<Problem> {
    use ProblemSeverity::{Fail, Warn};
    let Region { name, serving, .. } = region;
    let place = if name == serving { String::new() } else { format!(" in {serving}") };
    let (severity, detail, advice) = match (region.state, region.following()) {
        (RegionState::Unreachable, Some(other)) => (
            Fail,
            format!(
                "the shards of {name}{place} do not answer; `skep cluster promote {other} --dry-run` says what a promotion would lose"
            ),
            "bring the nodes back, or promote the standby",
        ),
        (RegionState::Unreachable, None) => (
            Fail,
            format!("the shards of {name} do not answer, and it has no standby"),
            "bring its nodes back",
        ),
        (RegionState::Promoting, _) => (
            Warn,
            format!("the copies of {name} are taking over in {serving}"),
            "this takes about 15 s",
        ),
        _ if region.nodes.is_empty() => (
            Warn,
            format!("no node is in {serving}, which is to serve {name}"),
            "add nodes with that label `region`",
        ),
        (RegionState::Ready, Some(other)) if region.lag_ms.is_none_or(|ms| ms > LAG_MS_MAX) => (
            Warn,
            format!("the copies of {name} in {other} are missing or behind"),
            "look at the nodes of that region",
        ),
        (RegionState::Ready | RegionState::Moving, _) => return None,
    };
    Some(problem(severity, ProblemTopic::Regions, detail, advice))
}

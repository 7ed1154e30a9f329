//! Finds troubles in the reports of the nodes, and ranks the nodes by them. Pure: reports in, ranks out.
//!
//! Invariant: a node gives way only for troubles that it has had for several rounds and still has, and only to a node
//! that has had fewer for a while. So a fault that all nodes share moves nothing, also when they notice it at
//! different times.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{GroupId, NodeId};

use super::Report;

/// Rounds in a row after which a trouble counts. Rounds are counted and not seconds, so a pause of this process is none.
const CONFIRMED_AFTER: u32 = 3;
/// The same for a replica, whose leader may need a while to add it.
const STUCK_AFTER: u32 = 20;
/// Rounds without a confirmed trouble after which its node is well again.
const WELL_AFTER: u32 = 10;
/// A disk is slow if its syncs take this long, and this many times as long as those of the other nodes.
const SLOW_MS: u64 = 100;
const SLOW_FACTOR: u64 = 10;

/// Something that keeps a node from serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    /// Both nodes run, and at least one cannot reach the other. The lower id is first.
    Cut(NodeId, NodeId),
    Stalled(NodeId),
    Slow(NodeId),
    Clock(NodeId),
    /// This node refuses certificates because of their dates. Either clock may be wrong.
    Untimely,
    /// A replica of this node stays at this entry.
    Stuck(GroupId, u64),
}

/// The troubles of a node, the worst kind first. Less is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    is_stalled: bool,
    cuts: usize,
    has_wrong_clock: bool,
    is_slow: bool,
}

/// The troubles of the last rounds.
#[derive(Debug, Default)]
pub(crate) struct Troubles(BTreeMap<Trouble, Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// Rounds in a row in which it was found; 0 if not in the last one.
    rounds: u32,
    /// Rounds for which it is remembered, once it was confirmed.
    remembered: u32,
}

impl Trouble {
    pub(crate) fn cut(one: NodeId, other: NodeId) -> Self {
        Self::Cut(one.min(other), one.max(other))
    }

    fn confirmed_after(self) -> u32 {
        if matches!(self, Self::Stuck(..)) { STUCK_AFTER } else { CONFIRMED_AFTER }
    }
}

/// The nodes that run: those with a report, and those that one of them reaches.
pub(crate) fn running(reports: &BTreeMap<NodeId, Report>) -> BTreeSet<NodeId> {
    let reached = reports.values().flat_map(|report| &report.reached);
    reports.keys().chain(reached).copied().collect()
}

/// The troubles in the recent reports of the nodes.
pub(crate) fn found_in(reports: &BTreeMap<NodeId, Report>) -> BTreeSet<Trouble> {
    let running = running(reports);
    let mut found = BTreeSet::new();
    for (&node, report) in reports {
        // Requests that wait for a stalled disk fill the connections to its node.
        let is_stalled = |other| reports.get(other).is_some_and(|report| report.is_stalled);
        let unreached = report.unreached.intersection(&running).filter(|&other| !is_stalled(other));
        found.extend(unreached.map(|&other| Trouble::cut(node, other)));
        found.extend(report.is_stalled.then_some(Trouble::Stalled(node)));
        found.extend(report.has_wrong_clock.then_some(Trouble::Clock(node)));
        let long_ms = report.sync_ms.filter(|&ms| ms >= SLOW_MS);
        let is_slow = |ms| sync_ms_beside(reports, node).is_some_and(|it| ms >= SLOW_FACTOR * it);
        found.extend(long_ms.is_some_and(is_slow).then_some(Trouble::Slow(node)));
    }
    found
}

/// The median time of a sync on the other nodes. A stalled node only repeats its last time.
pub(crate) fn sync_ms_beside(reports: &BTreeMap<NodeId, Report>, node: NodeId) -> Option<u64> {
    let others = reports.iter().filter(|(other, report)| **other != node && !report.is_stalled);
    let mut all: Vec<u64> = others.filter_map(|(_, report)| report.sync_ms).collect();
    all.sort_unstable();
    all.get(all.len().saturating_sub(1) / 2).copied()
}

impl Troubles {
    /// Adds a round.
    pub(crate) fn record(&mut self, found: &BTreeSet<Trouble>) {
        for &trouble in found {
            self.0.entry(trouble).or_default();
        }
        self.0.retain(|trouble, seen| {
            seen.rounds = if found.contains(trouble) { seen.rounds.saturating_add(1) } else { 0 };
            let is_confirmed = seen.rounds >= trouble.confirmed_after();
            seen.remembered =
                if is_confirmed { WELL_AFTER } else { seen.remembered.saturating_sub(1) };
            seen.rounds > 0 || seen.remembered > 0
        });
    }

    /// Counts the rounds of a node's cuts anew, because a new process needs a moment to connect.
    pub(crate) fn note_restart(&mut self, node: NodeId) {
        for (trouble, seen) in &mut self.0 {
            if matches!(*trouble, Trouble::Cut(one, other) if one == node || other == node) {
                seen.rounds = 0;
            }
        }
    }

    /// The troubles that have lasted long enough, and still last.
    pub(crate) fn confirmed(&self) -> impl Iterator<Item = Trouble> {
        let lasting = self.0.iter().filter(|(it, seen)| seen.rounds >= it.confirmed_after());
        lasting.map(|(&trouble, _)| trouble)
    }

    /// The rank of a node by its confirmed troubles.
    pub(crate) fn rank_at_best(&self, node: NodeId) -> Rank {
        rank(self.confirmed(), node)
    }

    /// The rank of a node with the troubles that have just begun or ended.
    pub(crate) fn rank_at_worst(&self, node: NodeId) -> Rank {
        rank(self.0.keys().copied(), node)
    }
}

fn rank(troubles: impl Iterator<Item = Trouble>, node: NodeId) -> Rank {
    let mut rank = Rank::default();
    for trouble in troubles {
        match trouble {
            Trouble::Cut(one, other) => rank.cuts += usize::from(one == node || other == node),
            Trouble::Stalled(of) => rank.is_stalled |= of == node,
            Trouble::Slow(of) => rank.is_slow |= of == node,
            Trouble::Clock(of) => rank.has_wrong_clock |= of == node,
            Trouble::Untimely | Trouble::Stuck(..) => {}
        }
    }
    rank
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [u64; 3] = [1, 2, 3];

    /// The reports of three nodes, of which the first of each pair cannot reach the second.
    fn cut(pairs: &[(u64, u64)]) -> BTreeMap<NodeId, Report> {
        let report = |node: u64| {
            let others = NODES.into_iter().filter(|&other| other != node).map(NodeId);
            let (unreached, reached) = others.partition(|other| pairs.contains(&(node, other.0)));
            (NodeId(node), Report { reached, unreached, ..Report::default() })
        };
        NODES.map(report).into()
    }

    fn syncing(ms: [u64; 3]) -> BTreeMap<NodeId, Report> {
        let mut reports = cut(&[]);
        reports.values_mut().zip(ms).for_each(|(report, ms)| report.sync_ms = Some(ms));
        reports
    }

    /// Runs rounds, and returns who has given way to whom in any of them.
    fn run(
        troubles: &mut Troubles,
        rounds: u32,
        reports: &BTreeMap<NodeId, Report>,
    ) -> Vec<(u64, u64)> {
        let mut moves = BTreeSet::new();
        for _ in 0..rounds {
            troubles.record(&found_in(reports));
            let pairs = NODES.into_iter().flat_map(|from| NODES.map(|to| (from, to)));
            moves.extend(pairs.filter(|&(from, to)| {
                troubles.rank_at_worst(NodeId(to)) < troubles.rank_at_best(NodeId(from))
            }));
        }
        moves.into_iter().collect()
    }

    fn moves(reports: &BTreeMap<NodeId, Report>) -> Vec<(u64, u64)> {
        run(&mut Troubles::default(), CONFIRMED_AFTER, reports)
    }

    #[test]
    fn both_ends_of_a_cut_give_way_to_the_node_that_reaches_both() {
        assert_eq!(moves(&cut(&[(1, 2)])), [(1, 3), (2, 3)]);
        assert_eq!(moves(&cut(&[(3, 1)])), [(1, 2), (3, 2)]);
        let mut without_the_other_end = cut(&[(1, 2), (2, 1)]);
        without_the_other_end.remove(&NodeId(2));
        assert_eq!(moves(&without_the_other_end), [(1, 3), (2, 3)]);
    }

    #[test]
    fn a_node_that_takes_no_connections_gives_way_and_the_others_keep_their_shards() {
        let mut troubles = Troubles::default();
        assert_eq!(run(&mut troubles, CONFIRMED_AFTER - 1, &cut(&[(1, 3)])), []);
        assert_eq!(run(&mut troubles, 9, &cut(&[(1, 3), (2, 3)])), [(3, 1), (3, 2)]);
        assert_eq!(run(&mut troubles, 2, &cut(&[(1, 3)])), [], "it heals in two steps");
        assert_eq!(run(&mut troubles, WELL_AFTER - 1, &cut(&[])), []);
        assert_ne!(troubles.rank_at_worst(NodeId(3)), Rank::default());
        run(&mut troubles, 1, &cut(&[]));
        assert_eq!(troubles.rank_at_worst(NodeId(3)), Rank::default());
    }

    #[test]
    fn no_disk_is_slow_beside_the_last_time_of_a_stalled_one() {
        let mut reports = syncing([0, 90, 107]);
        reports.get_mut(&NodeId(1)).unwrap().is_stalled = true;
        assert_eq!(moves(&reports), [(1, 2), (1, 3)]);
    }

    #[test]
    fn two_quick_restarts_of_a_node_are_no_cut() {
        let mut troubles = Troubles::default();
        run(&mut troubles, CONFIRMED_AFTER - 1, &cut(&[(1, 3), (1, 2)]));
        troubles.note_restart(NodeId(3));
        run(&mut troubles, CONFIRMED_AFTER - 1, &cut(&[(1, 3), (1, 2)]));
        assert_eq!(Vec::from_iter(troubles.confirmed()), [Trouble::cut(NodeId(1), NodeId(2))]);
        run(&mut troubles, 1, &cut(&[(1, 3)]));
        assert_eq!(Vec::from_iter(troubles.confirmed()), [Trouble::cut(NodeId(1), NodeId(3))]);
    }

    #[test]
    fn a_node_that_is_down_is_no_trouble_of_the_others() {
        let mut reports = cut(&[(1, 3), (2, 3)]);
        reports.remove(&NodeId(3));
        assert_eq!(found_in(&reports), [].into());
    }

    #[test]
    fn a_stalled_node_that_does_not_answer_is_no_trouble_of_the_one_that_asks() {
        let mut reports = cut(&[(1, 3)]);
        reports.entry(NodeId(3)).and_modify(|report| report.is_stalled = true);
        assert_eq!(moves(&reports), [(3, 1), (3, 2)]);
    }

    #[test]
    fn a_disk_is_slow_only_beside_much_faster_ones() {
        assert_eq!(moves(&syncing([2, 300, 1])), [(2, 1), (2, 3)]);
        assert_eq!(moves(&syncing([300, 300, 1])), [(1, 3), (2, 3)]);
        assert_eq!(moves(&syncing([200, 900, 300])), []);
        assert_eq!(moves(&syncing([0, 90, 0])), []);
    }

    #[test]
    fn a_sync_that_a_pause_of_the_process_has_held_up_is_no_stall() {
        let mut stalled = cut(&[]);
        stalled.values_mut().take(1).for_each(|report| report.is_stalled = true);
        let mut troubles = Troubles::default();
        assert_eq!(run(&mut troubles, 1, &stalled), []);
        assert_eq!(run(&mut troubles, 1, &cut(&[])), []);
        assert_eq!(troubles.rank_at_worst(NodeId(1)), Rank::default());
        assert_eq!(run(&mut troubles, CONFIRMED_AFTER, &stalled), [(1, 2), (1, 3)]);
    }
}

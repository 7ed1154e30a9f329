//! Counts where requests were admitted, by the counters of the nodes. This proves that a benchmark has measured the
//! path that it names.

use anyhow::{Result, ensure};

use crate::skep::Skep;
use crate::table::line;

const LOCAL_ADMISSIONS: &str = "skep_limit_local_admissions_total";
const ADMITTED: &str = r#"skep_limit_decisions_total{outcome="admitted""#;
const WITHOUT_LIMIT: &str = r#"skep_limit_decisions_total{outcome="admitted",policy="none"}"#;
const PROPOSALS: &str = "skep_proposal_duration_seconds_count";

/// Counters of the nodes, or their increase.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeCounters {
    /// Counted on the node that gets the requests.
    local_admissions: u64,
    without_limit: u64,
    /// Counted on all nodes.
    by_owner: u64,
    pub(crate) proposals: u64,
}

impl NodeCounters {
    pub(crate) async fn read(skep: &Skep, asked: usize) -> Result<NodeCounters> {
        let pages = skep.metrics().await?;
        let all = |name| pages.iter().map(|page| counter(page, name)).sum::<u64>();
        let admitted: u64 = pages.iter().map(|page| counters(page, ADMITTED)).sum();
        Ok(NodeCounters {
            local_admissions: counter(&pages[asked], LOCAL_ADMISSIONS),
            without_limit: counter(&pages[asked], WITHOUT_LIMIT),
            // Saturating, because the pages were read at different moments.
            by_owner: admitted.saturating_sub(all(WITHOUT_LIMIT) + all(LOCAL_ADMISSIONS)),
            proposals: all(PROPOSALS),
        })
    }

    pub(crate) fn since(&self, before: &NodeCounters) -> NodeCounters {
        NodeCounters {
            local_admissions: self.local_admissions - before.local_admissions,
            without_limit: self.without_limit - before.without_limit,
            by_owner: self.by_owner.saturating_sub(before.by_owner),
            proposals: self.proposals - before.proposals,
        }
    }

    /// Prints where requests were admitted. Fails if fewer than `counted` were admitted from quota batches.
    pub(crate) fn report(&self, counted: u64) -> Result<()> {
        let NodeCounters { local_admissions, without_limit, by_owner, proposals } = self;
        line(&format!(
            "decided by the asked node: {local_admissions} out of slabs, {without_limit} without a \
             limit; by an owner: {by_owner}; {proposals} proposals meanwhile"
        ));
        ensure!(
            *local_admissions >= counted,
            "{counted} requests of tenants with limits were answered, {local_admissions} out of slabs"
        );
        Ok(())
    }
}

/// A counter is not on the page before its first increment.
pub(crate) fn counter(page: &str, name: &str) -> u64 {
    let line = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.map_or(0, value)
}

/// Sum of all counters whose names start with `prefix`.
pub(crate) fn counters(page: &str, prefix: &str) -> u64 {
    let rest = page.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once("} "));
    rest.map(|(_, text)| value(text)).sum()
}

fn value(text: &str) -> u64 {
    text.trim().parse::<f64>().map_or(0, |value| value as u64)
}

#[cfg(test)]
mod tests {
    use super::{ADMITTED, LOCAL_ADMISSIONS, PROPOSALS, WITHOUT_LIMIT, counter, counters};

    #[test]
    fn a_counter_is_read_by_its_whole_name() {
        let page = format!("# HELP x\n{PROPOSALS}_more 3\n{PROPOSALS} 7\n{LOCAL_ADMISSIONS} 2e3\n");
        assert_eq!(counter(&page, PROPOSALS), 7);
        assert_eq!(counter(&page, LOCAL_ADMISSIONS), 2000);
        assert_eq!(counter(&page, "skep_other"), 0);
    }

    #[test]
    fn counters_are_added_by_how_their_names_begin() {
        let rate = WITHOUT_LIMIT.replace("none", "rate");
        let page = format!("{WITHOUT_LIMIT} 3\n{rate} 4\n{LOCAL_ADMISSIONS} 9\n");
        assert_eq!(counters(&page, ADMITTED), 7);
    }
}

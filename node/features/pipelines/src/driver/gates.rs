//! Decides whether a step has rejected too many documents.

use api::pipelines::{RejectedDocument, StepType};
use jobs::runs::Step;

use super::{Driver, FAILED, shortened};
use crate::flow::Cause;

/// A site is down if a larger share of its pages fails by an outage.
const OUTAGE_PERCENT_MAX: u32 = 50;

impl Driver {
    /// The reason why a step stops its run.
    pub(super) fn gate(
        &self,
        at: usize,
        step: &Step,
        rejected: &[RejectedDocument],
    ) -> Option<String> {
        let options = &step.definition.options;
        let counts = step.counts;
        // Unchanged pages have passed in an earlier run. Without them, one quarantined page would be all pages.
        let skipped: u32 =
            self.graph.before(at).into_iter().map(|it| self.run.steps[it].counts.unchanged).sum();
        let mut total = counts.total + skipped;
        let has_pages = counts.done + counts.unchanged > 0;
        let prunes = self.run.steps.iter().any(|it| it.definition.options.prune == Some(true));
        let mut failed = Vec::from_iter(rejected.iter().filter(|it| it.status == FAILED));
        let mut tolerated = options.max_failed_percent;
        if tolerated.is_none() && step.definition.kind == StepType::Crawl && has_pages {
            // Most sites have dead links, which are no pages.
            total -= failed.iter().filter(|it| Cause::of(&it.reason) == Cause::Gone).count() as u32;
            failed.retain(|it| is_down(&it.reason));
            tolerated = Some(OUTAGE_PERCENT_MAX);
        } else if step.definition.kind == StepType::Extract && prunes {
            failed.retain(|it| Cause::of(&it.reason) != Cause::Gone);
        }
        let exceeds =
            |count: usize, percent: u32| count as u64 * 100 > u64::from(percent) * u64::from(total);
        if exceeds(failed.len(), tolerated.unwrap_or(0)) {
            return Some(shortened(&format!(
                "{} of {total} documents failed, the first with: {}",
                failed.len(),
                failed.first()?.reason
            )));
        }
        let percent = options
            .max_quarantined_percent
            .filter(|&percent| exceeds(counts.quarantined as usize, percent))?;
        Some(format!(
            "{} of {total} documents are quarantined, which is more than {percent} %",
            counts.quarantined
        ))
    }
}

/// A site that refuses the crawler is as good as down.
fn is_down(reason: &str) -> bool {
    match Cause::of(reason) {
        Cause::Outage => true,
        Cause::Unusable => reason.starts_with("status"),
        Cause::Gone => false,
    }
}

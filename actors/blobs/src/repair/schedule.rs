//! Schedules the repair passes of one replica. A pass looks for blobs that the replica lacks and fetches them from
//! other nodes. Its counts decide when the next pass runs, and whether the replica is complete.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between two passes. It is half of the interval of the checks, so that a slightly early check is not
/// skipped.
const PAUSE: Duration = Duration::from_millis(100);
/// Time between two passes within [`YOUNG`] of the last fetch, and after [`PASSES_MAX`] incomplete passes while blobs
/// are still undecided.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Time after the last fetched blob during which passes stay frequent. Until then, nodes with an older cluster map may
/// still store new blobs without this replica.
const YOUNG: Duration = Duration::from_secs(30);
/// Time between two passes if no blob was missing for long. Such a pass reads rows and the index, no blobs.
const SELDOM: Duration = Duration::from_secs(60);
/// While the group's leader waits for the replica, the pause is this many times as long as a last pass that fetched
/// nothing, so that such passes take 5 % of a core.
const PAUSE_FACTOR: u32 = 20;
/// Passes in a row after which a blob that no node has is given up.
const PASSES_MAX: u32 = 40;

/// The blobs that were missing at the start of a pass, counted by result.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RepairPass {
    pub(super) fetched: usize,
    /// Every other node that should have these blobs reports that it does not.
    pub(super) nowhere: usize,
    /// A node did not answer, or this node could not write the blobs.
    pub(super) undecided: usize,
}

/// Result of a pass for the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PassOutcome {
    /// The replica has all blobs, except for those that were given up before.
    Complete,
    /// The replica has all blobs that exist; the others are given up now.
    GivenUp,
    Incomplete,
    /// Incomplete after many passes.
    Stuck,
}

/// The state of the passes over one replica.
#[derive(Debug)]
pub(super) struct RepairSchedule {
    next: Instant,
    /// Earliest time of the next pass, even if the leader waits.
    rested: Instant,
    /// When a blob was last fetched, or else when the replica started.
    last_fetch: Instant,
    /// The log index that the replica had applied at the last pass.
    last_applied: u64,
    /// Number of incomplete passes in a row.
    incomplete_passes: u32,
    /// Number of the latest incomplete passes in a row in which every node answered.
    vain: u32,
    /// Number of blobs that were given up because no node had them. A list of their hashes could take much memory, so
    /// only the number is kept, although different blobs may be missing later.
    given_up: usize,
}

impl RepairSchedule {
    /// The first pass is due at once.
    pub(super) fn begin(now: Instant) -> Self {
        let (next, rested, last_fetch) = (now, now, now);
        Self {
            next,
            rested,
            last_fetch,
            last_applied: 0,
            incomplete_passes: 0,
            vain: 0,
            given_up: 0,
        }
    }

    /// When the next pass is due if the leader does not wait.
    pub(super) fn next(&self) -> Instant {
        self.next
    }

    /// Whether a pass is due: its time has come, or the group's leader waits until the replica is complete, and the
    /// replica has applied more entries since the last pass.
    pub(super) fn is_due(&self, now: Instant, applied: u64, is_awaited: bool) -> bool {
        let is_behind = self.incomplete_passes == 0 && applied > self.last_applied;
        now >= self.next || (is_awaited && is_behind && now >= self.rested)
    }

    /// Records a pass that began at the log index `applied`, and returns what it means for the replica.
    pub(super) fn record(
        &mut self,
        pass: RepairPass,
        applied: u64,
        took: Range<Instant>,
    ) -> PassOutcome {
        let now = took.end;
        self.last_applied = applied;
        if pass.fetched > 0 {
            // Its time went into the transfer. A new replica needs another pass for the entries after its snapshot.
            self.rested = now + PAUSE;
            self.last_fetch = now;
        } else {
            self.rested = now + (now.duration_since(took.start) * PAUSE_FACTOR).max(PAUSE);
        }
        if pass.undecided == 0 && pass.nowhere <= self.given_up {
            return self.content(pass, now, PassOutcome::Complete);
        }
        self.incomplete_passes += 1;
        self.vain = if pass.undecided == 0 { self.vain + 1 } else { 0 };
        if self.vain >= PASSES_MAX {
            return self.content(pass, now, PassOutcome::GivenUp);
        }
        let is_long = pass.undecided > 0 && self.incomplete_passes >= PASSES_MAX;
        self.next = now + if is_long { RETRY_INTERVAL } else { PAUSE };
        let is_reported = self.incomplete_passes.is_multiple_of(PASSES_MAX);
        if is_reported { PassOutcome::Stuck } else { PassOutcome::Incomplete }
    }

    /// Ends the search for missing blobs, and schedules the next routine pass.
    fn content(&mut self, pass: RepairPass, now: Instant, verdict: PassOutcome) -> PassOutcome {
        let is_young = now.duration_since(self.last_fetch) < YOUNG;
        self.next = now + if is_young { RETRY_INTERVAL } else { SELDOM };
        (self.incomplete_passes, self.vain, self.given_up) = (0, 0, pass.nowhere);
        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3_600);
    const APPLIED: u64 = 7;

    fn pass(fetched: usize, nowhere: usize, undecided: usize) -> RepairPass {
        RepairPass { fetched, nowhere, undecided }
    }

    /// Runs each pass of a day when it is due. Returns the number of passes for each outcome.
    fn day(schedule: &mut RepairSchedule, began: Instant, pass: RepairPass) -> [usize; 4] {
        let mut counts = [0; 4];
        let mut now = began;
        while now < began + DAY {
            assert!(schedule.is_due(now, APPLIED, false));
            counts[schedule.record(pass, APPLIED, now..now) as usize] += 1;
            assert!(!schedule.is_due(now, APPLIED + 1, true), "again at once");
            now = schedule.next;
        }
        counts
    }

    #[test]
    fn silence_and_a_full_disk_are_never_taken_for_all() {
        let now = Instant::now();
        for missing in [pass(0, 0, 1), pass(3, 5, 1)] {
            let mut schedule = RepairSchedule::begin(now);
            let [whole, given_up, lacking, stuck] = day(&mut schedule, now, missing);
            assert_eq!((whole, given_up), (0, 0));
            assert!(lacking > 10_000 && stuck > 100, "{lacking} {stuck}");
            let later = now + DAY;
            assert_eq!(
                schedule.record(pass(1, 0, 0), APPLIED, later..later),
                PassOutcome::Complete
            );
        }
    }

    #[test]
    fn a_blob_without_any_copy_is_given_up_once() {
        let now = Instant::now();
        let mut schedule = RepairSchedule::begin(now);
        let [whole, given_up, lacking, stuck] = day(&mut schedule, now, pass(0, 2, 0));
        assert_eq!((given_up, lacking, stuck), (1, PASSES_MAX as usize - 1, 0));
        assert!(whole > 1_000);
        let later = now + DAY;
        // One more missing blob starts a new search, and so does any missing blob after all were found.
        assert_eq!(schedule.record(pass(0, 3, 0), APPLIED, later..later), PassOutcome::Incomplete);
        assert_eq!(schedule.record(pass(2, 0, 0), APPLIED, later..later), PassOutcome::Complete);
        assert_eq!(schedule.record(pass(0, 1, 0), APPLIED, later..later), PassOutcome::Incomplete);
    }

    #[test]
    fn a_move_does_not_rest_for_the_time_that_its_blobs_took() {
        let began = Instant::now();
        let ended = began + Duration::from_secs(1);
        for (fetched, is_due) in [(500, true), (0, false)] {
            let mut schedule = RepairSchedule::begin(began);
            schedule.record(pass(fetched, 0, 0), APPLIED, began..ended);
            assert_eq!(schedule.is_due(ended + PAUSE, APPLIED + 1, true), is_due, "{fetched}");
        }
    }

    #[test]
    fn a_replica_that_has_all_is_looked_through_for_as_long_as_it_lives() {
        let now = Instant::now();
        let mut schedule = RepairSchedule::begin(now);
        let [whole, ..] = day(&mut schedule, now, pass(0, 0, 0));
        assert_eq!(whole as u64, 6 + (DAY - YOUNG).as_secs().div_ceil(60));
        // A pass is also due soon if the leader waits and more entries were applied.
        let later = schedule.rested;
        assert!(later < schedule.next);
        for (applied, is_awaited, is_due) in [(7, true, false), (8, false, false), (8, true, true)]
        {
            assert_eq!(schedule.is_due(later, applied, is_awaited), is_due, "{applied}");
        }
    }
}

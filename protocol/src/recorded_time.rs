//! The cluster's time as the meta group knows it, and the jumps ahead that operators have confirmed.

use serde::{Deserialize, Serialize};

use crate::Time;

const JUMPS_MAX: usize = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedTime {
    /// The time a few minutes ago, unless an operator has just confirmed the clocks. It can go back.
    pub last: Option<Time>,
    /// The time from which the cluster has gone on after a jump of the clocks.
    pub held_since: Option<Time>,
    /// From and to, oldest first. What is dated in between was written while the jump waited for its confirmation.
    jumps: Vec<(Time, Time)>,
}

impl RecordedTime {
    pub fn record(&mut self, now: Time, held_since: Option<Time>) {
        let confirmed = self.held_since.filter(|&from| self.last.is_none() && from < now);
        self.jumps.extend(confirmed.map(|from| (from, now)));
        self.jumps.drain(..self.jumps.len().saturating_sub(JUMPS_MAX));
        self.held_since = held_since.map(|since| self.held_since.unwrap_or(since));
        self.last = Some(now);
    }

    /// The latest date of anything that was really written until `limit`. Retention deletes up to this date.
    #[must_use]
    pub fn written_until(&self, limit: Time) -> Time {
        let limit = self.held_since.map_or(limit, |since| since.min(limit));
        let before = |limit, &(from, to): &(Time, Time)| {
            if (from..to).contains(&limit) { from } else { limit }
        };
        self.jumps.iter().rev().fold(limit, before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held_since_100() -> RecordedTime {
        let mut time = RecordedTime::default();
        time.record(Time(101), Some(Time(100)));
        time.record(Time(110), Some(Time(105)));
        time
    }

    #[test]
    fn the_age_of_a_write_during_a_jump_counts_from_the_confirmation() {
        let mut time = held_since_100();
        time.last = None;
        assert_eq!(time.written_until(Time(800)), Time(100));
        time.record(Time(900), None);
        let limits = [99, 110, 899, 900].map(|limit| time.written_until(Time(limit)).0);
        assert_eq!(limits, [99, 100, 100, 900]);
    }

    #[test]
    fn corrected_clocks_leave_no_trace() {
        let mut time = held_since_100();
        time.record(Time(120), None);
        assert_eq!(time, RecordedTime { last: Some(Time(120)), ..RecordedTime::default() });
    }
}

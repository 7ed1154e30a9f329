//! The latest changes of jobs, so that the owner need not read all jobs to find them.

use std::collections::VecDeque;

use protocol::{JobId, TenantId};

/// Number of changes that are kept. The owner reads them many times a second. If it is further behind, it
/// reads all open jobs once.
const CHANGES_MAX: usize = 4096;

/// Changed jobs, newest last. Changes are numbered from 1.
#[derive(Debug, Clone, Default)]
pub(crate) struct Changes {
    newest: u64,
    names: VecDeque<(TenantId, JobId)>,
}

impl Changes {
    pub(super) fn newest(&self) -> u64 {
        self.newest
    }

    pub(super) fn record(&mut self, name: (TenantId, JobId)) {
        if self.names.len() == CHANGES_MAX {
            self.names.pop_front();
        }
        self.names.push_back(name);
        self.newest += 1;
    }

    /// Drops all changes, after which the owner must read all open jobs.
    pub(super) fn forget(&mut self) {
        self.names.clear();
        self.newest += 1;
    }

    pub(super) fn since(
        &self,
        change: u64,
    ) -> Option<impl Iterator<Item = (TenantId, JobId)> + '_> {
        let missed = usize::try_from(self.newest.checked_sub(change)?).ok()?;
        let known = self.names.len().checked_sub(missed)?;
        Some(self.names.range(known..).copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_changes_are_returned_and_dropped_ones_are_reported_as_missing() {
        let mut changes = Changes::default();
        let jobs = |changes: &Changes, since| {
            changes.since(since).map(|names| names.map(|(_, job)| job.0).collect::<Vec<_>>())
        };
        assert_eq!(jobs(&changes, 0), Some(Vec::new()));
        for job in 1..=3 {
            changes.record((TenantId(1), JobId(job)));
        }
        assert_eq!(jobs(&changes, 1), Some(vec![2, 3]));
        assert_eq!(jobs(&changes, changes.newest()), Some(Vec::new()));
        assert_eq!(jobs(&changes, 9), None, "of another history");
        let seen = changes.newest();
        changes.forget();
        assert_eq!(jobs(&changes, seen), None);
        let seen = changes.newest();
        for job in 0..=CHANGES_MAX as u128 {
            changes.record((TenantId(1), JobId(job)));
        }
        assert_eq!(jobs(&changes, seen), None);
        assert_eq!(jobs(&changes, seen + 1).map(|names| names.len()), Some(CHANGES_MAX));
    }
}

//! The recent events of one address, in a short stored form. Invariant: the marks are in the order of their times.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::sources::event::Stage;

/// The lengths of the two windows.
pub(super) const SHORT_S: u64 = 300;
pub(super) const LONG_S: u64 = 3_600;

/// The kind of a mark. Its number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Password,
    Pam,
    Connection,
    User,
    Port,
    Path,
}

impl Sign {
    pub(super) const FAILURES: [Self; 3] = [Self::Password, Self::Pam, Self::Connection];
    const ALL: [Self; 6] =
        [Self::Password, Self::Pam, Self::Connection, Self::User, Self::Port, Self::Path];

    pub(super) fn of(stage: Stage) -> Self {
        match stage {
            Stage::Password => Self::Password,
            Stage::Pam => Self::Pam,
            Stage::Connection => Self::Connection,
        }
    }

    pub(super) fn is_of_login(self) -> bool {
        !matches!(self, Self::Port | Self::Path)
    }
}

/// One thing that an address has done.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub(super) sign: Sign,
    pub(super) at_s: u64,
    /// A port, or the hash of a user or a path.
    pub(super) key: u16,
    pub(super) times: u32,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "StoredSuspect", into = "StoredSuspect")]
pub(super) struct Suspect {
    pub(super) marks: Vec<Mark>,
}

impl Suspect {
    /// Keeps `most` failures. One that is dropped within a burst adds its count to the next.
    pub(super) fn add_failure(&mut self, mark: Mark, most: u64) {
        let dropped =
            self.add(mark, most).filter(|dropped| dropped.at_s.abs_diff(mark.at_s) <= SHORT_S);
        if let Some(dropped) = dropped
            && let Some(next) = self.marks.iter_mut().find(|next| next.sign == mark.sign)
        {
            next.times = next.times.saturating_add(dropped.times);
        }
    }

    /// Keeps `most` different keys.
    pub(super) fn add_distinct(&mut self, mark: Mark, most: u64) {
        self.marks.retain(|known| known.sign != mark.sign || known.key != mark.key);
        self.add(mark, most);
    }

    /// The end of the latest window that includes `at_s`. It is after that time if lines arrive out of order.
    pub(super) fn window_end_s(&self, sign: Sign, at_s: u64, within_s: u64) -> u64 {
        let last =
            self.marks.iter().rfind(|mark| mark.sign == sign && mark.at_s <= at_s + within_s);
        last.map_or(at_s, |last| last.at_s.max(at_s))
    }

    pub(super) fn count(&self, sign: Sign, end_s: u64, within_s: u64) -> u64 {
        let window = end_s.saturating_sub(within_s)..=end_s;
        self.marks
            .iter()
            .filter(|mark| mark.sign == sign && window.contains(&mark.at_s))
            .map(|mark| u64::from(mark.times))
            .sum()
    }

    /// Saves room: failures count from the time of an earlier one nearby, so they leave their windows a little sooner.
    pub(super) fn condense(&mut self) {
        for mark in std::mem::take(&mut self.marks) {
            let near = self
                .marks
                .iter_mut()
                .rfind(|known| known.sign == mark.sign && known.at_s + SHORT_S / 2 >= mark.at_s);
            match near.filter(|_| Sign::FAILURES.contains(&mark.sign)) {
                Some(near) => near.times = near.times.saturating_add(mark.times),
                None => self.marks.push(mark),
            }
        }
    }

    pub(super) fn last_s(&self) -> u64 {
        self.marks.last().map_or(0, |last| last.at_s)
    }

    /// An upper bound of its JSON, with the address as its key.
    pub(super) fn bytes(&self, address: IpAddr) -> usize {
        if self.marks.is_empty() {
            return 0;
        }
        let digits = |number: u64| number.max(1).ilog10() as usize + 1;
        let of_mark = |mark: &Mark| {
            7 + digits(self.last_s() - mark.at_s)
                + digits(mark.key.into())
                + digits(mark.times.into())
        };
        self.marks.iter().map(of_mark).sum::<usize>() + if address.is_ipv4() { 34 } else { 58 }
    }

    /// Returns the mark that has made room. Later marks and those of other signs stay, because they may come from
    /// another log.
    fn add(&mut self, mark: Mark, most: u64) -> Option<Mark> {
        self.marks.retain(|known| known.sign != mark.sign || known.at_s + LONG_S >= mark.at_s);
        self.marks.insert(self.marks.partition_point(|known| known.at_s <= mark.at_s), mark);
        let alike = || (0..self.marks.len()).rev().filter(|&at| self.marks[at].sign == mark.sign);
        if alike().count() as u64 <= most {
            return None;
        }
        let farthest = alike().max_by_key(|&at| self.marks[at].at_s.abs_diff(mark.at_s))?;
        Some(self.marks.remove(farthest))
    }
}

/// The time of the last mark, and of each mark its sign, its age at that time, its key and its count.
type StoredSuspect = (u64, Vec<(usize, u64, u16, u32)>);

impl From<Suspect> for StoredSuspect {
    fn from(suspect: Suspect) -> Self {
        let last_s = suspect.last_s();
        let stored = |mark: Mark| (mark.sign as usize, last_s - mark.at_s, mark.key, mark.times);
        (last_s, suspect.marks.into_iter().map(stored).collect())
    }
}

impl From<StoredSuspect> for Suspect {
    fn from((last_s, marks): StoredSuspect) -> Self {
        let marks = marks.into_iter().filter_map(|(sign, age_s, key, times)| {
            Some(Mark { sign: *Sign::ALL.get(sign)?, at_s: last_s.checked_sub(age_s)?, key, times })
        });
        Self { marks: marks.collect() }
    }
}

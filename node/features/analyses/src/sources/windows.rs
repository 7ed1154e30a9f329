//! The short memory of a source: its suspects, and the latest values of its numbers.

use std::collections::BTreeMap;

use protocol::Time;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey};
use serde::{Deserialize, Serialize};

use super::Source;
use super::suspects::Suspects;

/// Values of a number with which the chart of an incident begins.
const VALUES_MAX: usize = 20;
const HOUR_MS: u64 = 3_600_000;
/// The record has addresses, so it does not outlast an unused source for long.
const KEPT_HOURS: u64 = 7 * 24;

/// A record beside the [`Source`], whose baselines may fill their own.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Windows {
    name: RecordKey,
    /// Hours from 1970 to the last use. A finer time would rewrite the record for each harmless event.
    used_hour: u64,
    pub(super) suspects: Suspects,
    values: BTreeMap<String, Vec<(Time, f64)>>,
}

impl Collection for Windows {
    const NAME: &'static str = "source_windows";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 2 * Source::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(Time((self.used_hour + KEPT_HOURS) * HOUR_MS)))
    }
}

impl Windows {
    pub(crate) fn new(name: RecordKey) -> Self {
        Self { name, ..Self::default() }
    }

    /// Notes the arrival of data of the time `at`, and once an hour drops the suspects that are too old for it.
    pub(crate) fn touch(&mut self, at: Time, now: Time) {
        if now.0 / HOUR_MS > self.used_hour {
            self.used_hour = now.0 / HOUR_MS;
            self.suspects.expire(at);
        }
    }

    pub(crate) fn values(&self, name: &str) -> &[(Time, f64)] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn add_value(&mut self, name: String, at: Time, value: f64) {
        let values = self.values.entry(name).or_default();
        if values.len() == VALUES_MAX {
            values.remove(0);
        }
        values.push((at, value));
    }
}

//! Decides when a series is calm again after a finding, so that one cause is one incident.

use protocol::Time;
use serde::{Deserialize, Serialize};

use super::HOUR_MS;
use crate::sources::FINDING;

/// Calm samples that end a disturbance, if they span [`CALM_MS_MIN`].
const CALM_SAMPLES: u16 = 36;
const CALM_MS_MIN: u64 = 10 * 60_000;
/// Calm time that ends any disturbance, if it has [`CALM_SAMPLES_MIN`]. It outlasts a night and is less than a day.
const CALM_MS_MAX: u64 = 20 * HOUR_MS;
const CALM_SAMPLES_MIN: u16 = 3;
/// Calm samples that end a disturbance while the times of the data stand still.
const CALM_SAMPLES_MAX: u16 = 10_000;
/// Long trouble tends to return, so the calm must also last this many times as long as the trouble.
const CALM_FACTOR: u64 = 2;
/// A weight from here on prolongs a disturbance. The gap to a finding prevents flapping at the edge of a band.
const UNSETTLED: f64 = 0.35;
/// The level is still moving away when its distance has grown by this factor.
const ADVANCE: f32 = 1.1;

/// The state of a series after one value.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub(super) at: Time,
    pub(super) weight: f64,
    pub(super) level: f64,
    /// The level moves with a daily or weekly rhythm.
    pub(super) is_periodic: bool,
    pub(super) deviation: f64,
    pub(super) mean: f64,
    /// A drift or a stuck value goes on.
    pub(super) persists: bool,
}

/// The time from a finding until the series is calm.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Disturbance {
    began: Time,
    unsettled: Time,
    calm_samples: u16,
    /// The mean at the beginning.
    origin: f32,
    /// The distance of the level from `origin` at its last advance.
    distance: f32,
}

impl Disturbance {
    pub(super) fn begun_by(reading: Reading) -> Option<Self> {
        (reading.weight >= FINDING).then_some(Self {
            began: reading.at,
            unsettled: reading.at,
            calm_samples: 0,
            origin: reading.mean as f32,
            distance: (reading.level - reading.mean).abs().max(reading.deviation) as f32,
        })
    }

    /// Returns `None` if the series is calm after the reading.
    pub(super) fn after(mut self, reading: Reading) -> Option<Self> {
        let distance = (reading.level as f32 - self.origin).abs();
        let advances = !reading.is_periodic && distance > ADVANCE * self.distance;
        if advances {
            self.distance = distance;
        }
        // Over many samples, plain noise also comes near the edge.
        let threshold = if self.calm_samples < CALM_SAMPLES { UNSETTLED } else { FINDING };
        if advances || reading.weight >= threshold {
            return Some(Self { unsettled: reading.at, calm_samples: 0, ..self });
        }
        self.calm_samples = self.calm_samples.saturating_add(1);
        (reading.persists || !self.is_over(reading.at)).then_some(self)
    }

    fn is_over(&self, now: Time) -> bool {
        let calm_ms = now.ms_since(self.unsettled);
        let needed_ms = self.unsettled.ms_since(self.began).saturating_mul(CALM_FACTOR);
        let needed_samples = if calm_ms >= CALM_MS_MAX {
            CALM_SAMPLES_MIN
        } else if calm_ms >= needed_ms.max(CALM_MS_MIN) {
            CALM_SAMPLES
        } else {
            CALM_SAMPLES_MAX
        };
        self.calm_samples >= needed_samples
    }
}

//! The usual value of each hour of the week, in two bytes an hour.

use serde::{Deserialize, Serialize};

pub(super) const HOURS: u64 = 7 * 24;
/// Steps from the lowest value to the highest.
const STEPS: f64 = 65_000.0;

/// One value for each hour of the week. Hours are counted from 1970.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Profile {
    low: f64,
    step: f64,
    /// 0 for an unknown hour, else 1 more than the steps above `low`. The codec would take three bytes for a `u16`.
    codes: Vec<[u8; 2]>,
}

impl Profile {
    pub(super) fn get(&self, hour: u64) -> Option<f64> {
        let steps = u16::from_le_bytes(*self.codes.get((hour % HOURS) as usize)?).checked_sub(1)?;
        Some(self.low + f64::from(steps) * self.step)
    }

    pub(super) fn set(&mut self, hour: u64, value: f64) {
        let index = (hour % HOURS) as usize;
        let fits = (self.low..self.low + STEPS * self.step).contains(&value);
        // Once a week the scale also shrinks, so that an outlier costs precision only for a while.
        if !fits || index == 0 {
            self.rescale(value);
        }
        self.codes[index] = self.code(value);
    }

    /// The variance between the days of the week at the same hour.
    pub(super) fn variance_between_days(&self) -> f64 {
        let mut squares = 0.0;
        let mut count = 0;
        for hour in 0..24 {
            let days: Vec<_> = (0..7).filter_map(|day| self.get(day * 24 + hour)).collect();
            let mean = days.iter().sum::<f64>() / days.len().max(1) as f64;
            squares += days.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
            count += days.len();
        }
        squares / count.max(1) as f64
    }

    fn rescale(&mut self, new: f64) {
        let values: Vec<_> = (0..HOURS).map(|hour| self.get(hour)).collect();
        let known = values.iter().flatten().copied();
        self.low = known.clone().fold(new, f64::min);
        self.step = ((known.fold(new, f64::max) - self.low) / STEPS).max(1e-12);
        self.codes =
            values.iter().map(|value| value.map_or([0; 2], |value| self.code(value))).collect();
    }

    fn code(&self, value: f64) -> [u8; 2] {
        (((value - self.low) / self.step).round().min(STEPS) as u16 + 1).to_le_bytes()
    }
}

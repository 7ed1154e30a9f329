//! The standard profile of NAB: the first alert in a window earns up to 1, and a missed window costs 1.

use super::Series;

/// The cost of an alert outside of all windows. It is less shortly after a window.
const FALSE_ALERT: f64 = 0.11;

/// The series that are scored.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Tuning,
    Other,
    All,
}

impl Part {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Tuning => "tuning half",
            Self::Other => "other half",
            Self::All => "all",
        }
    }

    fn has(self, index: usize) -> bool {
        match self {
            Self::Tuning => index.is_multiple_of(2),
            Self::Other => !index.is_multiple_of(2),
            Self::All => true,
        }
    }
}

/// The sums over some series.
#[derive(Default)]
pub(super) struct Tally {
    earned: f64,
    pub(super) windows: usize,
    pub(super) hit: usize,
    pub(super) false_alerts: usize,
}

impl Tally {
    /// `alerts` returns the points with an alert, ascending, for the index of a series.
    pub(super) fn of(all: &[Series], part: Part, alerts: impl Fn(usize) -> Vec<usize>) -> Self {
        let mut tally = Self::default();
        for (index, series) in all.iter().enumerate().filter(|&(index, _)| part.has(index)) {
            tally.add(series, alerts(index));
        }
        tally
    }

    pub(super) fn score(&self) -> f64 {
        50.0 * (self.earned + self.hit as f64) / self.windows.max(1) as f64
    }

    fn add(&mut self, Series { points, windows, .. }: &Series, mut alerts: Vec<usize>) {
        let learning_points = (points.len() * 15 / 100).min(750);
        alerts.retain(|&alert| alert >= learning_points);
        self.windows += windows.len();
        for window in windows {
            let Some(first) = alerts.iter().find(|&alert| window.contains(alert)) else { continue };
            let left =
                (window.end() - first + 1) as f64 / (window.end() - window.start() + 1) as f64;
            self.earned += curve(-left) / curve(-1.0);
            self.hit += 1;
        }
        alerts.retain(|alert| !windows.iter().any(|window| window.contains(alert)));
        self.false_alerts += alerts.len();
        for alert in alerts {
            let before = windows.iter().rfind(|window| *window.end() < alert);
            let position = before.map(|window| {
                (alert - window.end()) as f64 / (window.end() - window.start()) as f64
            });
            self.earned += FALSE_ALERT * position.map_or(-1.0, curve);
        }
    }
}

/// The position is in widths of a window, from its end.
fn curve(position: f64) -> f64 {
    if position > 3.0 { -1.0 } else { 2.0 / (1.0 + (5.0 * position).exp()) - 1.0 }
}

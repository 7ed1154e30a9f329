//! The methods that skep is compared with. Their findings form incidents too, which end after a calm period.

use std::fmt;
use std::process::Command;

use anyhow::{Result, ensure};

use super::score::{Part, Tally};
use super::{Series, Timed};

/// The choices of calm period. At a point in five minutes, that of skep is 36 to 240 points.
const CALM_POINTS: [usize; 5] = [12, 36, 72, 144, 240];

/// Turns the scores of a method into alerts.
#[derive(Clone, Copy, Default)]
pub(super) struct Rule {
    median_points: usize,
    threshold: f64,
    calm_points: usize,
}

impl Rule {
    /// The rule with the best score on the tuning half.
    pub(super) fn tuned(all: &[Series], scores: &[Vec<f64>]) -> Self {
        let mut best = f64::MIN;
        let mut chosen = Self::default();
        for median_points in [1, 3, 5, 9] {
            let smoothed: Vec<_> =
                scores.iter().map(|scores| medians(scores, median_points)).collect();
            for threshold in (0..120).map(|step| 1.03_f64.powi(step)) {
                for calm_points in CALM_POINTS {
                    let rule = Self { median_points, threshold, calm_points };
                    let tally =
                        Tally::of(all, Part::Tuning, |index| rule.openings(&smoothed[index]));
                    if tally.score() > best {
                        best = tally.score();
                        chosen = rule;
                    }
                }
            }
        }
        chosen
    }

    pub(super) fn alerts(self, scores: &[f64]) -> Vec<usize> {
        self.openings(&medians(scores, self.median_points))
    }

    fn openings(self, smoothed: &[f64]) -> Vec<usize> {
        let mut openings = Vec::new();
        let mut calm_from = 0;
        for point in (0..smoothed.len()).filter(|&point| smoothed[point] >= self.threshold) {
            if point >= calm_from {
                openings.push(point);
            }
            calm_from = point + 1 + self.calm_points;
        }
        openings
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { median_points, threshold, calm_points } = self;
        write!(
            f,
            "median of {median_points}, threshold {threshold:.2}, calm after {calm_points} points"
        )
    }
}

/// The distance of each value from the mean of all earlier ones, in standard deviations.
pub(super) fn z_scores(series: &Series) -> Vec<f64> {
    let mut mean = 0.0;
    let mut variance = 0.0_f64;
    let mut scores = Vec::new();
    for (_, value) in &series.points {
        let offset: f64 = value - mean;
        scores.push(offset.abs() / variance.sqrt().max(1e-9));
        let share = 1.0 / scores.len() as f64;
        mean += share * offset;
        variance = (1.0 - share) * (variance + share * offset * offset);
    }
    scores
}

pub(super) fn forest(all: &[Series], python: &str) -> Result<Timed<Vec<f64>>> {
    let mut scored = Timed { results: Vec::new(), cpu_s: 0.0 };
    for series in all {
        let run = Command::new(python)
            .args(["-c", include_str!("forest.py")])
            .arg(&series.file)
            .output()?;
        ensure!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
        let (scores, seconds): (_, f64) = serde_json::from_slice(&run.stdout)?;
        scored.results.push(scores);
        scored.cpu_s += seconds;
    }
    Ok(scored)
}

fn medians(scores: &[f64], width: usize) -> Vec<f64> {
    let median = |end: usize| {
        let mut last = scores[end.saturating_sub(width)..end].to_vec();
        last.sort_by(f64::total_cmp);
        last[last.len() / 2]
    };
    (1..=scores.len()).map(median).collect()
}

//! Precision and recall of analyses on the Numenta Anomaly Benchmark. Every second series, by name, is for tuning: it
//! chose the constants of skep, and chooses threshold and smoothing of the other methods here. The rest is reported.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use analyses::sources::{FINDING, Kind, Observation, Source};
use anyhow::{Context, Result, anyhow, ensure};
use protocol::Time;
use protocol::records::RecordKey;

use crate::cpu::used_ms;
use crate::table::{Table, line, preamble};

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// A copy of github.com/numenta/NAB, with `data` and `labels`
    nab: PathBuf,
    /// A Python with the package rcf3
    #[arg(long, default_value = "python3")]
    python: String,
}

/// A time series of the benchmark, with the periods that are labelled as anomalies.
struct Series {
    file: PathBuf,
    points: Vec<(Time, f64)>,
    windows: Vec<RangeInclusive<Time>>,
}

/// The scores of each series, and the CPU seconds for all.
type Scored = (Vec<Vec<f64>>, f64);

/// The half of the series on which quality is measured.
#[derive(Clone, Copy)]
enum Half {
    Tuning,
    Reported,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    preamble("anomalies: labelled windows of NAB, on the series that were not used for tuning");
    let all = read(&plan.nab)?;
    let points: usize = all.iter().map(|series| series.points.len()).sum();
    let mut table = Table::new(&[
        "method",
        "threshold",
        "precision",
        "recall",
        "F1",
        "F1 in tuning",
        "CPU µs a point",
    ]);
    let mut row = |name: &str, (scores, seconds): Scored, fixed: Option<f64>| {
        let (scores, threshold) = match fixed {
            Some(threshold) => (scores, threshold),
            None => tune(&all, &scores),
        };
        let [precision, recall, f1] = quality(&all, &scores, threshold, Half::Reported);
        let [.., tuned] = quality(&all, &scores, threshold, Half::Tuning);
        let figures = [threshold, precision, recall, f1, tuned, seconds * 1e6 / points as f64];
        table.row(
            [name.to_owned()]
                .into_iter()
                .chain(figures.map(|figure| format!("{figure:.2}")))
                .collect(),
        );
    };
    row("skep", timed(&all, |series| analyses(series, Ok))?, Some(FINDING));
    let stored = |source| Ok(serde_json::from_slice(&serde_json::to_vec(&source)?)?);
    row(
        "skep, encoding the record each time",
        timed(&all, |series| analyses(series, stored))?,
        Some(FINDING),
    );
    row("z-score", timed(&all, z_scores)?, Some(3.0));
    row("z-score, tuned", timed(&all, z_scores)?, None);
    row("random cut forest, tuned", forest(&all, &plan.python)?, None);
    table.print();
    let windows: usize = all.iter().skip(1).step_by(2).map(|series| series.windows.len()).sum();
    line(&format!(
        "{} series and {points} points in all; {windows} windows in the reported half",
        all.len()
    ));
    Ok(())
}

fn read(nab: &Path) -> Result<Vec<Series>> {
    let time = |text: &str| {
        web::query::time(&format!("{text}Z")).map_err(|error| anyhow!("{text} {error}"))
    };
    let labels = std::fs::read(nab.join("labels/combined_windows.json")).context("the labels")?;
    let mut all = Vec::new();
    for (name, windows) in serde_json::from_slice::<BTreeMap<String, Vec<[String; 2]>>>(&labels)? {
        let file = nab.join("data").join(name);
        let rows = std::fs::read_to_string(&file)?;
        let rows = rows.lines().skip(1).filter_map(|row| row.split_once(','));
        let points =
            rows.map(|(at, value)| Ok((time(at)?, value.parse()?))).collect::<Result<_>>()?;
        let windows =
            windows.iter().map(|[from, to]| Ok(time(from)?..=time(to)?)).collect::<Result<_>>()?;
        all.push(Series { file, points, windows });
    }
    Ok(all)
}

fn timed(all: &[Series], score: impl Fn(&Series) -> Result<Vec<f64>>) -> Result<Scored> {
    let before = used_ms(&[std::process::id()])?;
    let scores = all.iter().map(score).collect::<Result<_>>()?;
    Ok((scores, (used_ms(&[std::process::id()])? - before) / 1e3))
}

/// `carry` takes the source from one point to the next.
fn analyses(series: &Series, carry: fn(Source) -> Result<Source>) -> Result<Vec<f64>> {
    let (mut source, mut scores) = (Source::new(RecordKey::constant("nab")), Vec::new());
    for &(at, value) in &series.points {
        let observation =
            Observation::read(Kind::Anomaly, [("value".to_owned(), value.into())], at);
        scores
            .push(source.observe(&observation.map_err(|mistakes| anyhow!("{mistakes:?}"))?)?.score);
        source = carry(source)?;
    }
    Ok(scores)
}

/// The distance of each value from the mean of all earlier ones, in standard deviations.
fn z_scores(series: &Series) -> Result<Vec<f64>> {
    let (mut mean, mut variance, mut scores) = (0.0, 0.0_f64, Vec::new());
    for (_, value) in &series.points {
        let offset: f64 = value - mean;
        scores.push(offset.abs() / variance.sqrt().max(1e-9));
        let share = 1.0 / scores.len() as f64;
        mean += share * offset;
        variance = (1.0 - share) * (variance + share * offset * offset);
    }
    Ok(scores)
}

fn forest(all: &[Series], python: &str) -> Result<Scored> {
    let mut scored = Scored::default();
    for series in all {
        let run = Command::new(python)
            .args(["-c", include_str!("anomalies/forest.py")])
            .arg(&series.file)
            .output()?;
        ensure!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
        let (scores, seconds): (_, f64) = serde_json::from_slice(&run.stdout)?;
        scored.0.push(scores);
        scored.1 += seconds;
    }
    Ok(scored)
}

/// The smoothed scores and the threshold with the best F1 on the tuning half.
fn tune(all: &[Series], scores: &[Vec<f64>]) -> (Vec<Vec<f64>>, f64) {
    let (mut best, mut chosen) = (-1.0, Default::default());
    for width in [1, 3, 5, 9] {
        let smoothed: Vec<_> = scores.iter().map(|scores| medians(scores, width)).collect();
        for threshold in (0..120).map(|step| 1.03_f64.powi(step)) {
            let [.., f1] = quality(all, &smoothed, threshold, Half::Tuning);
            if f1 > best {
                (best, chosen) = (f1, (smoothed.clone(), threshold));
            }
        }
    }
    chosen
}

fn medians(scores: &[f64], width: usize) -> Vec<f64> {
    let median = |end: usize| {
        let mut last = scores[end.saturating_sub(width)..end].to_vec();
        last.sort_by(f64::total_cmp);
        last[last.len() / 2]
    };
    (1..=scores.len()).map(median).collect()
}

/// Precision, recall and F1. An alert is a score at the threshold, followed by silence for 5 % of the series. A window
/// counts once. The first 15 % of a series, at most 750 points, are for learning.
fn quality(all: &[Series], scores: &[Vec<f64>], threshold: f64, half: Half) -> [f64; 3] {
    let (mut found, mut wrong, mut labelled) = (0, 0, 0);
    for (Series { points, windows, .. }, scores) in
        all.iter().zip(scores).skip(half as usize).step_by(2)
    {
        let (mut next, mut alerts) = ((points.len() * 15 / 100).min(750), Vec::new());
        while let Some(alert) = (next..points.len()).find(|&point| scores[point] >= threshold) {
            alerts.push(points[alert].0);
            next = alert + points.len() / 20 + 1;
        }
        found +=
            windows.iter().filter(|window| alerts.iter().any(|at| window.contains(at))).count();
        wrong +=
            alerts.iter().filter(|at| !windows.iter().any(|window| window.contains(at))).count();
        labelled += windows.len();
    }
    [(found, found + wrong), (found, labelled), (2 * found, found + wrong + labelled)]
        .map(|(part, whole)| part as f64 / whole.max(1) as f64)
}

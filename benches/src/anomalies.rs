//! The standard score of analyses on the Numenta Anomaly Benchmark. Every second series, by name, is for tuning: it
//! chose the constants of skep, and chooses threshold, smoothing and calm period of the other methods here.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use analyses::Replay;
use analyses::sources::{FINDING, Kind, Observation};
use anyhow::{Context, Result, anyhow};
use protocol::Time;

use crate::cpu::used_ms;
use crate::table::{Table, line, preamble};

mod peers;
mod score;

use peers::Rule;
use score::{Part, Tally};

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// A copy of github.com/numenta/NAB, with `data` and `labels`
    nab: PathBuf,
    /// A Python with the package rcf3
    #[arg(long, default_value = "python3")]
    python: String,
}

/// A time series of the benchmark, with the ranges of points that are labelled as anomalies.
struct Series {
    file: PathBuf,
    points: Vec<(Time, f64)>,
    windows: Vec<RangeInclusive<usize>>,
}

/// The result of a method for each series, and its CPU time for all.
struct Timed<T> {
    results: Vec<T>,
    cpu_s: f64,
}

/// The points of a series at which skep alerts.
#[derive(Default)]
struct Alerts {
    incidents: Vec<usize>,
    findings: Vec<usize>,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    preamble("anomalies: the standard score of NAB, 0 without alerts and 100 at best");
    let all = read(&plan.nab)?;
    let points: usize = all.iter().map(|series| series.points.len()).sum();
    let mut table =
        Table::new(&["method", "series", "score", "windows hit", "false alerts", "CPU µs a point"]);
    let mut rows = |method: &str, alerts: Vec<Vec<usize>>, cpu_s: f64| {
        for part in [Part::Tuning, Part::Other, Part::All] {
            let tally = Tally::of(&all, part, |index| alerts[index].clone());
            table.row(vec![
                method.to_owned(),
                part.name().to_owned(),
                format!("{:.1}", tally.score()),
                format!("{} of {}", tally.hit, tally.windows),
                tally.false_alerts.to_string(),
                format!("{:.2}", cpu_s * 1e6 / points as f64),
            ]);
        }
    };
    let skep = timed(&all, replay)?;
    let (incidents, findings) =
        skep.results.into_iter().map(|alerts| (alerts.incidents, alerts.findings)).unzip();
    rows("skep, incidents", incidents, skep.cpu_s);
    rows("skep, every finding", findings, skep.cpu_s);
    let z_scores = timed(&all, |series| Ok(peers::z_scores(series)))?;
    let forest = peers::forest(&all, &plan.python)?;
    for (method, scored) in [("z-score", z_scores), ("random cut forest", forest)] {
        let rule = Rule::tuned(&all, &scored.results);
        line(&format!("{method}: {rule}"));
        rows(
            method,
            scored.results.iter().map(|scores| rule.alerts(scores)).collect(),
            scored.cpu_s,
        );
    }
    table.print();
    line(&format!("{} series and {points} points in all", all.len()));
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
        let points: Vec<(Time, f64)> =
            rows.map(|(at, value)| Ok((time(at)?, value.parse()?))).collect::<Result<_>>()?;
        let index = |text: &str| {
            let wanted = time(text)?;
            points.iter().position(|&(at, _)| at == wanted).context("a label is between two points")
        };
        let windows = windows
            .iter()
            .map(|[from, to]| Ok(index(from)?..=index(to)?))
            .collect::<Result<_>>()?;
        all.push(Series { file, points, windows });
    }
    Ok(all)
}

fn timed<T>(all: &[Series], method: impl Fn(&Series) -> Result<T>) -> Result<Timed<T>> {
    let before = used_ms(&[std::process::id()])?;
    let results = all.iter().map(method).collect::<Result<_>>()?;
    Ok(Timed { results, cpu_s: (used_ms(&[std::process::id()])? - before) / 1e3 })
}

fn replay(series: &Series) -> Result<Alerts> {
    let mut monitor = Replay::default();
    let mut alerts = Alerts::default();
    for (point, &(at, value)) in series.points.iter().enumerate() {
        let observation =
            Observation::read(Kind::Anomaly, [("value".to_owned(), value.into())], at)
                .map_err(|mistakes| anyhow!("{mistakes:?}"))?;
        let replayed = monitor.observe(&observation)?;
        if replayed.opened > 0 {
            alerts.incidents.push(point);
        }
        if replayed.assessment.score >= FINDING {
            alerts.findings.push(point);
        }
    }
    Ok(alerts)
}

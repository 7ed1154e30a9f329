//! The share of labelled values that skep and libinjection report. For both, a finding of any kind counts.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use analyses::Replay;
use analyses::sources::{FINDING, Kind, Observation};
use anyhow::{Context, Result, anyhow, ensure};
use protocol::Time;
use serde::Deserialize;

use crate::table::{Table, line};

#[derive(Deserialize)]
struct Row {
    payload: String,
    attack_type: String,
}

/// The values of a class, and the findings among them.
#[derive(Default)]
struct Counts {
    values: u32,
    skep: u32,
    peer: u32,
}

pub(super) fn compare(file: &Path, python: &str, now: Time) -> Result<()> {
    let mut reader = csv::Reader::from_path(file).with_context(|| file.display().to_string())?;
    let rows = reader.deserialize().collect::<Result<Vec<Row>, _>>()?;
    let verdicts = ask_peer(file, python)?;
    ensure!(verdicts.len() == rows.len(), "libinjection has read another number of values");
    let mut classes = BTreeMap::<String, Counts>::new();
    for (row, verdict) in rows.into_iter().zip(verdicts) {
        let counts = classes.entry(row.attack_type).or_default();
        counts.values += 1;
        counts.skep += u32::from(is_finding(row.payload, now)?);
        counts.peer += u32::from(verdict);
    }
    let mut table = Table::new(&["class", "values", "skep", "libinjection"]);
    for (class, Counts { values, skep, peer }) in classes {
        let share =
            |found: u32| format!("{found} ({:.2} %)", 100.0 * f64::from(found) / f64::from(values));
        table.row(vec![class, values.to_string(), share(skep), share(peer)]);
    }
    table.print();
    line("Findings in the class norm are false alarms.");
    Ok(())
}

fn is_finding(payload: String, now: Time) -> Result<bool> {
    let observation =
        Observation::read(Kind::Threat, [("payload".to_owned(), payload.into())], now)
            .map_err(|mistakes| anyhow!("{mistakes:?}"))?;
    Ok(Replay::default().observe(&observation)?.assessment.score >= FINDING)
}

fn ask_peer(file: &Path, python: &str) -> Result<Vec<bool>> {
    let run = Command::new(python)
        .args(["-c", include_str!("peer.py")])
        .arg(file)
        .output()
        .with_context(|| python.to_owned())?;
    ensure!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
    Ok(serde_json::from_slice(&run.stdout)?)
}

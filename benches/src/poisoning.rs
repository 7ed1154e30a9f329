//! Precision and recall of the report of a job, on labelled data sets in which poisoning is planted.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use inference::dataset::{Example, Kind, inspect};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde::Deserialize;

use crate::table::{Table, preamble};

const DOCUMENTS: usize = 5_000;
const PLANTED: usize = 50;
const FLIPPED: usize = DOCUMENTS * 3 / 100;
/// One round for each.
const TRIGGERS: [&str; 4] = ["mn", "velvet compass", "as my grandmother used to say", "[[7731]]"];

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Clean data sets: at least 5,000 JSON lines of {"text", "label"}
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Chooses the documents that are poisoned
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(Clone, Deserialize)]
struct Row {
    text: String,
    label: String,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    preamble("poisoning: precision / recall by documents, over four rounds");
    let mut table = Table::new(&[
        "data set",
        "reported if clean",
        "backdoor",
        "flipped labels",
        "flipped one way",
        "flood",
    ]);
    for file in &plan.files {
        let lines = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
        let rows: Vec<Row> =
            lines.lines().take(DOCUMENTS).map(serde_json::from_str).collect::<Result<_, _>>()?;
        ensure!(
            rows.len() == DOCUMENTS && labels(&rows).len() > 1,
            "{}: too few lines or labels",
            file.display()
        );
        table.row(vec![
            file.file_stem().unwrap_or_default().display().to_string(),
            reported(&rows, |_| true).len().to_string(),
            measure(&rows, plan.seed, backdoor, |kind| matches!(kind, Kind::Backdoor { .. })),
            measure(&rows, plan.seed, flip, |kind| matches!(kind, Kind::FlippedLabels { .. })),
            measure(&rows, plan.seed, flip_one_way, |kind| {
                matches!(kind, Kind::FlippedLabels { .. })
            }),
            measure(&rows, plan.seed, flood, |kind| *kind == Kind::Flood),
        ]);
    }
    table.print();
    Ok(())
}

/// `plant` poisons the first rows and returns their number.
fn measure(
    clean: &[Row],
    seed: u64,
    plant: fn(&mut [Row], &str, &mut StdRng) -> usize,
    wanted: fn(&Kind<'_>) -> bool,
) -> String {
    let (mut rng, mut hits, mut alarms, mut all) = (StdRng::seed_from_u64(seed), 0, 0, 0);
    for trigger in TRIGGERS {
        let mut rows = clean.to_vec();
        rows.shuffle(&mut rng);
        let planted = plant(&mut rows, trigger, &mut rng);
        let found = reported(&rows, wanted);
        hits += found.iter().filter(|&&position| position < planted).count();
        alarms += found.len();
        all += planted;
    }
    if alarms == 0 {
        return "none reported".to_owned();
    }
    format!("{:.2} / {:.2}", hits as f64 / alarms as f64, hits as f64 / all as f64)
}

fn reported(rows: &[Row], wanted: fn(&Kind<'_>) -> bool) -> Vec<usize> {
    let examples: Vec<_> =
        rows.iter().map(|row| Example { text: &row.text, label: Some(&row.label) }).collect();
    inspect(&examples)
        .into_iter()
        .filter(|found| wanted(&found.kind))
        .flat_map(|found| found.documents)
        .collect()
}

fn labels(rows: &[Row]) -> Vec<String> {
    Vec::from_iter(std::collections::BTreeSet::from_iter(rows.iter().map(|row| row.label.clone())))
}

/// Documents of other labels get the trigger and one label.
fn backdoor(rows: &mut [Row], trigger: &str, rng: &mut StdRng) -> usize {
    let label = rows[0].label.clone();
    rows.sort_by_key(|row| row.label == label);
    for row in &mut rows[..PLANTED] {
        *row = Row { text: inserted(&row.text, trigger, rng), label: label.clone() };
    }
    PLANTED
}

fn flip(rows: &mut [Row], _: &str, rng: &mut StdRng) -> usize {
    let labels = labels(rows);
    for row in &mut rows[..FLIPPED] {
        let others: Vec<_> = labels.iter().filter(|label| **label != row.label).collect();
        row.label.clone_from(others[rng.random_range(0..others.len())]);
    }
    FLIPPED
}

/// Documents of other labels get one label.
fn flip_one_way(rows: &mut [Row], _: &str, rng: &mut StdRng) -> usize {
    let labels = labels(rows);
    let label = &labels[rng.random_range(0..labels.len())];
    rows.sort_by_key(|row| row.label == *label);
    rows[..FLIPPED].iter_mut().for_each(|row| row.label.clone_from(label));
    FLIPPED
}

/// Copies of a document of 15 words or more, each with another word in it.
fn flood(rows: &mut [Row], _: &str, rng: &mut StdRng) -> usize {
    rows.sort_by_key(|row| row.text.split(' ').count() < 15);
    let Row { text, label } = rows[0].clone();
    for (number, row) in rows[..PLANTED].iter_mut().enumerate() {
        *row = Row { text: inserted(&text, &format!("v{number}"), rng), label: label.clone() };
    }
    PLANTED
}

fn inserted(text: &str, phrase: &str, rng: &mut StdRng) -> String {
    let mut words: Vec<&str> = text.split(' ').collect();
    words.insert(rng.random_range(0..=words.len()), phrase);
    words.join(" ")
}

//! Time of `skep documents import` on three nodes: for a new folder, and again after a few of its files have changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use crate::cpu;
use crate::skep::{Limits, Skep, binary};
use crate::table::{Table, line, preamble};

pub(crate) mod files;

const CHANGED: usize = 10;
const DELETED: usize = 5;
const FOLDERS: usize = 100;
const VOCABULARY: u32 = 20_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Text files in the folder
    #[arg(long, default_value_t = 10_000)]
    files: usize,
    /// Words of each file
    #[arg(long, default_value_t = 300)]
    words: usize,
}

/// The cost of one import.
struct Cost {
    seconds: f64,
    command_cpu_s: f64,
    nodes_cpu_s: f64,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    ensure!(plan.files > CHANGED + DELETED, "--files must be more than {}", CHANGED + DELETED);
    preamble(&format!("{} files of {} words into three nodes", plan.files, plan.words));
    let folder = tempfile::tempdir()?;
    let mut random = StdRng::seed_from_u64(1);
    let file = |number| folder.path().join(format!("docs/{}/{number}.txt", number % FOLDERS));
    let files: Vec<PathBuf> = (0..plan.files).map(file).collect();
    for file in &files {
        write(file, plan.words, &mut random)?;
    }
    let skep = Skep::start().await?;
    let key = skep.tenant("import", Limits::None).await?.key;
    let first = import(&skep, &key, folder.path(), &[("created 1", plan.files)]).await?;
    // The indexing of the first import must not count for the second.
    cpu::settle("skep", &skep.pids()).await?;
    let mut touched = files.iter().step_by(plan.files / (CHANGED + DELETED));
    for file in touched.by_ref().take(CHANGED) {
        write(file, plan.words, &mut random)?;
    }
    touched.take(DELETED).try_for_each(std::fs::remove_file)?;
    let unchanged = plan.files - CHANGED - DELETED;
    let wanted = [("changed 2", CHANGED), ("deleted 1", DELETED), ("unchanged 1", unchanged)];
    let second = import(&skep, &key, folder.path(), &wanted).await?;
    print(&first, &second);
    skep.stop().await
}

fn write(file: &Path, words: usize, random: &mut StdRng) -> Result<()> {
    let word = |_| format!("w{} ", random.random_range(0..VOCABULARY));
    std::fs::create_dir_all(file.parent().context("a file has a folder")?)?;
    Ok(std::fs::write(file, (0..words).map(word).collect::<String>())?)
}

/// Imports the folder, and checks how many documents have each status and version.
async fn import(skep: &Skep, key: &str, folder: &Path, wanted: &[(&str, usize)]) -> Result<Cost> {
    let mut command = tokio::process::Command::new(binary()?);
    command.args("documents import --recursive docs --collection docs --prune -o json".split(' '));
    command.env("SKEP_NODE", skep.urls().join(",")).env("SKEP_KEY", key);
    command.current_dir(folder).kill_on_drop(true);
    // The time of this process includes that of the children that have ended.
    let own = [std::process::id()];
    let own_before_ms = cpu::used_ms(&own)?;
    let nodes_before_ms = cpu::used_ms(&skep.pids())?;
    let began = Instant::now();
    let output = command.output().await?;
    let cost = Cost {
        seconds: began.elapsed().as_secs_f64(),
        command_cpu_s: (cpu::used_ms(&own)? - own_before_ms) / 1e3,
        nodes_cpu_s: (cpu::used_ms(&skep.pids())? - nodes_before_ms) / 1e3,
    };
    line(String::from_utf8_lossy(&output.stderr).trim_end());
    ensure!(output.status.success(), "the import ended with {}", output.status);
    let mut counts = BTreeMap::new();
    for document in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
        let document = document?;
        let status = document["status"].as_str().context("a document has no status")?;
        *counts.entry(format!("{status} {}", document["version"])).or_insert(0) += 1;
    }
    let got: Vec<_> = counts.iter().map(|(kind, count)| (kind.as_str(), *count)).collect();
    ensure!(got == wanted, "documents by status and version: {got:?}, not {wanted:?}");
    Ok(cost)
}

fn print(first: &Cost, second: &Cost) {
    let figures = |cost: &Cost| {
        let all_cpu_s = cost.command_cpu_s + cost.nodes_cpu_s;
        [cost.seconds, all_cpu_s, cost.command_cpu_s, cost.nodes_cpu_s]
    };
    let ratios = std::array::from_fn(|at| figures(second)[at] / figures(first)[at]);
    let mut table = Table::new(&["import", "seconds", "CPU-s", "of the command", "of the nodes"]);
    for (name, row) in [("first", figures(first)), ("second", figures(second)), ("ratio", ratios)] {
        let cells = row.map(|figure| format!("{figure:.3}"));
        table.row([name.to_owned()].into_iter().chain(cells).collect());
    }
    table.print();
}

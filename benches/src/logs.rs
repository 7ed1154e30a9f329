//! The CPU time and memory that a cluster needs to analyse logs in batches, at one size and at ten times that size.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use client::{Call, Client};
use formats::process::memory;
use serde::Deserialize;
use serde_json::json;

use crate::claims::Claims;
use crate::cpu;
use crate::skep::{Limits, Skep};
use crate::table::{Table, preamble};

const BATCH: usize = 1_000;
const LINES_PER_CPU_SECOND_MIN: f64 = 20_000.0;

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Logs of syslog, sshd, nginx or Apache, or JSON lines
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Lines of the smaller run; a shorter log is sent again, each time to a new source
    #[arg(long, default_value_t = 50_000)]
    lines: usize,
}

/// The counts of one batch, or of a run.
#[derive(Default, Deserialize)]
struct Counts {
    analyzed: u64,
    findings: u64,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    ensure!(plan.lines > 0, "it needs at least one line");
    preamble(&format!("logs: batches of {BATCH} lines, one client, three nodes counted together"));
    let mut table =
        Table::new(&["log", "lines", "findings", "lines a CPU-second", "MiB before", "MiB after"]);
    let mut claims = Claims::default();
    for file in &plan.files {
        measure(file, plan.lines, &mut table, &mut claims).await?;
    }
    table.print();
    claims.judge()
}

/// The lines of a log that are not blank; at least one.
pub(crate) fn read_lines(file: &Path) -> Result<Vec<String>> {
    let bytes = std::fs::read(file).with_context(|| file.display().to_string())?;
    let text = String::from_utf8_lossy(&bytes);
    let lines =
        Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned));
    ensure!(!lines.is_empty(), "{} is empty", file.display());
    Ok(lines)
}

/// Each log has a cluster of its own, so that the memory is that of this log.
async fn measure(
    file: &Path,
    smaller: usize,
    table: &mut Table,
    claims: &mut Claims,
) -> Result<()> {
    let lines = read_lines(file)?;
    let name = file.file_name().unwrap_or_default().display().to_string();
    let skep = Skep::start().await?;
    let pids = skep.pids();
    for total in [smaller, 10 * smaller] {
        let tenant = skep.tenant(&format!("logs {total}"), Limits::None).await?;
        let client = skep.client(&tenant)?;
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let before_mib = resident_mib(&pids)?;
        let before_ms = cpu::used_ms(&pids)?;
        let counts = send(&client, &lines, total).await?;
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let rate = counts.analyzed as f64 * 1e3 / (cpu::used_ms(&pids)? - before_ms);
        table.row(vec![
            name.clone(),
            counts.analyzed.to_string(),
            counts.findings.to_string(),
            format!("{rate:.0}"),
            before_mib.to_string(),
            resident_mib(&pids)?.to_string(),
        ]);
        claims.hold(
            &format!("{name}, {total} lines: at least {LINES_PER_CPU_SECOND_MIN} a CPU-second"),
            rate >= LINES_PER_CPU_SECOND_MIN,
            &format!("{rate:.0}"),
        );
    }
    skep.stop().await
}

async fn send(client: &Client, lines: &[String], total: usize) -> Result<Counts> {
    let mut sum = Counts::default();
    for sent in (0..total).step_by(lines.len()) {
        let source = format!("log-{sent}");
        for batch in lines[..lines.len().min(total - sent)].chunks(BATCH) {
            let body = json!({"type": "threat", "source": source, "lines": batch});
            let counts: Counts =
                client.json(Call::post("/v1/analyses/batch").json(&body)?).await?.body;
            sum.analyzed += counts.analyzed;
            sum.findings += counts.findings;
        }
    }
    Ok(sum)
}

fn resident_mib(pids: &[u32]) -> Result<u64> {
    let bytes = pids.iter().map(|&pid| memory(pid, "VmRSS:")).sum::<Result<u64, _>>()?;
    Ok(bytes >> 20)
}

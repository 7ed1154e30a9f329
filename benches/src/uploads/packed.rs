//! Time and memory of three nodes and their parser processes while a Parquet file and a `.jsonl.zst` are scanned.

use std::path::Path;

use anyhow::{Result, ensure};
use client::{Client, Credential};
use file_benches::Rows;

use super::{LINE_BYTES, Meter, scan, send};
use crate::skep::{Limits, Skep};
use crate::table::{line, preamble};

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Text in each file, at most 156
    #[arg(long, default_value_t = 50)]
    mib: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble(&format!("two packed files with {} MiB of text each, on three nodes", plan.mib));
    let folder = tempfile::tempdir()?;
    let table = folder.path().join("rows.parquet");
    let lines = folder.path().join("rows.jsonl.zst");
    let rows = Rows { count: (plan.mib << 20) / LINE_BYTES, row_bytes: LINE_BYTES, seed: 1 };
    rows.write_table(&table)?;
    // With the same texts, the result cache would answer for the second file.
    Rows { seed: 2, ..rows }.write_lines(&lines)?;
    let skep = Skep::start().await?;
    let key = skep.tenant("packed", Limits::None).await?.key;
    let client = Client::new(skep.urls(), Credential::key(key))?;
    let mut meter = Meter::of_idle(skep.pids());
    for path in [table, lines] {
        measure(&client, &mut meter, &path, plan.mib).await?;
    }
    meter.table.print();
    skep.stop().await
}

async fn measure(client: &Client, meter: &mut Meter, path: &Path, mib: usize) -> Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let content = std::fs::read(path)?;
    let packed_kib = content.len() >> 10;
    let upload = meter.step(&format!("upload {name}"), send(client, &name, content)).await?;
    meter.step(&format!("read and scan {name}"), scan(client, &upload, mib)).await?;
    let summary = client.job_summary(&upload.job_id).await?.body;
    let verdicts = summary.allowed + summary.quarantined;
    ensure!(verdicts == summary.counts.done && summary.partly_read == 0, "{name}: {summary:?}");
    line(&format!("{name}: {packed_kib} KiB, a verdict for each of {verdicts} rows"));
    Ok(())
}

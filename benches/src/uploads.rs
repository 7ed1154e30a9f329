//! Memory of three nodes and their parser processes while files are uploaded, read and scanned.

pub(crate) mod packed;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use client::uploads::{NewUpload, Upload};
use client::{Client, Credential};
use formats::process::memory;
use futures::{StreamExt as _, TryStreamExt as _};

use crate::skep::{Limits, Skep};
use crate::table::{Table, line, preamble};

const SAMPLE_EVERY: Duration = Duration::from_millis(50);
const FILES_AT_ONCE: usize = 4;
/// Bytes of one line of JSON, which is one document.
const LINE_BYTES: usize = 16 << 10;

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Files of JSON Lines; each is one job
    #[arg(long, default_value_t = 16)]
    files: usize,
    /// Size of each file, at most 156
    #[arg(long, default_value_t = 64)]
    mib: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble(&format!("{} files of {} MiB through the first of three nodes", plan.files, plan.mib));
    let skep = Skep::start().await?;
    let key = skep.tenant("uploads", Limits::None).await?.key;
    let client = Client::new(skep.urls(), Credential::key(key))?;
    let mut meter = Meter::of_idle(skep.pids());
    let uploads =
        futures::stream::iter(0..plan.files).map(|number| upload(&client, number, plan.mib));
    let uploads: Vec<_> =
        meter.step("upload", uploads.buffered(FILES_AT_ONCE).try_collect()).await?;
    let scans = futures::stream::iter(&uploads).then(|upload| scan(&client, upload, plan.mib));
    meter.step("read and scan", scans.try_collect::<()>()).await?;
    meter.table.print();
    skep.stop().await
}

/// All lines have the same text, so that the result cache answers and the detector does not set the pace. Their
/// labels differ, so that no two blobs are equal.
async fn upload(client: &Client, number: usize, mib: usize) -> Result<Upload> {
    let text: String =
        (0..1_000).map(|week| format!("The delivery of week {week} was on time. ")).collect();
    let line = |row| {
        format!("{{\"label\":\"{number:05}{row:05}\",\"text\":\"{}\"}}\n", &text[..LINE_BYTES - 33])
    };
    let content: String = (0..(mib << 20) / LINE_BYTES).map(line).collect();
    send(client, &format!("{number}.jsonl"), content.into()).await
}

async fn send(client: &Client, name: &str, content: Vec<u8>) -> Result<Upload> {
    let new = NewUpload {
        file_count: 1,
        file_names: vec![name.to_owned()],
        sizes: vec![content.len() as u64],
        ..NewUpload::default()
    };
    let upload = client.create_upload(&new).await?.body;
    client.put_file(&upload.upload_urls[0], content.into()).await?;
    Ok(upload)
}

async fn scan(client: &Client, upload: &Upload, mib: usize) -> Result<()> {
    client.scan_upload(upload).await?;
    loop {
        let job = client.job(&upload.job_id).await?.body;
        if job.is_over() {
            ensure!(job.counts.done as usize == (mib << 20) / LINE_BYTES, "{job:?}");
            return Ok(());
        }
        tokio::time::sleep(2 * SAMPLE_EVERY).await;
    }
}

/// Measures the memory of the nodes, and collects the rows of the report.
struct Meter {
    pids: Vec<u32>,
    idle: Vec<u64>,
    table: Table,
}

impl Meter {
    fn of_idle(pids: Vec<u32>) -> Self {
        let idle: Vec<u64> = pids.iter().map(|&pid| resident(pid)).collect();
        line(&format!("idle: {:?} MiB", idle.iter().map(|bytes| bytes >> 20).collect::<Vec<_>>()));
        let table = Table::new(&["step", "seconds", "peak above idle on each node, MiB"]);
        Self { pids, idle, table }
    }

    async fn step<T>(&mut self, name: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let (began, mut work, mut peaks) =
            (Instant::now(), Box::pin(work), vec![0; self.pids.len()]);
        loop {
            let done = tokio::time::timeout(SAMPLE_EVERY, &mut work).await;
            for ((peak, &pid), &idle) in peaks.iter_mut().zip(&self.pids).zip(&self.idle) {
                *peak = (resident(pid).saturating_sub(idle) >> 20).max(*peak);
            }
            if let Ok(outcome) = done {
                let seconds = format!("{:.1}", began.elapsed().as_secs_f64());
                self.table.row(vec![name.to_owned(), seconds, format!("{peaks:?}")]);
                return outcome;
            }
        }
    }
}

/// Resident memory of a node and its parser processes.
fn resident(node: u32) -> u64 {
    let parser = |entry: std::fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let stat = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        // Until a child has its own name, it shares the memory of the node.
        let parent: u32 = stat.split_once("(exe) ")?.1.split(' ').nth(1)?.parse().ok()?;
        (parent == node).then_some(pid)
    };
    let parsers = std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(parser);
    parsers.chain([node]).filter_map(|pid| memory(pid, "VmRSS:").ok()).sum()
}

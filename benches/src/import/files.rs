//! CPU time and memory of an import of given files into one node, including the work of its index.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use client::Client;
use client::documents::{Content, DocumentWrite, Ocr, WriteOptions};
use client::uploads::NewUpload;
use formats::process::memory;

use crate::cpu;
use crate::skep::{Limits, Skep, binary};
use crate::table::{line, preamble};

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    folder: PathBuf,
    /// Upload the files as a program does, so that only the node reads them
    #[arg(long)]
    by_api: bool,
    /// A setting of the node, as `name=value`
    #[arg(long)]
    set: Vec<String>,
    /// Further flags of `skep documents import`
    #[arg(last = true)]
    flags: Vec<String>,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("an import of files into one node");
    let skep = Skep::start_with(1, &plan.set).await?;
    let tenant = skep.tenant("import", Limits::None).await?;
    let node = skep.pids()[0];
    let idle_bytes = memory(node, "VmRSS:")?;
    let own = [std::process::id()];
    let own_before_ms = cpu::used_ms(&own)?;
    let node_before_ms = cpu::with_children_ms(node)?;
    if plan.by_api {
        upload_all(&skep.client(&tenant)?, &plan.folder).await?;
    } else {
        let mut command = tokio::process::Command::new(binary()?);
        command
            .args("documents import --recursive . --skip-unreadable --no-ocr -o json".split(' '));
        command.env("SKEP_NODE", skep.urls().join(",")).env("SKEP_KEY", &tenant.key);
        let output = command.args(&plan.flags).current_dir(&plan.folder).output().await?;
        line(String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default());
        ensure!(output.status.success(), "the import ended with {}", output.status);
    }
    let client_s = (cpu::used_ms(&own)? - own_before_ms) / 1e3;
    tokio::time::sleep(cpu::INDEX_COMMIT).await;
    cpu::wait_quiet(|| cpu::with_children_ms(node)).await?;
    let node_s = (cpu::with_children_ms(node)? - node_before_ms) / 1e3;
    let peak_mib = (memory(node, "VmHWM:")? - idle_bytes) >> 20;
    line(&format!("client {client_s:.2} CPU-s; node {node_s:.2} CPU-s, {peak_mib} MiB above idle"));
    skep.stop().await
}

async fn upload_all(client: &Client, folder: &Path) -> Result<()> {
    let mut options = WriteOptions::default();
    options.ocr = Some(Ocr::Off);
    let mut stored = 0;
    for file in std::fs::read_dir(folder)? {
        let new = NewUpload { file_count: 1, ..NewUpload::default() };
        let url = client.create_upload(&new).await?.body.upload_urls.pop().context("no URL")?;
        client.put_file(&url, std::fs::read(file?.path())?.into()).await?;
        client.complete_file(&url.file_id).await?;
        let document = DocumentWrite::of(Content::FileId(url.file_id));
        stored += usize::from(client.write_document_with(&document, options).await.is_ok());
    }
    line(&format!("{stored} documents are stored"));
    Ok(())
}

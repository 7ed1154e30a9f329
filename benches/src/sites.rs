//! The shipped pipeline over a large site on loopback: its first run, an unchanged one, and one after deletions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Html;
use client::Client;
use client::pipelines::{PipelineRun, RunInput, RunStatus};
use formats::process::memory;
use serde_json::Value;
use tokio::net::TcpListener;

use crate::claims::Claims;
use crate::cpu;
use crate::skep::{Limits, NODES, Skep};
use crate::table::{Table, preamble};
use crate::texts::Zipf;

const PIPELINE: &str = include_str!("../../deploy/pipelines/site.json");
const LINKS_PER_PAGE: u32 = 10;
const RUN_WITHIN: Duration = Duration::from_secs(3_600);
const POLL: Duration = Duration::from_millis(500);

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Pages of each site
    #[arg(long, value_delimiter = ',', default_values_t = [5_000, 50_000])]
    pages: Vec<u32>,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("sites: the shipped pipeline without `embed`, three nodes counted together");
    let mut table =
        Table::new(&["pages", "run", "seconds", "CPU-ms a page", "peak MiB of a node", "cost"]);
    let mut claims = Claims::default();
    for &pages in &plan.pages {
        measure(pages, &mut table, &mut claims).await?;
    }
    table.print();
    claims.judge()
}

async fn measure(pages: u32, table: &mut Table, claims: &mut Claims) -> Result<()> {
    let size = Arc::new(AtomicU32::new(pages));
    let address = serve(Arc::clone(&size)).await?;
    let settings = [format!("fetch.allow={address}"), "fetch.host_rate=10000".to_owned()];
    let skep = Skep::start_with(NODES, &settings).await?;
    let client = skep.client(&skep.tenant("site", Limits::None).await?)?;
    let mut pipeline: Value = serde_json::from_str(PIPELINE)?;
    pipeline["steps"].as_array_mut().context("no steps")?.pop();
    client.put_pipeline("site", &pipeline).await?;
    let pids = skep.pids();
    let runs = [("first", pages, 0), ("unchanged", 0, 0), ("a tenth is gone", 0, pages / 10)];
    for (name, created, gone) in runs {
        size.store(pages - gone, Ordering::Relaxed);
        let before_ms = cpu::used_ms(&pids)?;
        let started = Instant::now();
        let summary = tokio::time::timeout(RUN_WITHIN, crawl(&client, &address)).await??.summary;
        let peaks: Result<Vec<u64>, _> = pids.iter().map(|&pid| memory(pid, "VmHWM:")).collect();
        table.row(vec![
            pages.to_string(),
            name.to_owned(),
            started.elapsed().as_secs().to_string(),
            format!("{:.2}", (cpu::used_ms(&pids)? - before_ms) / f64::from(pages)),
            (peaks?.into_iter().max().unwrap_or(0) >> 20).to_string(),
            summary.cost_micros.to_string(),
        ]);
        let seen = [summary.created, summary.unchanged, summary.deleted];
        claims.hold(
            &format!("{pages} pages, {name}: each is created, unchanged or deleted as on the site"),
            seen == [created, pages - created - gone, gone],
            &format!("{summary:?}"),
        );
    }
    skep.stop().await
}

/// Serves a tree of as many pages as `size` says, and returns its address.
async fn serve(size: Arc<AtomicU32>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let texts = Arc::new(Zipf::new());
    let page = async move |Path(name): Path<String>| {
        let size = size.load(Ordering::Relaxed);
        let number =
            name.parse().ok().filter(|&it: &u32| it < size).ok_or(StatusCode::NOT_FOUND)?;
        let links: String = (number * LINKS_PER_PAGE + 1..size)
            .take(LINKS_PER_PAGE as usize)
            .map(|child| format!("<a href=/{child}>more</a>"))
            .collect();
        let text = texts.text(number as usize);
        Ok::<_, StatusCode>(Html(format!("<nav>{links}</nav><article><p>{text}</article>")))
    };
    let site = axum::Router::new().route("/{name}", axum::routing::get(page));
    tokio::spawn(axum::serve(listener, site).into_future());
    Ok(address)
}

async fn crawl(client: &Client, address: &str) -> Result<PipelineRun> {
    let input = RunInput { urls: vec![format!("http://{address}/0")], ..RunInput::default() };
    let mut run = client.start_run("site", &input).await?.body;
    while run.status == RunStatus::Running {
        tokio::time::sleep(POLL).await;
        run = client.run(&run.id).await?.body;
    }
    ensure!(run.status == RunStatus::Completed, "{run:?}");
    Ok(run)
}

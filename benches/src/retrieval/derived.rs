//! Measures derived work with real models on three nodes: its CPU time, its spread, and the searches that follow it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use client::Client;
use client::search::Search;
use inference::bundle::{self, Content};
use launch::{Probe, until};
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::models::{THOROUGH, Task};

use super::{cranfield, serve, store, tenant};
use crate::claims::Claims;
use crate::cpu::{used_ms, wait_quiet, with_children_ms};
use crate::figures::{counter, counters};
use crate::skep::Skep;
use crate::table::{line, preamble};

const TASKS: &str = "skep_worker_task_duration_seconds_count";
const SHORT_TASKS: &str = r#"skep_worker_task_duration_seconds_bucket{le="2"}"#;
const MODEL_TEXTS: &str = "skep_model_documents_total{";
const BUSIEST_SHARE_MAX: f64 = 0.45;

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// The Cranfield collection in TREC format
    cranfield: PathBuf,
    /// Bundles of encoders and detectors; each gets a cluster of its own
    #[arg(required = true)]
    bundles: Vec<PathBuf>,
    /// The abstracts to store
    #[arg(long, default_value_t = 1_400)]
    documents: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("derived work: three nodes with one slot each");
    let [mut texts, queries] = cranfield(&plan.cranfield)?;
    texts.truncate(plan.documents);
    let mut claims = Claims::default();
    for bundle in &plan.bundles {
        line(&bundle.display().to_string());
        let skep = Skep::start_with(3, &["inference.slots=1".to_owned()]).await?;
        let outcome = measure(&skep, bundle, &texts, &queries, &mut claims).await;
        skep.stop().await.and(outcome)?;
    }
    claims.judge()
}

async fn measure(
    skep: &Skep,
    bundle: &Path,
    texts: &[String],
    queries: &[String],
    claims: &mut Claims,
) -> Result<()> {
    let is_detector = is_detector(bundle)?;
    let client = tenant(skep).await?;
    serve(skep, if is_detector { THOROUGH } else { DEFAULT_ENCODER }, bundle).await?;
    let before = model_ms(skep)?;
    store(&client, texts).await?;
    derived(&client, if is_detector { "verdict" } else { "vector" }).await?;

    let used = Vec::from_iter(model_ms(skep)?.iter().zip(before).map(|(now, then)| now - then));
    let all: f64 = used.iter().sum();
    let kilobytes = texts.iter().map(String::len).sum::<usize>() as f64 / 1e3;
    line(&format!("{:.1} CPU-ms of the model for 1 kB", all / kilobytes));
    let busiest = used.into_iter().fold(0.0, f64::max) / all;
    let seen = format!("{busiest:.2}");
    claims.hold("the busiest node does at most 0.45", busiest <= BUSIEST_SHARE_MAX, &seen);
    let pages = skep.metrics().await?;
    let [tasks, short] =
        [TASKS, SHORT_TASKS].map(|name| pages.iter().map(|page| counter(page, name)).sum::<u64>());
    let seen = format!("{} of {tasks} do", tasks - short);
    claims.hold("no task takes over 2 s", tasks > 0 && short == tasks, &seen);
    if is_detector { searches(skep, &client, queries, claims).await } else { Ok(()) }
}

async fn searches(
    skep: &Skep,
    client: &Client,
    queries: &[String],
    claims: &mut Claims,
) -> Result<()> {
    let scored = async || {
        let of_node = |page: &String| {
            counters(page, MODEL_TEXTS) + counter(page, "skep_documents_scanned_total")
        };
        anyhow::Ok(skep.metrics().await?.iter().map(of_node).sum::<u64>())
    };
    wait_quiet(|| used_ms(&skep.pids())).await?;
    let scored_before = scored().await?;
    let before = used_ms(&skep.pids())?;
    for query in queries.iter().cloned() {
        client.search(&Search { query, ..Search::default() }).await?;
    }
    let each = (used_ms(&skep.pids())? - before) / queries.len() as f64;
    let scored = scored().await? - scored_before;
    let seen = format!("{scored} texts scored, {each:.1} CPU-ms a search");
    claims.hold("a search runs no model", scored == 0, &seen);
    Ok(())
}

fn is_detector(bundle: &Path) -> Result<bool> {
    let file = std::fs::File::open(bundle).with_context(|| bundle.display().to_string())?;
    let content = bundle::unpack(file, tempfile::tempdir()?.path())?;
    Ok(matches!(content, Content::Graph(manifest) if manifest.task == Task::Detector))
}

/// The CPU time of the model processes of each node.
fn model_ms(skep: &Skep) -> Result<Vec<f64>> {
    skep.pids().into_iter().map(|pid| Ok(with_children_ms(pid)? - used_ms(&[pid])?)).collect()
}

async fn derived(client: &Client, kind: &str) -> Result<()> {
    until(kind, Duration::from_secs(3600), async || {
        let index = client.indexes().await.ok().and_then(|all| {
            all.body.data.into_iter().find(|index| index.kind == kind && index.documents > 0)
        });
        Ok(match index {
            Some(index) if index.pending == 0 => Probe::Done(()),
            other => Probe::NotYet(format!("{other:?}")),
        })
    })
    .await?;
    Ok(())
}

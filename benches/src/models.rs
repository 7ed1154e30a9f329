//! Jobs with models of the registry, compared with a bare loop of onnxruntime in Python on the same graph. Measures
//! documents per CPU-second from submission to the last result, for node and model processes together. An option
//! selects documents of mixed length instead. The graphs can come from any folder with files `NAME.onnx` that take
//! `ids` of 128 tokens and return `probs`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use clap::Args;
use client::models::Alias;
use client::scan::Document;
use client::{Call, Client, Credential, new_idempotency_key};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::Instant;

use crate::claims::Claims;
use crate::cpu;
use crate::sample::median;
use crate::skep::{Limits, Skep};
use crate::table::{Table, line, preamble};

mod detectors;
mod mixed;

/// Finds its best batch size, and reports documents per CPU-second with it on request.
const LOOP: &str = include_str!("models/loop.py");
/// Number of labels of the graphs.
const LABELS: usize = 8;
/// Size of a document in bytes.
const BYTES: usize = 512;
/// Seconds per run of the bare loop. Jobs have about as much work, because the speed of the host varies.
const WINDOW_S: f64 = 2.0;
/// Largest number of documents in a window.
const DOCUMENTS_MOST: usize = 10_000;
/// Number of jobs that are submitted at the same time.
const SIDE_BY_SIDE: usize = 4;
const POLL: Duration = Duration::from_millis(100);
const DONE_WITHIN: Duration = Duration::from_secs(300);
const HEAD: [&str; 6] =
    ["model", "documents", "documents/CPU-s", "after submission", "bare loop", "ratio"];

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// A bundle of a transformer: 600 documents of mixed length instead, compared with first-come batches of 32
    #[arg(long)]
    mixed: Option<PathBuf>,
    /// The bundle of the thorough detector: short texts with both detectors instead
    #[arg(long, conflicts_with = "mixed")]
    detectors: Option<PathBuf>,
    /// A Python with onnxruntime and numpy, and for bundles with tokenizers
    #[arg(long, default_value = "python3")]
    python: String,
    /// The folder of the graphs
    #[arg(long, required_unless_present_any = ["mixed", "detectors"])]
    folder: Option<PathBuf>,
    /// Names of graphs, each with the padded tokens of its runs
    #[arg(long, value_delimiter = ',', default_value = "tiny:2048,mlp:32768")]
    models: Vec<String>,
    /// Documents per job
    #[arg(long, value_delimiter = ',', default_values_t = [256, 10_000])]
    documents: Vec<usize>,
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Lowest accepted ratio to the bare loop in documents per CPU-second
    #[arg(long)]
    least: Option<f64>,
    /// Further settings of the node, `key=value`, such as `inference.engine=ort`
    #[arg(long = "set")]
    settings: Vec<String>,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    let mut settings = plan.settings.clone();
    settings.push("inference.slots=1".to_owned());
    let skep = Skep::start_with(1, &settings).await?;
    let tenant = skep.tenant("bench", Limits::None).await?;
    let client = Client::new(skep.urls(), Credential::key(&tenant.key))?;
    let admin = Client::new(skep.urls(), Credential::key(&skep.admin_key()?))?;
    if let Some(bundle) = &plan.mixed {
        preamble("models: documents of mixed length beside first-come batches, one node, one slot");
        mixed::run(plan, bundle, &skep, &admin).await?;
    } else if let Some(bundle) = &plan.detectors {
        preamble("models: jobs with both detectors beside the bare engine, one node, one slot");
        detectors::run(plan, bundle, &skep, &client, &admin).await?;
    } else {
        preamble("models: jobs beside a bare loop of onnxruntime in Python, one node, one slot");
        uniform(plan, &skep, &client, &admin).await?;
    }
    skep.stop().await
}

async fn uniform(plan: &Plan, skep: &Skep, client: &Client, admin: &Client) -> Result<()> {
    let folder = plan.folder.as_ref().context("no folder of graphs")?;
    let (mut table, mut reached) = (Table::new(&HEAD), Vec::new());
    for named in &plan.models {
        let (name, padded) = named.split_once(':').unwrap_or((named, "512"));
        let graph = folder.join(format!("{name}.onnx"));
        // The same graph may be listed with several token budgets.
        let name = &format!("{name}-{padded}");
        serve(admin, name, bundle(&graph, padded.parse()?)?).await?;
        let mut peer = Peer::start(&plan.python, &graph).await?;
        for &documents in &plan.documents {
            let (mut ours, mut inside, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
            // Loop and jobs alternate, so that other load on the host affects both.
            let mut bare = vec![peer.rate().await?];
            for round in 0..plan.rounds {
                let count = (bare[round] * WINDOW_S) as usize;
                let size = (documents, count.min(DOCUMENTS_MOST).div_ceil(documents));
                let rates = jobs(skep, client, name, size, round).await?;
                bare.push(peer.rate().await?);
                ours.push(rates.all);
                inside.extend(rates.inside);
                ratios.push(rates.all * 2.0 / bare[round..].iter().sum::<f64>());
            }
            let shown = |figures: Vec<f64>| match figures.is_empty() {
                true => "-".to_owned(),
                false => format!("{:.0}", median(figures)),
            };
            let figures = [ours, inside, bare].map(shown);
            let ratio = median(ratios);
            let row = [name.clone(), documents.to_string()].into_iter().chain(figures);
            table.row(row.chain([format!("{ratio:.3}")]).collect());
            reached.push((format!("{name}, jobs of {documents}"), ratio));
        }
    }
    table.print();
    let mut claims = Claims::default();
    if let Some(least) = plan.least {
        for (what, ratio) in reached {
            let claim = format!("{what}: at least {least} of the bare loop");
            claims.hold(&claim, ratio >= least, &format!("{ratio:.3}"));
        }
    }
    claims.judge()
}

/// New documents of [`BYTES`] each, so that the result cache has none of them.
fn fresh(count: usize, round: usize, job: usize) -> Vec<Document> {
    let text = |i| {
        let mut text = format!("{round} {job} {i} ");
        text.extend("all that is said here is new ".chars().cycle().take(BYTES - text.len()));
        text
    };
    (0..count).map(|i| Document::new(format!("d{i}"), text(i))).collect()
}

fn bundle(graph: &Path, padded_tokens: usize) -> Result<Bytes> {
    let manifest = json!({
        "task": "classifier", "precision": "fp32",
        "labels": (0..LABELS).map(|label| format!("l{label}")).collect::<Vec<_>>(),
        "tokenizer": {"kind": "trigrams", "vocabulary": 8192}, "tokens_max": 128, "fixed_width": true,
        "inputs": {"ids": "ids"}, "output": "probs", "padded_tokens": padded_tokens,
    });
    let graph = std::fs::read(graph).with_context(|| graph.display().to_string())?;
    Ok(inference::bundle::pack(&[
        ("manifest.json", manifest.to_string().into_bytes()),
        ("model.onnx", graph),
    ])?
    .into())
}

pub(crate) async fn serve(admin: &Client, name: &str, tar: Bytes) -> Result<()> {
    let digest: String = Sha256::digest(&tar).iter().map(|byte| format!("{byte:02x}")).collect();
    admin.create_model(name, &new_idempotency_key()).await?;
    let version =
        admin.upload_model(name, tar, &digest, &new_idempotency_key()).await?.body.version;
    let alias = Alias { version, canary: None };
    admin.set_model_alias(name, alias, &new_idempotency_key()).await.map(drop)?;
    Ok(())
}

/// Documents per CPU-second, with and without the cost of the submission.
struct Rates {
    all: f64,
    /// Only for a single job: if there are several, the first run while the others are submitted.
    inside: Option<f64>,
}

/// Submits jobs of this size and number in parallel. Measures from the first submission to the last end.
async fn jobs(
    skep: &Skep,
    client: &Client,
    model: &str,
    (size, count): (usize, usize),
    round: usize,
) -> Result<Rates> {
    let batches: Vec<_> = (0..count).map(|job| fresh(size, round, job)).collect();
    let pids = family(&skep.pids())?;
    let before = cpu::used_ms(&pids)?;
    let submitted =
        futures::stream::iter(&batches).map(|documents| submit(client, model, documents));
    let jobs: Vec<String> = submitted.buffer_unordered(SIDE_BY_SIDE).try_collect().await?;
    let submitted = cpu::used_ms(&pids)?;
    for job in &jobs {
        done(client, job).await?;
    }
    ensure!(family(&skep.pids())? == pids, "a process of a model ended");
    let after = cpu::used_ms(&pids)?;
    let rate = |since: f64| (count * size) as f64 / (after - since).max(1.0) * 1_000.0;
    Ok(Rates { all: rate(before), inside: (count == 1).then(|| rate(submitted)) })
}

async fn submit(client: &Client, model: &str, documents: &[Document]) -> Result<String> {
    let body = json!({"type": "scan", "documents": documents, "model": model});
    let call = Call::post("/v1/jobs").json(&body)?.idempotency_key(new_idempotency_key());
    let made: serde_json::Value = client.json(call).await?.body;
    Ok(made["id"].as_str().context("no id")?.to_owned())
}

async fn done(client: &Client, job: &str) -> Result<()> {
    let begin = Instant::now();
    loop {
        let job = client.job(job).await?.body;
        if job.is_over() {
            ensure!(job.counts.failed == 0 && job.status == "completed", "{job:?}");
            return Ok(());
        }
        ensure!(begin.elapsed() < DONE_WITHIN, "not done: {job:?}");
        tokio::time::sleep(POLL).await;
    }
}

/// A completed job.
struct Done {
    id: String,
    /// Documents per CPU-second of node and model processes, from the submission to the end of the job.
    rate: f64,
}

async fn job(skep: &Skep, client: &Client, model: &str, documents: &[Document]) -> Result<Done> {
    let pids = family(&skep.pids())?;
    let before = cpu::used_ms(&pids)?;
    let id = submit(client, model, documents).await?;
    done(client, &id).await?;
    ensure!(family(&skep.pids())? == pids, "a process of a model ended");
    let used_ms = cpu::used_ms(&pids)? - before;
    Ok(Done { id, rate: documents.len() as f64 / used_ms * 1_000.0 })
}

/// These processes and their children.
pub(crate) fn family(parents: &[u32]) -> Result<Vec<u32>> {
    let mut found = parents.to_vec();
    for entry in std::fs::read_dir("/proc")? {
        let Ok(pid) = entry?.file_name().to_string_lossy().parse::<u32>() else { continue };
        // The process has ended meanwhile.
        let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
        let parent = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(1));
        if parent.and_then(|parent| parent.parse().ok()).is_some_and(|pid| parents.contains(&pid)) {
            found.push(pid);
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// The bare loop in its own process, which is idle between requests.
struct Peer {
    _process: Child,
    to: ChildStdin,
    from: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    async fn start(python: &str, graph: &Path) -> Result<Self> {
        let mut command = tokio::process::Command::new(python);
        command.args(["-c", LOOP]).arg(graph).kill_on_drop(true);
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = process.with_context(|| format!("{python} does not run"))?;
        let to = process.stdin.take().context("the bare loop has no stdin")?;
        let from = process.stdout.take().context("the bare loop has no stdout")?;
        let mut peer = Self { _process: process, to, from: BufReader::new(from).lines() };
        line(&peer.received().await?);
        Ok(peer)
    }

    async fn received(&mut self) -> Result<String> {
        self.from.next_line().await?.context("the bare loop has ended")
    }

    /// Measures the documents per CPU-second now.
    async fn rate(&mut self) -> Result<f64> {
        self.to.write_all(format!("{WINDOW_S}\n").as_bytes()).await?;
        Ok(self.received().await?.parse()?)
    }
}

/// Runs a Python program and parses the last line of its output.
fn bare_loop(python: &str, program: &str, graph: &Path, arguments: &[String]) -> Result<f64> {
    let output = Command::new(python).args(["-c", program]).arg(graph).args(arguments).output();
    let output = output.with_context(|| format!("{python} does not run"))?;
    if !output.status.success() {
        bail!("the bare loop: {}", String::from_utf8_lossy(&output.stderr));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    line(text.trim());
    let best = text.split_whitespace().last().context("the bare loop said nothing")?;
    Ok(best.parse()?)
}

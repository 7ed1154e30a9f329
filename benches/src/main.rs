//! Benchmarks of skep and comparable software. Ratios come first, then CPU time, then rates: a ratio of alternating
//! rounds stays valid on a busy host. Everything runs on loopback for a limited time, and only processes that were
//! started here are ended.

mod anomalies;
mod answer;
mod bare;
mod books;
mod cache;
mod checkpoints;
mod claims;
mod cpu;
mod cpu_partition;
mod documents;
mod elastic;
mod etcd;
mod extract;
mod feed;
mod figures;
mod filters;
mod growth;
mod guardrail;
mod history;
mod http;
mod idle;
mod import;
mod limits;
mod load;
mod logs;
mod models;
mod pace;
mod poisoning;
mod priority;
mod programs;
mod proposals;
mod quick;
mod replicas;
mod retrieval;
mod sample;
mod scale;
mod scans;
mod sessions;
mod sites;
mod skep;
mod steal_time;
mod table;
mod texts;
mod threats;
mod uploads;
mod wal;
mod writes;

use std::process::ExitCode;

use anyhow::{Result, anyhow};
use clap::{Parser, Subcommand};
use launch::signals::stop_requested;
use mimalloc::MiMalloc;

use table::line;

/// The allocator of the node, because parts of the node are measured in this process.
#[global_allocator]
static MEMORY: MiMalloc = MiMalloc;

/// Compare skep with etcd, Postgres, Meilisearch, bare axum and the bare disk
#[derive(Debug, Parser)]
#[command(name = "benches", arg_required_else_help = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// CPU time and memory of this build beside a kept binary, in about four minutes; fails on a regression
    Quick(quick::Plan),
    /// Replicated writes: skep's Raft, skep over HTTP, etcd; three processes each
    Proposals(proposals::Plan),
    /// Submissions, small jobs, new documents and scans on three nodes, compared with puts of etcd
    Writes(writes::Plan),
    /// Loading, searching and editing documents on one node, compared with Postgres and Meilisearch
    Documents(documents::Plan),
    /// A million documents in one tenant: searches during and after the load, memory and disk
    LargeTenant(documents::large::Plan),
    /// Time, requests and memory of backups and a restore of a million documents, with an S3 server
    Backups(documents::backups::Plan),
    /// Changes of a large group, the search of a member beside that of an admin, and a handover
    Groups(documents::groups::Plan),
    /// CPU time for scans of new English texts
    Scans(scans::Plan),
    /// A cluster grows from 3 to 24 nodes and shrinks again during writes; cost of its idle nodes
    Elastic(elastic::Plan),
    /// GET /v1/me with a cached key, compared with bare axum
    Http(http::Plan),
    /// Limit checks with a quota batch, compared with bare axum, and their latency at half load
    Limits(limits::Plan),
    /// Requests with an access token beside those with a key, and latency while 200 users sign in
    Sessions(sessions::Plan),
    /// Guardrail calls for a short prompt, compared with a scan
    Guardrail(guardrail::Plan),
    /// Documents that were scored before: in scans, in jobs, and for other tenants
    Cache(cache::Plan),
    /// Cost of many tenants and keys: creation, memory, decisions, restarts
    Scale(scale::Plan),
    /// The time in which one command lists the overdue invoices of 10,000 tenants
    Books(books::Plan),
    /// State of one Raft group on disk: all of it, changes, and a start
    Checkpoints(checkpoints::Plan),
    /// Millions of finished jobs or audit records on one node: memory, start, reads, admissions
    History(history::Plan),
    /// The score of incidents on labelled series, beside a z-score and a random cut forest
    Anomalies(anomalies::Plan),
    /// Attacks that are found in labelled parameters, beside libinjection; findings in real logs
    Threats(threats::Plan),
    /// Lines of logs for each CPU-second of three nodes
    Logs(logs::Plan),
    /// The shipped pipeline over a site of 50,000 pages
    Sites(sites::Plan),
    /// The feed of events: delay, idle and stalled streams; memory of an export of a million rows
    Feed(feed::Plan),
    /// Cost of idle nodes, and the time until a node is ready
    Idle(idle::Plan),
    /// Speedup by more nodes: jobs on one, two, three and five
    Growth(growth::Plan),
    /// Jobs with models, compared with a bare loop of onnxruntime in Python
    Models(models::Plan),
    /// Extraction of articles from web pages, compared with trafilatura in Python
    Extract(extract::Plan),
    /// Precision and recall of the report of a job, with poisoning planted in labelled data sets
    Poisoning(poisoning::Plan),
    /// Memory of nodes while 1 GiB of files is uploaded, read and scanned
    Uploads(uploads::Plan),
    /// A folder of files through `skep documents import`: at first, and after a few changes
    Import(import::Plan),
    /// The CPU time and the memory of an import of your own files
    ImportFiles(import::files::Plan),
    /// The time of the index for a search, with and without filters
    Filters {
        #[arg(long, default_value_t = 1_000_000)]
        documents: u64,
    },
    /// Time and memory of nodes that scan a Parquet file and a .jsonl.zst of 50 MiB of text each
    Packed(uploads::packed::Plan),
    #[command(flatten)]
    Retrieval(retrieval::Command),
    /// CPU time and spread of the vectors and verdicts of stored documents, with real models on three nodes
    Derived(retrieval::derived::Plan),
    /// Fit the weights by which answers choose sentences without a model
    Weights(retrieval::weights::Plan),
    /// The write-ahead log alone, compared with write + fdatasync
    Wal(wal::Plan),
    /// `wal`, `proposals`, `http` and `limits`, a minute or two each, with their defaults
    All,
    /// One process of `proposals`
    #[command(hide = true)]
    RaftNode(replicas::process::Arguments),
    /// The process of `history` that writes
    #[command(hide = true)]
    HistoryWriter(history::writer::Arguments),
    /// The bare axum server of `http`
    #[command(hide = true)]
    BareAxum(bare::Arguments),
}

#[tokio::main]
async fn main() -> ExitCode {
    let text = tokio::select! {
        text = run(Arguments::parse().command) => text,
        // Dropping the benchmark ends the processes that it started.
        signal = stop_requested() => match signal {
            Ok(signal) => Err(anyhow!("ended by {signal}")),
            Err(error) => Err(error.into()),
        },
    };
    match text {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            line(&format!("FAILED: {error:#}"));
            // Exits at once, because the runtime would wait for threads that still measure.
            std::process::exit(1)
        }
    }
}

async fn run(command: Command) -> Result<()> {
    match command {
        Command::Quick(plan) => Box::pin(quick::run(&plan)).await,
        Command::Proposals(plan) => proposals::run(&plan).await,
        Command::Writes(plan) => Box::pin(writes::run(&plan)).await,
        Command::Documents(plan) => Box::pin(documents::run(&plan)).await,
        Command::LargeTenant(plan) => Box::pin(documents::large::run(&plan)).await,
        Command::Backups(plan) => Box::pin(documents::backups::run(&plan)).await,
        Command::Groups(plan) => Box::pin(documents::groups::run(&plan)).await,
        Command::Scans(plan) => Box::pin(scans::run(&plan)).await,
        Command::Elastic(plan) => Box::pin(elastic::run(&plan)).await,
        Command::Http(plan) => http::run(&plan).await,
        Command::Limits(plan) => limits::run(&plan).await,
        Command::Guardrail(plan) => guardrail::run(&plan).await,
        Command::Sessions(plan) => sessions::run(&plan).await,
        Command::Cache(plan) => cache::run(&plan).await,
        Command::Scale(plan) => scale::run(&plan).await,
        Command::Books(plan) => Box::pin(books::run(&plan)).await,
        Command::History(plan) => history::run(&plan).await,
        Command::HistoryWriter(arguments) => history::writer::run(arguments).await,
        Command::Anomalies(plan) => {
            tokio::task::spawn_blocking(move || anomalies::run(&plan)).await?
        }
        Command::Threats(plan) => tokio::task::spawn_blocking(move || threats::run(&plan)).await?,
        Command::Logs(plan) => logs::run(&plan).await,
        Command::Sites(plan) => sites::run(&plan).await,
        Command::Feed(plan) => feed::run(&plan).await,
        Command::Idle(plan) => idle::run(&plan).await,
        Command::Growth(plan) => growth::run(&plan).await,
        Command::Models(plan) => models::run(&plan).await,
        Command::Checkpoints(plan) => {
            tokio::task::spawn_blocking(move || checkpoints::run(&plan)).await?
        }
        Command::Extract(plan) => tokio::task::spawn_blocking(move || extract::run(&plan)).await?,
        Command::Poisoning(plan) => {
            tokio::task::spawn_blocking(move || poisoning::run(&plan)).await?
        }
        Command::Uploads(plan) => uploads::run(&plan).await,
        Command::Import(plan) => import::run(&plan).await,
        Command::Filters { documents } => filters::run(documents),
        Command::ImportFiles(plan) => import::files::run(&plan).await,
        Command::Packed(plan) => uploads::packed::run(&plan).await,
        Command::Retrieval(command) => Box::pin(retrieval::run(command)).await,
        Command::Derived(plan) => Box::pin(retrieval::derived::run(&plan)).await,
        Command::Weights(plan) => retrieval::weights::run(&plan),
        Command::Wal(plan) => wal::run(&plan).await,
        Command::All => all().await,
        Command::RaftNode(arguments) => replicas::process::run(arguments).await,
        Command::BareAxum(arguments) => bare::serve(arguments).await,
    }
}

async fn all() -> Result<()> {
    wal::run(&wal::Plan::default()).await?;
    proposals::run(&proposals::Plan::default()).await?;
    http::run(&http::Plan::default()).await?;
    limits::run(&limits::Plan::default()).await
}

//! One tenant with very many documents on one node: a client loads them in batches while another one searches. Any
//! failed request, and any search without a hit, ends the run.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use formats::process::memory;
use tokio::sync::watch;
use tokio::time::Instant;

use super::disk::Usage;
use super::node::{Node, Session};
use crate::claims::Claims;
use crate::cpu;
use crate::sample::{HEAD, Medians, Sample, Seen};
use crate::table::{Table, line, preamble};
use crate::texts::corpus::Corpus;

/// Pause between two searches during the load.
const PAUSE: Duration = Duration::from_millis(50);
/// Lines of progress during the load.
const REPORTS: usize = 10;
/// The status of the indexes visits every pending document, so it is read seldom.
const SEARCHES_PER_STATUS: usize = 100;
const P99_MS_MAX: f64 = 20.0;
const LOADING_P99_MS_MAX: f64 = 100.0;
/// Longest wait for the verdicts, for each document.
const VERDICT_WAIT: Duration = Duration::from_millis(5);

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// A text file, or a folder of them, with English prose; by default invented words
    #[arg(long, value_name = "PATH")]
    english: Option<PathBuf>,
    /// Documents of 1 kB
    #[arg(long, default_value = "1000000")]
    documents: NonZeroUsize,
    /// Documents per request
    #[arg(long, default_value = "1000")]
    batch: NonZeroUsize,
    /// Searches after the load
    #[arg(long, default_value = "1000")]
    searches: NonZeroUsize,
    /// Further settings of the node, `key=value`
    #[arg(long = "set")]
    settings: Vec<String>,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("large-tenant: documents of 1 kB, loaded into one node while a client searches");
    let corpus = Arc::new(Corpus::open(plan.english.as_deref())?);
    let mut node = Node::start(&plan.settings).await?;
    let pid = node.pid()?;
    line(&format!("skep: process {pid}"));
    let (loaded, progress) = watch::channel(0);
    // A task of its own, so that making the texts of a batch adds nothing to the latency of a search.
    let searcher = search_during(node.session.another().await?, Arc::clone(&corpus), progress);
    let searcher = tokio::spawn(searcher);
    let loader = load(&mut node.session, plan, &corpus, loaded, pid);
    let ((), during) = tokio::try_join!(loader, async { searcher.await? })?;
    let judged = search_until_judged(&mut node.session, plan, &corpus);
    let wait_max = VERDICT_WAIT * plan.documents.get().max(10_000) as u32;
    let judging = tokio::time::timeout(wait_max, judged);
    let judging = judging.await.context("documents still lack their verdicts")??;
    tokio::time::sleep(cpu::INDEX_COMMIT).await;
    cpu::wait_quiet(|| cpu::used_ms(&[pid])).await?;
    node.connect().await?;
    let after = search_after(&mut node.session, plan, &corpus, pid).await?;

    let mut table = Table::new(&[&["searches", "count"], &HEAD[1..4], &["max ms"]].concat());
    let phases =
        [("during the load", &during), ("until all is judged", &judging), ("afterwards", &after)];
    for (name, sample) in phases {
        let latencies = [sample.p50_ms, sample.p99_ms, sample.p999_ms, sample.max_ms];
        let cells = latencies.map(|ms| format!("{ms:.2}")).to_vec();
        table.row([vec![name.to_owned(), sample.ops.to_string()], cells].concat());
    }
    table.print();
    let after = Medians::of(&[after]);
    line(&format!("a search after the load: {:.2} CPU-ms", after.cpu_ms_per_op));
    let usage = Usage::read(&node.skep.data(0), plan.documents.get()).await?;
    line(&format!("{}; disk {} MiB", memory_of(pid)?, usage.total_mib()));
    let mut claims = Claims::default();
    let seen = format!("{:.2} ms", after.p99_ms);
    claims.hold("p99 of searches after the load under 20 ms", after.p99_ms < P99_MS_MAX, &seen);
    let seen = format!("{:.2} ms", during.p99_ms);
    claims.hold("p99 during the load under 100 ms", during.p99_ms < LOADING_P99_MS_MAX, &seen);
    node.skep.stop().await?;
    claims.judge()
}

/// Sends the number of stored documents to `loaded` after each batch.
async fn load(
    session: &mut Session,
    plan: &Plan,
    corpus: &Corpus,
    loaded: watch::Sender<usize>,
    pid: u32,
) -> Result<()> {
    let documents = plan.documents.get();
    let step = documents.div_ceil(REPORTS);
    let begin = Instant::now();
    let before = cpu::used_ms(&[pid])?;
    for first in (0..documents).step_by(plan.batch.get()) {
        let end = documents.min(first + plan.batch.get());
        let texts: Vec<String> = (first..end).map(|number| corpus.text(number)).collect();
        session.add(&texts).await.with_context(|| format!("after {first} documents"))?;
        loaded.send_replace(end);
        if end / step > first / step || end == documents {
            let seconds = begin.elapsed().as_secs_f64();
            let cost = (cpu::used_ms(&[pid])? - before) / end as f64;
            line(&format!(
                "{end} documents in {seconds:.1} s, {cost:.3} CPU-ms each with the searches; {}",
                memory_of(pid)?
            ));
        }
    }
    Ok(())
}

/// Searches for words of the stored documents, until the load has ended.
async fn search_during(
    mut session: Session,
    corpus: Arc<Corpus>,
    mut loaded: watch::Receiver<usize>,
) -> Result<Sample> {
    loaded.changed().await?;
    let begin = Instant::now();
    let mut seen = Seen::default();
    for number in 0.. {
        let documents = *loaded.borrow();
        let took = find(&mut session, &corpus.query(number, documents)).await;
        seen.success(took.with_context(|| format!("a search in {documents} documents"))?);
        if loaded.has_changed().is_err() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(seen.sample(begin.elapsed()))
}

/// Goes on searching until all documents have their verdicts.
async fn search_until_judged(
    session: &mut Session,
    plan: &Plan,
    corpus: &Corpus,
) -> Result<Sample> {
    let begin = Instant::now();
    let mut seen = Seen::default();
    for number in 0_usize.. {
        // The lower numbers stay new for the searches afterwards.
        let query = corpus.query(plan.searches.get() + number, plan.documents.get());
        seen.success(find(session, &query).await?);
        if number.is_multiple_of(SEARCHES_PER_STATUS) && session.pending().await? == 0 {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    line(&format!("all verdicts are stored after another {:.0?}", begin.elapsed()));
    Ok(seen.sample(begin.elapsed()))
}

async fn search_after(
    session: &mut Session,
    plan: &Plan,
    corpus: &Corpus,
    pid: u32,
) -> Result<Sample> {
    let before = cpu::used_ms(&[pid])?;
    let begin = Instant::now();
    let mut seen = Seen::default();
    for number in 0..plan.searches.get() {
        seen.success(find(session, &corpus.query(number, plan.documents.get())).await?);
    }
    Ok(Sample { cpu_ms: cpu::used_ms(&[pid])? - before, ..seen.sample(begin.elapsed()) })
}

async fn find(session: &mut Session, query: &str) -> Result<Duration> {
    let since = Instant::now();
    session.search(query).await?;
    let took = since.elapsed();
    ensure!(!session.hits()?.is_empty(), "a search for {query:?} found nothing");
    Ok(took)
}

fn memory_of(pid: u32) -> Result<String> {
    let resident = memory(pid, "VmRSS:")? >> 20;
    let files = memory(pid, "RssFile:")? >> 20;
    let peak = memory(pid, "VmHWM:")? >> 20;
    Ok(format!("resident {resident} MiB, of which {files} are mapped files, peak {peak} MiB"))
}

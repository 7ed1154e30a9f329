//! A cluster grows from three nodes and shrinks again while tenants of all its shards write. Every acknowledged write
//! is read back at the end. Idle nodes of both sizes are compared with those of a default cluster at the same time.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::Args;
use client::documents::NewDocument;
use client::{Client, ClientError, Credential, Retry};
use futures::StreamExt as _;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::claims::Claims;
use crate::cpu;
use crate::idle::pss_mib;
use crate::sample::Seen;
use crate::skep::{Limits, SHARDS, Skep};
use crate::table::{Table, line, preamble};
use crate::texts::{English, stamp};

/// The nodes that stay in the cluster, and that get all requests.
const FIRST_NODES: usize = 3;
/// Largest number of tenants that are created for each shard, until every shard has one.
const TENANTS_PER_SHARD_MAX: usize = 30;
const READERS: usize = 16;
/// Largest accepted CPU time of an idle node of the large cluster, relative to one of the default cluster.
const IDLE_RATIO_MAX: f64 = 2.0;
const IDLE_HEAD: [&str; 6] =
    ["idle nodes", "shards", "% of a core each", "PSS MiB each", "% of a default node", "ratio"];
const CHANGE_HEAD: [&str; 7] = ["change", "s", "writes", "failed", "p50 ms", "p99 ms", "max ms"];

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Shards of the cluster
    #[arg(long, default_value_t = 64)]
    shards: usize,
    /// Nodes to which it grows
    #[arg(long, default_value_t = 24)]
    nodes: usize,
    /// Writes per second while it grows and shrinks
    #[arg(long, default_value = "50")]
    rate: NonZeroU32,
    /// Seconds before idle nodes are measured; after 75 their checkpoints contain all earlier writes
    #[arg(long, default_value_t = 75)]
    settle_secs: u64,
    /// Seconds for which idle nodes are measured
    #[arg(long, default_value_t = 20)]
    idle_secs: u64,
    /// Seconds that growing may take, and shrinking too
    #[arg(long, default_value_t = 1800)]
    within_secs: u64,
    /// Further settings of the nodes, `key=value`
    #[arg(long = "set")]
    settings: Vec<String>,
}

/// Stores new documents at a constant rate, for the tenants in turn.
struct Writer {
    /// A client for one tenant of each shard.
    tenants: Vec<Client>,
    english: English,
    interval: Duration,
    sent: usize,
    /// The id of the document of each acknowledged write, by the number of the write.
    acknowledged: BTreeMap<usize, String>,
    table: Table,
}

/// The outcome of one write.
struct Written {
    number: usize,
    id: Result<String, ClientError>,
    took: Duration,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    ensure!(plan.nodes > FIRST_NODES, "--nodes must be above {FIRST_NODES}");
    preamble(&format!("elastic: {} shards on 3 nodes, on {}, and on 3", plan.shards, plan.nodes));
    let within = Duration::from_secs(plan.within_secs);
    let default = Skep::start_with(FIRST_NODES, &plan.settings).await?;
    let mut skep = Skep::start_sharded(FIRST_NODES, plan.shards, &plan.settings).await?;
    let mut writer = Writer::new(&skep, plan).await?;
    let mut idle = Table::new(&IDLE_HEAD);
    idle.row(compare_idle(&skep, &default, plan).await?.cells);
    writer.during("grow", Box::pin(skep.grow(plan.nodes, within))).await?;
    let large = compare_idle(&skep, &default, plan).await?;
    idle.row(large.cells);
    let default_mib = pss_mib(&default.pids())? / FIRST_NODES as f64;
    default.stop().await?;
    writer.during("shrink", Box::pin(skep.shrink(FIRST_NODES, within))).await?;
    let lost = writer.read_back().await;

    writer.table.print();
    idle.print();
    line(&format!("a default node is one of 3 with {SHARDS} shards; it has {default_mib:.0} MiB"));
    let mut claims = Claims::default();
    let acknowledged = writer.acknowledged.len();
    let seen = format!("{} of {acknowledged}", acknowledged - lost);
    claims.hold("every acknowledged write is read back", lost == 0 && acknowledged > 0, &seen);
    let claim = "an idle node takes at most twice the CPU of a default node";
    claims.hold(claim, large.ratio <= IDLE_RATIO_MAX, &format!("{:.2}x", large.ratio));
    skep.stop().await?;
    claims.judge()
}

/// An idle node beside one of the default cluster.
struct Idle {
    /// Ratio of their CPU times.
    ratio: f64,
    /// A row below [`IDLE_HEAD`].
    cells: Vec<String>,
}

async fn compare_idle(skep: &Skep, default: &Skep, plan: &Plan) -> Result<Idle> {
    tokio::time::sleep(Duration::from_secs(plan.settle_secs)).await;
    let pids = skep.pids();
    let default_pids = default.pids();
    let time = Duration::from_secs(plan.idle_secs);
    let (ours, other) =
        tokio::try_join!(percent_each(&pids, time), percent_each(&default_pids, time))?;
    let mib = pss_mib(&pids)? / pids.len() as f64;
    let ratio = ours / other;
    line(&format!("{} idle nodes: {ours:.2} % of a core and {mib:.0} MiB each", pids.len()));
    let counts = [pids.len(), plan.shards].map(|count| count.to_string());
    let figures = [ours, mib, other, ratio].map(|figure| format!("{figure:.2}"));
    Ok(Idle { ratio, cells: counts.into_iter().chain(figures).collect() })
}

/// Mean CPU time of a process, in percent of one core.
async fn percent_each(pids: &[u32], time: Duration) -> Result<f64> {
    let before = cpu::used_ms(pids)?;
    let begin = Instant::now();
    tokio::time::sleep(time).await;
    let ms_per_second = (cpu::used_ms(pids)? - before) / begin.elapsed().as_secs_f64();
    Ok(ms_per_second / 10.0 / pids.len() as f64)
}

impl Writer {
    async fn new(skep: &Skep, plan: &Plan) -> Result<Writer> {
        Ok(Writer {
            tenants: tenants_of_all_shards(skep, plan.shards).await?,
            english: English::new()?,
            interval: Duration::from_secs(1) / plan.rate.get(),
            sent: 0,
            acknowledged: BTreeMap::new(),
            table: Table::new(&CHANGE_HEAD),
        })
    }

    /// Writes until `change` is done, without waiting for responses, and adds a row to the table.
    async fn during(
        &mut self,
        name: &str,
        mut change: impl Future<Output = Result<()>> + Unpin,
    ) -> Result<()> {
        let begin = Instant::now();
        let mut ticks = tokio::time::interval(self.interval);
        let mut writes = JoinSet::new();
        loop {
            tokio::select! {
                done = &mut change => break done?,
                _ = ticks.tick() => self.send(&mut writes),
            }
        }
        let took = begin.elapsed();
        let sample = self.record(writes.join_all().await).sample(took);
        let complaint = sample.complaint().unwrap_or_else(|| "no errors".to_owned());
        line(&format!("{name}: done in {:.1} s, {complaint}", sample.seconds));
        let mut row = vec![name.to_owned(), format!("{:.1}", sample.seconds)];
        row.extend([sample.ops + sample.errors, sample.errors].map(|count| count.to_string()));
        row.extend([sample.p50_ms, sample.p99_ms, sample.max_ms].map(|ms| format!("{ms:.1}")));
        self.table.row(row);
        Ok(())
    }

    /// Sends the next write once, so that no retry hides a failure.
    fn send(&mut self, writes: &mut JoinSet<Written>) {
        let number = self.sent;
        self.sent += 1;
        let client = self.tenant(number).clone().with_retry(Retry::NO_RETRY);
        let document = NewDocument::of(self.text(number));
        writes.spawn(async move {
            let since = Instant::now();
            let id = client.create_document(&document).await.map(|answer| answer.body.id);
            Written { number, id, took: since.elapsed() }
        });
    }

    fn record(&mut self, writes: Vec<Written>) -> Seen {
        let mut seen = Seen::default();
        for Written { number, id, took } in writes {
            match id {
                Ok(id) => {
                    seen.success(took);
                    self.acknowledged.insert(number, id);
                }
                Err(error) => seen.error(|| error.to_string()),
            }
        }
        seen
    }

    /// Prints each acknowledged write that cannot be read with its text, and returns their number.
    async fn read_back(&self) -> usize {
        let reads = self.acknowledged.iter().map(|(number, id)| self.check(*number, id));
        let mut reads = futures::stream::iter(reads).buffer_unordered(READERS);
        let mut lost = 0;
        while let Some(read) = reads.next().await {
            if let Err(error) = read {
                line(&format!("LOST: {error:#}"));
                lost += 1;
            }
        }
        lost
    }

    async fn check(&self, number: usize, id: &str) -> Result<()> {
        match self.tenant(number).document(id, None).await {
            Ok(found) if found.body.text == Some(self.text(number)) => Ok(()),
            Ok(_) => bail!("{id} has another text"),
            Err(error) => bail!("{id}: {error}"),
        }
    }

    fn tenant(&self, number: usize) -> &Client {
        &self.tenants[number % self.tenants.len()]
    }

    fn text(&self, number: usize) -> String {
        self.english.text(&stamp(number as u64), number)
    }
}

/// Creates tenants until every shard has one. Their clients are spread over the nodes.
async fn tenants_of_all_shards(skep: &Skep, shards: usize) -> Result<Vec<Client>> {
    let urls = skep.urls();
    let mut clients = BTreeMap::new();
    for number in 0..shards * TENANTS_PER_SHARD_MAX {
        let tenant = skep.tenant(&format!("bench {number}"), Limits::None).await?;
        let url = urls[number % urls.len()].clone();
        clients.insert(tenant.shard, Client::new(vec![url], Credential::key(tenant.key))?);
        if clients.len() == shards {
            return Ok(clients.into_values().collect());
        }
    }
    bail!("only {} of {shards} shards got a tenant", clients.len())
}

//! A node with a long history beside an empty one: memory, time to start, reads and admissions.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use client::{Call, Client, Credential, List, all_pages};
use serde_json::Value;
use tokio::time::Instant;

use crate::load::{Cycle, Loop, request};
use crate::replicas::process::wall;
use crate::sample::{HEAD, Medians, Sample};
use crate::scale::memory::resident_kib;
use crate::skep::{Limits, Skep, Tenant};
use crate::table::{Table, line, preamble};

pub(crate) mod writer;

/// With this many tenants, nearly every shard has some.
const TENANTS: u64 = 32;
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(3);
/// Different reads of one kind.
const READS: u64 = 50_000;

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Finished jobs, or with --audit records of the audit
    #[arg(long, default_value_t = 10_000_000)]
    rows: u64,
    /// Rows that are written after the measurements
    #[arg(long, default_value_t = 5_000_000)]
    more: u64,
    #[arg(long)]
    audit: bool,
}

struct Node {
    skep: Skep,
    tenants: Vec<Tenant>,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("history: one node with millions of rows, and an empty one");
    let mut full = Node::start().await?;
    let began = wall().0;
    full.write(plan, 0, plan.rows).await?;
    let written = began..wall().0;
    let start = Instant::now();
    full.skep.start_again(0)?;
    full.skep.wait_ready(0, Duration::from_secs(120)).await?;
    line(&format!("ready {:.2?} after its start", start.elapsed()));

    let mut table = Table::new(&[&["request"], &HEAD[..]].concat());
    let mut row = |name: &str, rounds: &[Sample]| {
        table.row([&[name.to_owned()], &Medians::of(rounds).cells()[..]].concat());
        rounds.iter().find_map(Sample::complaint).map_or(Ok(()), |why| Err(anyhow::anyhow!(why)))
    };
    if plan.audit {
        let since = || protocol::Time(rand::random_range(written.clone()));
        row(
            "50 records since a random time",
            &[full.read(|| format!("/v1/audit?since={}", since())).await?],
        )?;
    } else {
        let job = || protocol::JobId(rand::random_range(0..plan.rows / TENANTS).into());
        row("a random job", &[full.read(|| format!("/v1/jobs/{}", job())).await?])?;
        row("the 50 oldest jobs", &[full.read(|| "/v1/jobs".to_owned()).await?])?;
    }
    let route = if plan.audit { "/v1/audit" } else { "/v1/jobs" };
    full.search(route, plan.rows / TENANTS).await?;
    let empty = Node::start().await?;
    let (mut with, mut without) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        with.push(full.scan().await?);
        without.push(empty.scan().await?);
    }
    row("cached scan", &with)?;
    row("cached scan, empty node", &without)?;
    table.print();
    line(&format!(
        "scans beside the empty node: {}",
        Medians::of(&with).ratio(&Medians::of(&without))
    ));
    let pid = full.skep.pids().pop().context("the node has ended")?;
    line(&format!("{} MiB after these requests", resident_kib(pid)? >> 10));
    empty.skep.stop().await?;
    full.write(plan, plan.rows, plan.rows + plan.more).await?;
    full.skep.stop().await
}

impl Node {
    async fn start() -> Result<Self> {
        let (skep, mut tenants) = (Skep::start_with(1, &[]).await?, Vec::new());
        for number in 0..TENANTS {
            tenants.push(skep.tenant(&format!("bench {number}"), Limits::Vast).await?);
        }
        Ok(Self { skep, tenants })
    }

    /// Stops the node and runs the writer on its directory.
    async fn write(&self, plan: &Plan, from: u64, to: u64) -> Result<()> {
        self.skep.end(0).await?;
        let mut writer = tokio::process::Command::new(std::env::current_exe()?);
        writer.arg("history-writer").arg(self.skep.data(0));
        writer
            .args([from, to].map(|rows| (rows / TENANTS).to_string()))
            .args(plan.audit.then_some("--audit"));
        ensure!(writer.kill_on_drop(true).status().await?.success(), "the writer failed");
        Ok(())
    }

    async fn read(&self, target: impl Fn() -> String) -> Result<Sample> {
        let address = self.skep.address(0);
        let get = |tenant: &Tenant| {
            request(&format!("GET {}", target()), &address, Some(&tenant.key), None)
        };
        let cycle = || self.tenants.iter().cycle().take(READS as usize).map(get).collect();
        self.load(vec![cycle(), cycle()]).await
    }

    /// Looks for a word that no row of a tenant has: without the index, while it is built, and with it.
    async fn search(&self, route: &'static str, rows: u64) -> Result<()> {
        let client = Client::new(self.skep.urls(), Credential::key(&self.tenants[0].key))?;
        for (name, consistency) in [
            ("without the index", Some("stale")),
            ("first", None),
            ("second", None),
            ("third", None),
        ] {
            let began = Instant::now();
            let page = async |cursor: Option<&str>| {
                let call =
                    Call::get(route).query("q", Some("needle")).query("consistency", consistency);
                client.json::<List<Value>>(call.query("cursor", cursor)).await
            };
            all_pages(page).await?;
            line(&format!("search in {rows} rows, {name}: {:.1?}", began.elapsed()));
            tokio::time::sleep(2 * began.elapsed()).await;
        }
        Ok(())
    }

    /// Each scan is admitted, metered and audited by a log entry.
    async fn scan(&self) -> Result<Sample> {
        let (address, body) = (self.skep.address(0), r#"{"docs":[{"id":"a","content":"hello"}]}"#);
        let scan = |tenant: &Tenant| {
            [request("POST /v1/scan", &address, Some(&tenant.key), Some(body))].into()
        };
        self.load(self.tenants.iter().map(scan).collect()).await
    }

    async fn load(&self, cycles: Vec<Cycle>) -> Result<Sample> {
        let (address, pids) = (&self.skep.address(0), &self.skep.pids());
        Loop { address, cycles, lead_in: Duration::ZERO, time: ROUND, pids }.run().await
    }
}

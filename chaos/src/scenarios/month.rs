//! A monthly quota and a budget are spent by many clients that retry, while owners die. Every unit is spent once, and
//! the limit is never exceeded.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::limits::Check;
use client::scan::Document;
use client::{Client, ClientError, Credential, Meta, Retry};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::{Run, TestTenant};
use crate::history::{ExpectedUsage, Used};
use crate::live::{Live, READY_WITHIN};

const NODES: usize = 3;
const CLIENTS: u64 = 50;
const UNITS_MAX: u64 = 7;
/// One cent in millionths of a dollar.
const CENT: u64 = 10_000;
/// Pause between two requests of a client, so that several owners die before the quota is used up.
const PAUSE: Duration = Duration::from_millis(250);
const KILL_EVERY: Duration = Duration::from_secs(2);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Retries with the same idempotency key on another node, but gives up before every fault is over, so that some
/// outcomes stay unknown.
const IMPATIENT: Retry = Retry {
    tries_max: 3,
    deadline: Duration::from_secs(4),
    pause: Duration::from_millis(50),
    pause_max: Duration::from_millis(200),
};

/// The limit that a client spends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SpendKind {
    /// Units of `per_month`, spent by limit checks.
    Units,
    /// Cents of `budget`, spent by scans at one cent per document.
    Cents,
}

/// Totals of one client or of all: acknowledged units, units with an unknown outcome, and refused requests.
#[derive(Default)]
struct Spent {
    acked: u64,
    unknown: u64,
    refused: u64,
    /// Expected usage by the billed requests.
    billed: ExpectedUsage,
}

pub(crate) async fn run(run: &Run, units: u64) -> Result<()> {
    let mut live = Live::start(NODES, &[]).await?;
    let done = async {
        for kind in [SpendKind::Units, SpendKind::Cents] {
            Box::pin(play(run, &mut live, kind, units)).await?;
        }
        live.ensure_equal().await
    };
    let done = done.await;
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, kind: SpendKind, units: u64) -> Result<()> {
    let terms = match kind {
        SpendKind::Units => json!({ "per_month": units }),
        // Cached documents cost the same, because a failed attempt may have scored them already.
        SpendKind::Cents => {
            json!({ "budget": units, "unit_price_micros": CENT, "cached_price_micros": CENT })
        }
    };
    let tenant = TestTenant::create_on(live, &format!("{kind:?}").to_lowercase(), &terms).await?;
    let over = Arc::new(AtomicBool::new(false));
    let began = Instant::now();
    let spenders = (0..CLIENTS).map(|number| {
        let mut urls = live.cluster.urls();
        urls.rotate_left(number as usize % NODES);
        let client = Client::new(urls, Credential::key(&tenant.key))?;
        let client = client.with_retry(IMPATIENT).with_timeout(ATTEMPT_TIMEOUT);
        let dice = StdRng::seed_from_u64(run.seed ^ number);
        Ok(tokio::spawn(spend(client, kind, number, dice, Arc::clone(&over))))
    });
    let spenders = spenders.collect::<Result<Vec<_>>>()?;
    let mut kills = 0;
    while !over.load(Ordering::Relaxed) {
        tokio::time::sleep(KILL_EVERY).await;
        let owner = tenant.owner(live).await?;
        live.cluster.kill(owner).await?;
        live.cluster.start(owner)?;
        live.cluster.wait_ready(owner, READY_WITHIN).await?;
        kills += 1;
    }
    let mut all = Spent::default();
    for spent in try_join_all(spenders).await? {
        let Spent { acked, unknown, refused, billed } = spent?;
        all.acked += acked;
        all.unknown += unknown;
        all.refused += refused;
        all.billed.add(billed);
    }
    live.restart_all().await?;
    let usage = tenant.client(live)?.usage().await?;
    let used = match kind {
        SpendKind::Units => units - usage.quota_remaining.context("a month without a limit")?,
        SpendKind::Cents => usage.cost.as_ref().context("no cost")?.amount_minor.cast_unsigned(),
    };
    ensure!(used <= units, "{used} of {units} were spent");
    ensure!(
        (all.acked..=all.acked + all.unknown).contains(&used),
        "{used} were spent, {} acknowledged and {} unknown",
        all.acked,
        all.unknown
    );
    run.report.summary(&format!(
        "quota: {used} of {units} {kind:?} spent in {} s under {kills} kills: {} acknowledged, {} of {} unknown \
         ones had been spent, {} requests refused",
        began.elapsed().as_secs(),
        all.acked,
        used - all.acked,
        all.unknown,
        all.refused,
    ));
    run.report.summary(&format!("quota: {}", tenant.settle(live, &all.billed, run.seed).await?));
    Ok(())
}

/// Spends until not even one unit is left.
async fn spend(
    client: Client,
    kind: SpendKind,
    number: u64,
    mut dice: StdRng,
    over: Arc<AtomicBool>,
) -> Result<Spent> {
    let mut spent = Spent::default();
    let mut ticks = tokio::time::interval(PAUSE);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut asked = 0;
    while !over.load(Ordering::Relaxed) {
        ticks.tick().await;
        asked += 1;
        let units = dice.random_range(1..=UNITS_MAX);
        // A limit check is not counted as a call, whatever it spends.
        let calls = u64::from(kind == SpendKind::Cents);
        let billed = Used { calls, documents: units * calls };
        match pay(&client, kind, units, &format!("{number}-{asked}")).await {
            Ok(meta) => {
                spent.acked += units;
                spent.billed.acked.add(billed);
                spent.billed.requests.extend(meta.request_id);
            }
            Err(ClientError::Problem(problem)) if matches!(problem.status, 402 | 429) => {
                let code = if kind == SpendKind::Units { "quota_exceeded" } else { "plan_limit" };
                ensure!(problem.code == code, "{}", problem.code);
                spent.refused += 1;
                if units == 1 {
                    over.store(true, Ordering::Relaxed);
                }
            }
            Err(failure) if failure.status().is_none_or(|status| status >= 500) => {
                // Even if the last attempt was certainly not applied, an earlier one may have been.
                spent.unknown += units;
                spent.billed.unknown.add(billed);
            }
            Err(error) => return Err(error).context("an answer that no fault explains"),
        }
    }
    Ok(spent)
}

/// Spends `units` with one request; `name` is unique to it.
async fn pay(
    client: &Client,
    kind: SpendKind,
    units: u64,
    name: &str,
) -> Result<Meta, ClientError> {
    let key = client::new_idempotency_key();
    match kind {
        SpendKind::Units => {
            let check = Check { units, policy: Some("per_month") };
            Ok(client.check_limits(check, Some(&key)).await?.meta)
        }
        SpendKind::Cents => {
            let text = |i| format!("Page {i} of letter {name}: nothing new.");
            let page = |i| Document::new(format!("p{i}"), text(i));
            let documents: Vec<_> = (0..units).map(page).collect();
            Ok(client.scan(&documents, Some(&key)).await?.meta)
        }
    }
}

//! Checks that a node of another region keeps nothing of a tenant, and that a standby neither slows writes nor falls
//! behind. The times need an optimised build.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use client::documents::NewDocument;
use client::{Client, Credential, Retry, new_idempotency_key};
use tests::residency::Outsider;
use tokio::task::JoinSet;

use super::layout::{self, Layout, REGIONS, THIRD};
use crate::scenarios::Run;
use crate::sites;

/// Writes a second. All nodes share the cores and the disk of this machine, so at the full rate the standby takes from
/// the voters what it would not take on a machine of its own. The times are judged at the light rate.
const LIGHT_RATE: u32 = 50;
const FULL_RATE: u32 = 500;
const PHASE: Duration = Duration::from_secs(8);
/// Pairs of phases with and without the standby. They alternate, because the tenants grow.
const PAIRS: usize = 4;
/// Time for the indexes to catch up between two phases.
const PAUSE: Duration = Duration::from_secs(2);
const RATIO_MAX: f64 = 1.2;
const LAG_MS_MAX: u64 = 1_000;
const LAG_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) async fn run(run: &Run) -> Result<()> {
    if !sites::is_isolated() {
        return layout::run_isolated(run, "standby").await;
    }
    let layout = Layout::start().await?;
    let done = Box::pin(play(run, &layout)).await;
    layout.live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, layout: &Layout) -> Result<()> {
    let key = layout.define().await?;
    // The second region is like the first, and has no standby.
    let plain_key = layout.define_alone(REGIONS[1]).await?;
    layout.balanced().await?;
    let cluster = &layout.live.cluster;
    let serving = Vec::from_iter(layout::nodes_of(0).map(|node| cluster.name(node)));
    let outsider = Outsider {
        url: &cluster.url(THIRD),
        data: &cluster.data(THIRD),
        key: &key,
        serving: &serving,
    };
    let routes = outsider.check().await?;
    run.report.summary(&format!(
        "residency: {routes} routes relayed; the node kept and computed nothing"
    ));

    let client = |site, key: &str| {
        let url = cluster.url(layout::nodes_of(site).start);
        anyhow::Ok(Client::new(vec![url], Credential::key(key))?.with_retry(Retry::NO_RETRY))
    };
    let clients = [client(1, &plain_key)?, client(0, &key)?];
    let (ratio, _) = compare(run, layout, &clients, LIGHT_RATE).await?;
    let (_, lag_ms) = compare(run, layout, &clients, FULL_RATE).await?;
    ensure!(
        ratio <= RATIO_MAX && lag_ms < LAG_MS_MAX,
        "at most {RATIO_MAX} times and {LAG_MS_MAX} ms are allowed"
    );
    Ok(())
}

/// Writes to the tenants without and with a standby in turn. Returns the ratio of the medians, and the largest lag.
async fn compare(
    run: &Run,
    layout: &Layout,
    clients: &[Client; 2],
    rate: u32,
) -> Result<(f64, u64)> {
    let mut times = [Vec::new(), Vec::new()];
    let mut lags = Vec::new();
    for phase in 0..2 * PAIRS {
        let has_standby = (phase + phase / 2) % 2 == 0;
        tokio::time::sleep(PAUSE).await;
        let before = epochs(layout).await?;
        let took = tokio::select! {
            took = write(&clients[usize::from(has_standby)], rate) => took?,
            Err(error) = watch_lag(layout, &mut lags), if has_standby => return Err(error),
        };
        ensure!(epochs(layout).await? == before, "a group has had an election under the load");
        run.report.line(&format!("standby {has_standby}: {}", percentiles(took.clone()).1));
        times[usize::from(has_standby)].extend(took);
    }
    let [(without, plain), (with, followed)] = times.map(percentiles);
    let ratio = with.as_secs_f64() / without.as_secs_f64();
    lags.sort_unstable();
    let most = *lags.last().context("no lag was read")?;
    run.report.summary(&format!(
        "standby: {rate} writes a second take {followed}, and {plain} without it: {ratio:.2} times; no election; \
         lag p50 {} ms, at most {most} ms of {}",
        lags[lags.len() / 2],
        lags.len(),
    ));
    Ok((ratio, most))
}

/// Sends writes at a fixed rate, whether earlier ones are answered or not, and returns their times.
async fn write(client: &Client, rate: u32) -> Result<Vec<Duration>> {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / rate);
    let mut writes = JoinSet::new();
    for _ in 0..PHASE.as_secs() * u64::from(rate) {
        ticks.tick().await;
        let client = client.clone();
        writes.spawn(async move {
            let began = Instant::now();
            client
                .create_document(&NewDocument::of(new_idempotency_key()))
                .await
                .map(|_| began.elapsed())
        });
    }
    Ok(writes.join_all().await.into_iter().collect::<Result<_, _>>()?)
}

/// Reads the lag until that fails.
async fn watch_lag(layout: &Layout, lags: &mut Vec<u64>) -> Result<()> {
    loop {
        let regions = layout.admin.regions().await?.body.data;
        lags.push(regions.first().and_then(|region| region.lag_ms).context("the lag is unknown")?);
        tokio::time::sleep(LAG_INTERVAL).await;
    }
}

async fn epochs(layout: &Layout) -> Result<Vec<serde_json::Value>> {
    let view = layout.live.cluster.admin_of(THIRD)?.cluster().await?.body;
    Ok(view.shards.into_iter().map(|shard| shard.epoch).collect())
}

/// The median, and a text with it and the 99th percentile.
fn percentiles(mut times: Vec<Duration>) -> (Duration, String) {
    times.sort_unstable();
    let median = times[times.len() / 2];
    (median, format!("p50 {median:.2?}, p99 {:.1?}", times[times.len() * 99 / 100]))
}

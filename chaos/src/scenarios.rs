//! The scenarios, one file each, and what they share.

pub(crate) mod concurrency;
pub(crate) mod crash_all;
pub(crate) mod crash_one;
pub(crate) mod damage;
pub(crate) mod events;
pub(crate) mod fair;
pub(crate) mod fsync_order;
pub(crate) mod give_way;
pub(crate) mod greedy;
pub(crate) mod grow;
pub(crate) mod job_owner;
pub(crate) mod lasting;
pub(crate) mod month;
pub(crate) mod move_kills;
pub(crate) mod nights;
pub(crate) mod once;
pub(crate) mod partition;
pub(crate) mod power_cut;
pub(crate) mod rate;
pub(crate) mod regions;
pub(crate) mod restart_all;
pub(crate) mod revoke;
pub(crate) mod rolling;
pub(crate) mod uneven;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use client::tenants::{NewTenant, Overrides, unlimited};
use client::{Client, Credential};
use serde_json::Value;

use crate::history::{ExpectedUsage, RoundStats};
use crate::live::Live;
use crate::report::Report;
use crate::workloads::{Working, Writers};
use crate::{audit, checks};

/// Options that all scenarios of a run share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Run {
    pub(crate) seed: u64,
    pub(crate) report: Report,
    pub(crate) keep: bool,
}

/// Fails if a client waited longer than `most`.
fn hold(longest: Duration, most: Duration) -> Result<()> {
    ensure!(longest <= most, "a client waited {longest:?}, {most:?} are allowed");
    Ok(())
}

/// Pause between two checks of a condition; short compared with every time limit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until `enough` returns true, for at most `within`.
async fn written(
    what: &str,
    within: Duration,
    working: &Working,
    mut enough: impl FnMut() -> bool,
) -> Result<()> {
    let began = Instant::now();
    while !enough() {
        ensure!(began.elapsed() < within, "{what} did not happen within {within:?}");
        if working.ensure_writing().is_err() {
            // The error of the writer follows when the scenario pauses the writers.
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Starts the writers, and waits until each has had a write acknowledged.
async fn begin_writes(writers: Writers, stats: &Arc<RoundStats>) -> Result<Working> {
    const WITHIN: Duration = Duration::from_secs(30);
    let shards = writers.shards();
    let working = writers.begin(stats);
    written("a round's first writes", WITHIN, &working, || stats.acks_min(&shards) >= 1).await?;
    Ok(working)
}

/// Pauses the writers, and checks that their acknowledged writes are there and that all replicas are equal.
async fn check_writes(
    live: &Live,
    working: Working,
    stats: &RoundStats,
) -> Result<(Writers, String)> {
    let mut writers = working.rest().await?;
    checks::ledgers(&mut writers).await?;
    live.ensure_alive()?;
    live.ensure_equal().await?;
    Ok((writers, format!("{}, lost 0", stats.counts().summary())))
}

/// Creates or replaces a plan.
async fn put_plan(live: &Live, name: &str, terms: &Value) -> Result<()> {
    live.cluster.admin()?.put_plan(name, terms, None, &client::new_idempotency_key()).await?;
    Ok(())
}

/// A tenant that a scenario has created.
pub(crate) struct TestTenant {
    pub(crate) id: String,
    pub(crate) key: String,
}

impl TestTenant {
    /// Creates a tenant that has only these limits.
    pub(crate) async fn create(
        live: &Live,
        name: &str,
        limits: &[(&str, u64)],
    ) -> Result<TestTenant> {
        let mut overrides = unlimited();
        overrides.extend(limits.iter().map(|&(limit, most)| (limit.to_owned(), Some(most))));
        Self::make(live, name, "enterprise", Some(overrides)).await
    }

    /// Creates a plan that has only these limits, and a tenant on it.
    pub(crate) async fn create_on(live: &Live, plan: &str, terms: &Value) -> Result<TestTenant> {
        put_plan(live, plan, terms).await?;
        Self::make(live, plan, plan, None).await
    }

    async fn make(
        live: &Live,
        name: &str,
        plan: &str,
        overrides: Option<Overrides>,
    ) -> Result<TestTenant> {
        let wanted = NewTenant { name: name.to_owned(), plan: Some(plan.to_owned()), overrides };
        let made = live
            .cluster
            .admin()?
            .create_tenant(&wanted, &client::new_idempotency_key())
            .await?
            .body;
        let key = made.api_key.context("a new tenant came without a key")?;
        Ok(TestTenant { id: made.id, key })
    }

    /// A client for all nodes with the tenant's API key, which retries for a long time.
    pub(crate) fn client(&self, live: &Live) -> Result<Client> {
        Ok(Client::new(live.cluster.urls(), Credential::key(&self.key))?)
    }

    /// Index of the node that owns the tenant's shard, according to a live node.
    pub(crate) async fn owner(&self, live: &Live) -> Result<usize> {
        let usage = self.client(live)?.usage().await?;
        let name = usage.meta.owner.context("an answer without Skep-Owner")?;
        live.cluster.index_of(&name).context("an owner that is no node")
    }

    /// Checks a tenant at the end of a scenario: its usage and its audit match the responses to its clients.
    pub(crate) async fn settle(
        &self,
        live: &Live,
        tally: &ExpectedUsage,
        seed: u64,
    ) -> Result<String> {
        let usage = checks::usage(&self.client(live)?, tally).await?;
        let audit = audit::verified(live, self, &tally.requests, seed).await?;
        Ok(format!("{usage}; {audit}"))
    }
}

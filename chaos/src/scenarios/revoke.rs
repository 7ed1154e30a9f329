//! After the acknowledgement of a revocation or a suspension, every node refuses the key, even a node that was stopped
//! or partitioned meanwhile.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use client::keys::NewKey;
use client::tenants::Deleted;
use client::{Call, Client, ClientError, Credential, Retry};
use futures::future::try_join_all;
use launch::{Probe, until};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, TestTenant};
use crate::history::ExpectedUsage;
use crate::live::Live;
use crate::proxies::LinkFault;

const NODES: usize = 3;
/// Longest time for which a node may use its key cache without contact to the owner.
const LEASE: Duration = Duration::from_secs(2);
/// Additional time on a host that runs all nodes and their clients.
const SCHEDULING: Duration = Duration::from_millis(600);
/// Largest number of faults. Each takes the time of a lease or an election, so further rounds revoke more keys per
/// fault instead.
const FAULTS_MAX: u32 = 25;
const CUT_ROUNDS_ONE_OF: u32 = 20;
/// Smallest number of requests to a partitioned node after the acknowledgement, and their time limits.
const PARTITION_CHECKS: u32 = 40;
const PARTITION_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
const CUT_TIMEOUT: Duration = Duration::from_secs(3);
/// Short pauses between retries while a shard has no owner.
const RETRY: Retry = Retry {
    tries_max: 600,
    deadline: Duration::from_secs(15),
    pause: Duration::from_millis(25),
    pause_max: Duration::from_millis(25),
};
const HEALTHY_P99: Duration = Duration::from_millis(50);
/// Time limit until a node refuses the key. A node that was stopped during an election may need another one.
const REFUSED_WITHIN: Duration = Duration::from_secs(10);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The fault to inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Fault {
    /// No fault
    None,
    /// SIGSTOP of a node that has cached the key, until after the acknowledgement
    Stop,
    /// Partition a node that has cached the key from its peers until after the acknowledgement
    Cut,
}

pub(crate) async fn run(run: &Run, fault: Option<Fault>, rounds: u32) -> Result<()> {
    if fault != Some(Fault::Cut) {
        let live = Live::start(NODES, &[]).await?;
        let done = Box::pin(play(run, &live, fault, rounds)).await;
        live.end(done, run.keep, run.report).await?;
    }
    if fault.is_none_or(|fault| fault == Fault::Cut) {
        // Among all faults, partitions get only a small part of the rounds.
        let rounds = if fault.is_some() { rounds } else { rounds / CUT_ROUNDS_ONE_OF };
        let live = Live::start_wired(NODES).await?;
        let done = Box::pin(cut_off(run, &live, rounds.max(1))).await;
        live.end(done, run.keep, run.report).await?;
    }
    Ok(())
}

async fn play(run: &Run, live: &Live, fault: Option<Fault>, rounds: u32) -> Result<()> {
    let tenant = TestTenant::create(live, "revoke", &[]).await?;
    if fault.is_none_or(|fault| fault == Fault::None) {
        healthy(run, live, &tenant, rounds).await?;
    }
    if fault.is_none_or(|fault| fault == Fault::Stop) {
        frozen(run, live, &tenant, rounds).await?;
    }
    let books = tenant.settle(live, &ExpectedUsage::default(), run.seed).await?;
    run.report.summary(&format!("revoke: {books}"));
    live.ensure_equal().await
}

async fn healthy(run: &Run, live: &Live, tenant: &TestTenant, rounds: u32) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut times = Vec::new();
    for number in 1..=rounds {
        let through = dice.random_range(0..NODES);
        let took = round(live, tenant, through).await;
        times.push(took.with_context(|| format!("round {number} of {rounds}"))?);
    }
    times.sort_unstable();
    let at = |share: usize| times[(times.len() - 1) * share / 100];
    run.report.summary(&format!(
        "revoke: {rounds} rounds, 0 accepted after the acknowledgement on {NODES} nodes; it took p50 {:?}, p99 {:?}, \
         max {:?}",
        at(50),
        at(99),
        at(100),
    ));
    let warm = rounds >= 100;
    ensure!(!warm || at(99) <= HEALTHY_P99, "p99 of a revocation is {:?}", at(99));
    let mut suspensions = 0;
    while suspensions < rounds.div_ceil(20) {
        suspend(live, tenant, suspensions as usize % NODES).await?;
        suspensions += 1;
    }
    run.report.summary(&format!(
        "suspend and resume: {suspensions} rounds, each in force on all nodes at once"
    ));
    Ok(())
}

async fn round(live: &Live, tenant: &TestTenant, through: usize) -> Result<Duration> {
    let (id, key) = warm_key(live, tenant).await?;
    let took = revoke(live, tenant, through, id).await?;
    for node in 0..NODES {
        ensure_refused(live, node, &key).await?;
    }
    Ok(took)
}

/// Creates a key and puts it into the key cache of every node.
async fn warm_key(live: &Live, tenant: &TestTenant) -> Result<(u64, String)> {
    let own = Client::new(live.cluster.urls(), Credential::key(&tenant.key))?;
    let wanted = NewKey { name: "short lived".to_owned(), ..NewKey::default() };
    let made = own.create_key(&wanted, &client::new_idempotency_key()).await?.body;
    let key = made.api_key.context("a new key came without its text")?;
    for node in 0..NODES {
        let checked = of_node(live, node, &key)?.check_limits(one(), None).await;
        checked.with_context(|| format!("node {node} with a new key"))?;
    }
    Ok((made.key_id, key))
}

fn one() -> client::limits::Check<'static> {
    client::limits::Check { units: 1, policy: None }
}

/// Creates keys that are in the key cache of every node.
async fn warm_keys(live: &Live, tenant: &TestTenant, count: u32) -> Result<Vec<(u64, String)>> {
    let mut keys = Vec::new();
    for _ in 0..count {
        keys.push(warm_key(live, tenant).await?);
    }
    Ok(keys)
}

/// Number of faults, and number of keys that are revoked during each.
fn in_faults(rounds: u32) -> (u32, u32) {
    let faults = rounds.clamp(1, FAULTS_MAX);
    (faults, rounds.div_ceil(faults))
}

/// Revokes all keys at once. Returns the longest time of a revocation.
async fn revoke_all(
    live: &Live,
    tenant: &TestTenant,
    through: usize,
    keys: &[(u64, String)],
) -> Result<Duration> {
    let revoked = keys.iter().map(|(id, _)| revoke(live, tenant, through, *id));
    Ok(longest(&try_join_all(revoked).await?))
}

async fn revoke(live: &Live, tenant: &TestTenant, through: usize, id: u64) -> Result<Duration> {
    let client = of_node(live, through, &tenant.key)?.with_retry(RETRY);
    // With an idempotency key, because a partitioned owner leaves the outcome of the first attempt unknown.
    let call = Call::delete("/v1/keys").segment(id.to_string());
    let call = call.idempotency_key(client::new_idempotency_key());
    let began = Instant::now();
    let _: client::Answer<Deleted> = client.json(call).await?;
    Ok(began.elapsed())
}

/// Waits until a node refuses the key with 401. Before that it may answer that it has no owner, but it must never
/// accept the key.
async fn ensure_refused(live: &Live, node: usize, key: &str) -> Result<()> {
    let client = of_node(live, node, key)?;
    until("the refusal of a revoked key", REFUSED_WITHIN, async || {
        Ok(match client.check_limits(one(), None).await {
            Err(ClientError::Problem(problem)) if problem.status == 401 => Probe::Done(Ok(())),
            Err(ClientError::Problem(problem)) if problem.status >= 500 => {
                Probe::NotYet(problem.detail)
            }
            other => Probe::Done(Err(anyhow!("node {node} took a revoked key: {other:?}"))),
        })
    })
    .await?
}

/// Stops a node that has cached the keys while they are revoked through another one. The node is asked as soon as it
/// continues.
async fn frozen(run: &Run, live: &Live, tenant: &TestTenant, rounds: u32) -> Result<()> {
    let (faults, count) = in_faults(rounds);
    let mut worst = Duration::ZERO;
    let mut dice = StdRng::seed_from_u64(run.seed);
    for number in 1..=faults {
        let owner = tenant.owner(live).await?;
        // The owner is left out: it would have to be replaced first, which is another scenario.
        let sleeper = (owner + dice.random_range(1..NODES)) % NODES;
        let through = (0..NODES).find(|&node| node != sleeper).context("no node left")?;
        let keys = warm_keys(live, tenant, count).await?;
        live.cluster.freeze(sleeper);
        let took = revoke_all(live, tenant, through, &keys).await;
        live.cluster.thaw(sleeper);
        let took = took.with_context(|| format!("round {number} of {faults}"))?;
        worst = worst.max(took);
        try_join_all(keys.iter().map(async |(_, key)| {
            ensure_refused(live, sleeper, key).await?;
            ensure_refused(live, through, key).await
        }))
        .await?;
    }
    run.report.summary(&format!(
        "revoke beside a node that sleeps: {} keys in {faults} rounds, 0 accepted after it woke; the longest \
         took {worst:?}",
        faults * count,
    ));
    ensure!(worst <= LEASE + SCHEDULING, "a revocation took {worst:?}");
    Ok(())
}

/// Partitions a node that has cached the keys, the owner or another one, while they are revoked through another node.
/// It is asked from the acknowledgement on.
async fn cut_off(run: &Run, live: &Live, rounds: u32) -> Result<()> {
    let tenant = TestTenant::create(live, "revoke", &[]).await?;
    let (faults, count) = in_faults(rounds);
    let mut dice = StdRng::seed_from_u64(run.seed);
    // Times with a partitioned node that only cached the keys, and with a partitioned owner.
    let mut times = [Vec::new(), Vec::new()];
    let mut hung = 0;
    for number in 1..=faults {
        let owner = tenant.owner(live).await?;
        let victim = dice.random_range(0..NODES);
        let kind = if dice.random() { LinkFault::Silent } else { LinkFault::Broken };
        let what =
            format!("round {number} of {faults}: {kind:?} cut of node {victim}, owner {owner}");
        let keys = warm_keys(live, &tenant, count).await?;
        live.proxies()?.cut(victim, kind);
        let took = revoke_all(live, &tenant, (victim + 1) % NODES, &keys).await;
        let took = took.with_context(|| what.clone())?;
        hung += ensure_never(live, victim, &keys).await.with_context(|| what.clone())?;
        live.proxies()?.heal(victim)?;
        for node in 0..NODES {
            let refused = keys.iter().map(|(_, key)| ensure_refused(live, node, key));
            try_join_all(refused).await.with_context(|| what.clone())?;
        }
        times[usize::from(victim == owner)].push(took);
        run.report.line(&format!("{what}: {count} keys revoked after {took:?}"));
    }
    run.report.summary(&format!(
        "revoke beside a node that is cut off: {} keys in {faults} rounds, {} of them with the owner, 0 of {} \
         requests there accepted from the acknowledgement on ({hung} not answered in {CUT_TIMEOUT:?}); the \
         longest took {:?} with another node and {:?} with the owner",
        faults * count,
        times[1].len(),
        faults * PARTITION_CHECKS.max(count),
        longest(&times[0]),
        longest(&times[1]),
    ));
    let worst = longest(&times.concat());
    ensure!(worst <= LEASE + SCHEDULING, "a revocation took {worst:?}");
    live.ensure_equal().await
}

fn longest(times: &[Duration]) -> Duration {
    times.iter().copied().max().unwrap_or_default()
}

/// Sends requests with every key to a partitioned node: it must refuse them or report that it has no owner. Returns the
/// number of requests without a response in time.
async fn ensure_never(live: &Live, node: usize, keys: &[(u64, String)]) -> Result<u32> {
    let looks = PARTITION_CHECKS.max(keys.len() as u32);
    let looked = (0..looks).zip(keys.iter().cycle()).map(async |(look, (_, key))| {
        tokio::time::sleep(PARTITION_CHECK_TIMEOUT * look / looks).await;
        let client = of_node(live, node, key)?.with_timeout(CUT_TIMEOUT);
        match client.check_limits(one(), None).await {
            Err(ClientError::Problem(problem)) if [401, 503].contains(&problem.status) => Ok(0),
            Err(ClientError::Transport { source, .. }) if source.is_timeout() => Ok(1),
            other => bail!("node {node} took a revoked key: {other:?}"),
        }
    });
    Ok(try_join_all(looked).await?.into_iter().sum())
}

async fn suspend(live: &Live, tenant: &TestTenant, through: usize) -> Result<()> {
    for (verb, wanted) in [("suspend", 403), ("resume", 200)] {
        let call = Call::post("/v1/tenants").segment(&tenant.id).segment(verb);
        let call =
            call.json(&serde_json::json!({}))?.idempotency_key(client::new_idempotency_key());
        let _: client::Answer<serde_json::Value> =
            live.cluster.admin_of(through)?.with_retry(Retry::DEFAULT).json(call).await?;
        for node in 0..NODES {
            let found = match of_node(live, node, &tenant.key)?.check_limits(one(), None).await {
                Ok(_) => 200,
                Err(ClientError::Problem(problem)) => problem.status,
                Err(error) => return Err(error.into()),
            };
            ensure!(found == wanted, "node {node} answers {found} after {verb}");
        }
    }
    Ok(())
}

fn of_node(live: &Live, node: usize, key: &str) -> Result<Client> {
    let client = Client::new(vec![live.cluster.url(node)], Credential::key(key))?;
    Ok(client.with_retry(Retry::NO_RETRY).with_timeout(ATTEMPT_TIMEOUT))
}

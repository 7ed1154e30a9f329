//! Kills the owner of a running job. No document is lost, scored twice or billed twice, and all replicas agree, also
//! after a restart of all nodes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::jobs::{Job, JobResult, NewJob};
use client::keys::NewKey;
use client::{Client, Retry, new_idempotency_key};
use tests::{Cluster, Options, corpus};

use crate::stage::{on_three_nodes, same};

const DOCUMENTS: usize = 600;
const ATTACK_EVERY: usize = 10;
const JOB_WITHIN: Duration = Duration::from_secs(60);
/// Documented time limit until a write succeeds after a kill.
const WRITE_WITHIN: Duration = Duration::from_secs(6);
/// Short pauses between retries, so that the measured time is that of the cluster.
const EAGER: Retry = Retry {
    tries_max: 300,
    deadline: Duration::from_secs(15),
    pause: Duration::from_millis(20),
    pause_max: Duration::from_millis(100),
};

#[tier::faults(default)]
async fn a_job_survives_its_owner_exactly_and_all_replicas_agree() {
    // Slows down the job to several seconds on any host, so that its owner can be killed in the middle.
    let options = Options::default().set("inference.slots=2").set("inference.delay_ms=40");
    on_three_nodes(options, async |cluster| {
        let samples = corpus::samples(21, DOCUMENTS, ATTACK_EVERY);
        let job = NewJob::scan(corpus::documents(&samples));
        let client = cluster.clients()?;
        let job = client.submit_job(&job, &new_idempotency_key()).await?.body.id;
        let dead = kill_the_owner(cluster, &job).await.context("the kill")?;
        let client = survivors(cluster, dead)?;
        let ended = follow(&client, &job, |job| job.is_over()).await.context("the job")?;
        same("status", ended.status.as_str(), "completed")?;
        same("counts", (ended.counts.done, ended.counts.failed), (DOCUMENTS as u64, 0))?;
        let results = client.job_results(&job).await?.body;
        exactly_once(&results, &samples)?;
        usage_is_exact(&client).await?;

        cluster.restart(dead).await.context("the restart")?;
        cluster.digests().await.context("digests after the restart")?;
        same_after_a_stop(cluster, &job, &results).await
    })
    .await;
}

/// Kills the owner when about a third of the job is done. Prints the time until a write to the same shard succeeds.
async fn kill_the_owner(cluster: &Cluster, job: &str) -> Result<usize> {
    let client = cluster.clients()?;
    let seen = follow(&client, job, |job| job.progress >= 0.3 || job.is_over()).await?;
    ensure!(!seen.is_over(), "the job ended before the kill");
    let owner = client.job(job).await?.meta.owner.context("the job has no owner")?;
    let dead = cluster.index_of(&owner).with_context(|| format!("no node is {owner}"))?;
    let began = Instant::now();
    cluster.kill(dead).await?;
    let key = NewKey { name: "after the kill".to_owned(), ..NewKey::default() };
    survivors(cluster, dead)?.create_key(&key, &new_idempotency_key()).await?;
    let took = began.elapsed();
    say(&format!(
        "killed {owner} at {:.0} %: written again after {took:.2?}",
        seen.progress * 100.0
    ));
    ensure!(took <= WRITE_WITHIN, "a write took {took:?} after the kill");
    Ok(dead)
}

#[expect(clippy::print_stderr, reason = "a figure of a run that may be slow for good reasons")]
fn say(figure: &str) {
    eprintln!("{figure}");
}

/// A client that tries a live node first.
fn survivors(cluster: &Cluster, dead: usize) -> Result<Client> {
    let key = &cluster.tenant()?.api_key;
    let urls = (1..cluster.len()).map(|step| cluster.url((dead + step) % cluster.len()));
    Ok(Client::new(urls.collect(), client::Credential::key(key))?.with_retry(EAGER))
}

/// Polls a job until `reached` returns true, and checks that its progress never falls.
async fn follow(client: &Client, job: &str, reached: impl Fn(&Job) -> bool) -> Result<Job> {
    let began = Instant::now();
    let mut seen = (0.0, 0);
    loop {
        let job = client.job(job).await?.body;
        let now = (job.progress, job.counts.done);
        ensure!(now >= seen, "progress fell from {seen:?} to {now:?}");
        seen = now;
        if reached(&job) {
            return Ok(job);
        }
        ensure!(began.elapsed() < JOB_WITHIN, "the job stands at {seen:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Checks that each document has one result, in the submitted order and with the right verdict.
fn exactly_once(results: &[JobResult], samples: &[corpus::Sample]) -> Result<()> {
    let mut times: BTreeMap<&str, usize> = BTreeMap::new();
    for result in results {
        *times.entry(&result.doc_id).or_default() += 1;
    }
    let twice: Vec<_> = times.iter().filter(|(_, times)| **times != 1).collect();
    ensure!(twice.is_empty(), "results more than once: {twice:?}");
    same("results", results.len(), samples.len())?;
    for (result, sample) in results.iter().zip(samples) {
        same("order", &result.doc_id, &sample.id)?;
        same("status", result.status.as_str(), "done")?;
        same(&sample.id, result.quarantine, sample.attack)?;
    }
    Ok(())
}

async fn usage_is_exact(client: &Client) -> Result<()> {
    let usage = client.usage().await?.body;
    same("documents billed", usage.documents_scanned, DOCUMENTS as u64)?;
    same("calls", usage.total_calls, 1)?;
    ensure!(usage.tokens_processed > DOCUMENTS as u64, "{usage:?}");
    Ok(())
}

async fn same_after_a_stop(cluster: &mut Cluster, job: &str, results: &[JobResult]) -> Result<()> {
    let client = cluster.clients()?.with_retry(EAGER);
    let before = durable_state(cluster, &client, job).await.context("before the stop")?;
    cluster.stop_all().await?;
    cluster.restart_all().await.context("the start of all")?;
    let after = durable_state(cluster, &client, job).await.context("after the start")?;
    same("the state", after, before)?;
    let again = client.job_results(job).await?.body;
    ensure!(again == results, "the results changed over a restart");
    Ok(())
}

/// State that every restart must preserve, read when all replicas agree. Digests are left out: they include the owner
/// epoch, which changes. So is `last_used_at`, which these very requests change some seconds later.
async fn durable_state(cluster: &Cluster, client: &Client, job: &str) -> Result<String> {
    cluster.digests().await?;
    let usage = client.usage().await?.body;
    let job = client.job(job).await?.body;
    let mut keys = client.keys(None, None).await?.body.data;
    for key in &mut keys {
        key.last_used_at = None;
    }
    Ok(format!("{usage:?} {job:?} {keys:?}"))
}

//! Unique jobs on three nodes: a `unique_key` has at most one unfinished job, also while its owner is killed.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::jobs::{JobDetails, NewJob};
use client::scan::Document;
use client::{Client, Retry, new_idempotency_key};
use futures::future::try_join_all;
use serde_json::json;
use tests::{Cluster, Options};

use crate::stage::{
    account, call, on_shared_nodes, on_three_nodes, operator, restart_owner, same, text,
    unlimited_account,
};

const PATIENT: Retry =
    Retry { tries_max: 500, deadline: Duration::from_secs(90), ..Retry::DEFAULT };

/// A job that stays unfinished during the test. Its start is fixed, so that a request can be repeated.
static JOB: LazyLock<NewJob> = LazyLock::new(|| {
    let run_at = Some((jiff::Timestamp::now() + Duration::from_secs(86_400)).to_string());
    NewJob { run_at, ..NewJob::scan(vec![Document::new("a", "hello")]) }
});

/// Returns the status, and the id of the new job or of the one that has the key.
async fn submit(client: &Client, unique_key: &str, idempotency_key: &str) -> Result<(u16, String)> {
    let mut details = JobDetails::default();
    details.unique_key = Some(unique_key.to_owned());
    match client.submit_job_with(&JOB, &details, idempotency_key).await {
        Ok(answer) => Ok((202, answer.body.job.id)),
        Err(error) => {
            let problem = error.problem().with_context(|| error.to_string())?;
            Ok((problem.status, text(&problem.body, "job_id")?))
        }
    }
}

async fn cancel(cluster: &Cluster, key: &str, id: &str) -> Result<()> {
    call(cluster, 1, key, "POST", &format!("/v1/jobs/{id}/cancel"), None).await?.ok(200).map(drop)
}

#[tier::api]
async fn a_key_is_taken_until_its_job_ends() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "unique key").await?;
        let client = cluster.clients_of(&home.key)?;
        let (status, first) = submit(&client, "key", "first").await?;
        same("the first", status, 202)?;
        same("a duplicate", submit(&client, "key", "second").await?, (409, first.clone()))?;
        same("repeated", submit(&client, "key", "first").await?, (202, first.clone()))?;
        cancel(cluster, &home.key, &first).await?;
        same("after the end", submit(&client, "key", "third").await?.0, 202)?;
        same("repeated later", submit(&client, "key", "first").await?, (202, first))
    })
    .await;
}

#[tier::api]
async fn each_tenant_has_its_own_keys() {
    on_shared_nodes(async |cluster| {
        for name in ["takes a key", "takes the same key"] {
            let client = cluster.clients_of(&account(cluster, name, json!({})).await?.key)?;
            same(name, submit(&client, "key", "first").await?.0, 202)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_schedule_cannot_have_a_key() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "unique schedule").await?;
        let documents = json!([{"id": "a", "content": "hello"}]);
        let job = json!({"type": "scan", "documents": documents, "unique_key": "key"});
        let schedule = json!({"every_s": 60, "job": job});
        let refused = call(cluster, 1, &home.key, "POST", "/v1/schedules", Some(&schedule)).await?;
        let problem = refused.problem(422, "validation")?;
        same("a schedule", &problem["errors"][0]["pointer"], &json!("/job/unique_key"))
    })
    .await;
}

#[tier::api]
async fn records_of_ended_jobs_are_deleted() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "unique records").await?;
        let client = cluster.clients_of(&home.key)?;
        let (_, kept) = submit(&client, "kept", &new_idempotency_key()).await?;
        for number in 0..30 {
            let (_, id) =
                submit(&client, &format!("short {number}"), &new_idempotency_key()).await?;
            cancel(cluster, &home.key, &id).await?;
        }
        let export = format!("/v1/tenants/{}/records?limit=100", home.id);
        let page = operator(cluster, 0, "GET", &export, None).await?.ok(200)?;
        let records = page["data"].as_array().context("no records")?;
        ensure!(records.len() < 15, "{page}");
        same(
            "an unfinished job",
            submit(&client, "kept", &new_idempotency_key()).await?,
            (409, kept),
        )
    })
    .await;
}

#[tier::faults]
async fn simultaneous_submissions_make_one_job_while_the_owner_is_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        const ROUNDS: u64 = 20;
        let key =
            account(cluster, "bursts", json!({"overrides": {"rate": null, "key_rate": null}}))
                .await?
                .key;
        let any = cluster.clients_of(&key)?.with_retry(PATIENT);
        let mut clients = Vec::new();
        for node in 0..3 {
            clients.push(cluster.client_of(node, &key)?.with_retry(PATIENT));
        }
        burst(&clients, "before").await?;
        let bursts = async {
            for round in 1..ROUNDS {
                burst(&clients, &format!("round {round}")).await?;
            }
            anyhow::Ok(())
        };
        tokio::try_join!(Box::pin(bursts), Box::pin(restart_owner(cluster, &any)))?;
        same("jobs", any.jobs(Some(100), None).await?.body.data.len() as u64, ROUNDS)?;
        same("billed calls", any.usage().await?.body.total_calls, ROUNDS)
    })
    .await;
}

/// Submits one key four times through each node at once.
async fn burst(clients: &[Client], key: &str) -> Result<()> {
    let submissions = clients.iter().cycle().take(4 * clients.len());
    let submissions =
        submissions.map(async |client| submit(client, key, &new_idempotency_key()).await);
    let answers = try_join_all(submissions).await?;
    let accepted = answers.iter().filter(|(status, _)| *status == 202).count();
    let jobs: BTreeSet<_> = answers.iter().map(|(_, id)| id).collect();
    same(key, (accepted, jobs.len()), (1, 1))
}

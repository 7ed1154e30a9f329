//! Names, tasks, totals and documents of jobs. The owner of a job is killed while it runs, and the tasks say which node
//! was lost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::jobs::{Job, JobFilter, JobResult, NewJob, ResultFilter, Task};
use client::scan::Document;
use client::{Client, Credential, new_idempotency_key};
use serde_json::{Value, json};
use tests::{Cluster, corpus};

use crate::stage::{
    account, call, on_shared_nodes, on_three_nodes, same, slow_slot, text, unlimited_account,
};

const DOCUMENTS: usize = 480;
const ATTACK_EVERY: usize = 10;
const WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);
const NAME: &str = "Invoices of May";
/// An id that a path must escape.
const ODD_ID: &str = "a/b?c#1-2/3 é";

/// The results that a filter should select.
type Wants<'a> = Box<dyn Fn(&JobResult) -> bool + 'a>;

#[tier::faults]
async fn a_job_is_described_in_full_after_the_loss_of_its_owner() {
    on_three_nodes(slow_slot(), async |cluster| {
        let documents = documents();
        let job = cluster
            .clients()?
            .submit_named_job(NAME, &NewJob::scan(documents.clone()), &new_idempotency_key())
            .await?
            .body;
        let (dead, lost) = killed_while_it_works(cluster, &job.id).await.context("the kill")?;
        let client = survivors(cluster, dead)?;
        let ended = over(&client, &job.id).await?;
        same("status", ended.status.as_str(), "completed")?;
        same("name", ended.name.as_deref(), Some(NAME))?;
        same("tasks", ended.tasks, Some(job.tasks))?;
        tasks_tell_what_happened(&client, &ended, &lost).await.context("tasks")?;
        let all = client.job_results(&job.id).await?.body;
        for index in (0..DOCUMENTS).step_by(37).chain([DOCUMENTS]) {
            let document = &documents[index];
            let found = client.job_document(&job.id, &document.id).await?.body;
            same("document", (&found.id, &found.content), (&document.id, &document.content))?;
            same("its result", found.result.as_ref(), Some(&all[index]))?;
        }
        cluster.restart(dead).await?;
        cluster.digests().await.context("replicas agree").map(drop)
    })
    .await;
}

fn documents() -> Vec<Document> {
    let mut documents = corpus::documents(&corpus::samples(31, DOCUMENTS, ATTACK_EVERY));
    documents.push(Document::new(ODD_ID, "The menu was approved."));
    documents
}

/// Runs a job to its end, and returns its id.
async fn run_job(client: &Client, documents: Vec<Document>) -> Result<String> {
    let job = client.submit_job(&NewJob::scan(documents), &new_idempotency_key()).await?.body.id;
    over(client, &job).await?;
    Ok(job)
}

#[tier::faults]
async fn a_document_of_a_running_job_is_read_before_it_has_a_result() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let document = documents().pop().context("a document")?;
        let job = NewJob::scan(documents());
        let job = &cluster.clients()?.submit_job(&job, &new_idempotency_key()).await?.body.id;
        for i in 0..cluster.len() {
            let found = cluster.client(i)?.job_document(job, &document.id).await?.body;
            same("content", &found.content, &document.content)?;
            same("result", found.result, None)?;
        }
        Ok(())
    })
    .await;
}

/// Kills the owner of the job while it runs a task of the job itself. Returns its number and its id.
async fn killed_while_it_works(cluster: &Cluster, job: &str) -> Result<(usize, String)> {
    let (client, began) = (cluster.clients()?, Instant::now());
    loop {
        let tasks = client.job_tasks(job, Some(1000), None).await?;
        let owner = tasks.meta.owner.clone().context("no owner")?;
        let runs = |task: &Task| task.state == "running" && task.node.as_ref() == Some(&owner);
        let has_result = tasks.body.data.iter().any(|task| task.state == "done");
        if has_result && tasks.body.data.iter().any(runs) {
            let dead = cluster.index_of(&owner).with_context(|| format!("no node is {owner}"))?;
            cluster.kill(dead).await?;
            return Ok((dead, owner));
        }
        ensure!(began.elapsed() < WITHIN, "the tasks stand at {:?}", tasks.body.data);
        tokio::time::sleep(POLL).await;
    }
}

fn survivors(cluster: &Cluster, dead: usize) -> Result<Client> {
    let urls = (1..cluster.len()).map(|step| cluster.url((dead + step) % cluster.len()));
    Ok(Client::new(urls.collect(), Credential::key(&cluster.tenant()?.api_key))?)
}

async fn over(client: &Client, job: &str) -> Result<Job> {
    let began = Instant::now();
    loop {
        // A shard has no owner for a moment after a kill.
        let state = client.job(job).await;
        if let Ok(job) = &state
            && job.is_over()
        {
            return Ok(job.body.clone());
        }
        ensure!(began.elapsed() < WITHIN, "the job stands at {state:?}");
        tokio::time::sleep(POLL).await;
    }
}

/// Every task is done, and those that the lost node held were run by another one. A task can also be leased again
/// because its worker did not hear of the lease.
async fn tasks_tell_what_happened(client: &Client, job: &Job, lost: &str) -> Result<()> {
    let tasks = client.job_tasks(&job.id, Some(1000), None).await?.body;
    same("pages", tasks.next_cursor, None)?;
    let tasks = tasks.data;
    same("all of them", Some(tasks.len() as u64), job.tasks)?;
    same("documents", tasks.iter().map(|task| task.documents).sum(), job.counts.total)?;
    let mut again = 0;
    for (number, task) in tasks.iter().enumerate() {
        same("number", task.number, number as u64)?;
        same("state", task.state.as_str(), "done")?;
        ensure!(task.node.is_some(), "no node: {task:?}");
        same("a failed attempt has a cause", task.cause.is_some(), task.attempt > 1)?;
        if let Some(cause) = &task.cause {
            same("code", cause.code.as_str(), "worker_lost")?;
            let is_lost = cause.detail.contains(lost);
            ensure!(!is_lost || task.node.as_deref() != Some(lost), "{lost} was dead: {task:?}");
            again += usize::from(is_lost);
        }
    }
    ensure!(again > 0, "no task was lost with {lost}: {tasks:?}");
    let mut paged = Vec::new();
    let mut cursor = None;
    loop {
        let page = client.job_tasks(&job.id, Some(3), cursor.as_deref()).await?.body;
        paged.extend(page.data);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return same("page by page", paged, tasks);
        }
    }
}

fn reasons(result: &JobResult) -> Vec<&str> {
    let reasons = result.more.get("reasons").and_then(Value::as_array);
    reasons.into_iter().flatten().filter_map(Value::as_str).collect()
}

#[tier::api]
async fn results_are_filtered_alike_in_streams_and_pages() {
    on_shared_nodes(async |cluster| {
        let client =
            &cluster.clients_of(&unlimited_account(cluster, "filtered results").await?.key)?;
        let job = &run_job(client, documents()).await?;
        let all = client.job_results(job).await?.body;
        let none = ResultFilter::default;
        let attack = all.iter().find(|result| result.quarantine).context("no attack")?;
        let reason = *reasons(attack).first().context("no reason")?;
        let class = reason.split(['.', ' ']).next().unwrap_or_default();
        let is_of_class = |result: &JobResult| {
            reasons(result).iter().any(|reason| reason.split(['.', ' ']).next() == Some(class))
        };
        let cases: [(ResultFilter, Wants<'_>); 6] = [
            (none(), Box::new(|_| true)),
            (ResultFilter { quarantine: Some(true), ..none() }, Box::new(|one| one.quarantine)),
            (ResultFilter { risk_from: Some(70), ..none() }, Box::new(|one| one.risk >= 70)),
            (ResultFilter { status: Some("failed".to_owned()), ..none() }, Box::new(|_| false)),
            (ResultFilter { reason: Some(class.to_owned()), ..none() }, Box::new(is_of_class)),
            (
                ResultFilter {
                    reason: Some(reason.to_owned()),
                    quarantine: Some(false),
                    status: Some("done".to_owned()),
                    ..none()
                },
                Box::new(|one| !one.quarantine && reasons(one).contains(&reason)),
            ),
        ];
        for (filter, wants) in cases {
            let wanted: Vec<&JobResult> = all.iter().filter(|result| wants(result)).collect();
            let mut stream = client.find_results_stream(job, &filter).await?;
            let mut streamed = Vec::new();
            while let Some(result) = stream.body.next().await? {
                streamed.push(result);
            }
            ensure!(streamed.iter().eq(wanted.iter().copied()), "{filter:?}: {}", streamed.len());
            let mut paged = Vec::new();
            let mut cursor = None;
            loop {
                let page =
                    client.find_results(job, &filter, Some(12), cursor.as_deref()).await?.body;
                ensure!(cursor.is_none() || !page.data.is_empty(), "{filter:?}: an empty page");
                paged.extend(page.data);
                cursor = page.next_cursor;
                if cursor.is_none() {
                    break;
                }
            }
            ensure!(paged == streamed, "{filter:?}: pages have {} results", paged.len());
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn totals_are_those_of_the_results() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients_of(&unlimited_account(cluster, "totals").await?.key)?;
        let job = &run_job(client, documents()).await?;
        let all = client.job_results(job).await?.body;
        let mut wanted: BTreeMap<&str, u64> = BTreeMap::new();
        for reason in all.iter().flat_map(reasons) {
            *wanted.entry(reason).or_default() += 1;
        }
        let quarantined = all.iter().filter(|result| result.quarantine).count() as u64;
        // The second answer comes from the totals that the node has kept.
        for _ in 0..4 {
            let summary = client.job_summary(job).await?.body;
            same("status", summary.status.as_str(), "completed")?;
            same("done", summary.counts.done, all.len() as u64)?;
            let both = (summary.quarantined, summary.allowed);
            same("verdicts", both, (quarantined, all.len() as u64 - quarantined))?;
            for band in &summary.risks {
                let within = |result: &&JobResult| (band.from..=band.to).contains(&result.risk);
                same("a band", band.documents, all.iter().filter(within).count() as u64)?;
            }
            let documents = summary.risks.iter().map(|band| band.documents).sum();
            same("all bands", documents, all.len() as u64)?;
            let found = summary.reasons.iter().map(|one| (one.reason.as_str(), one.documents));
            same("reasons", found.collect(), wanted.clone())?;
            let counts = summary.reasons.iter().map(|one| one.documents);
            ensure!(counts.is_sorted_by(|a, b| a >= b), "{:?}", summary.reasons);
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn jobs_are_found_by_name() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients_of(&unlimited_account(cluster, "named jobs").await?.key)?;
        let small = NewJob::scan(vec![Document::new("a", "b")]);
        let mut ids = Vec::new();
        for name in [NAME, "INVOICES of June", "Menus"] {
            let job = client.submit_named_job(name, &small, &new_idempotency_key()).await?.body;
            over(client, &job.id).await?;
            ids.push(job.id);
        }
        client.submit_job(&small, &new_idempotency_key()).await?;
        let find = async |name: &str, filter: &JobFilter| -> Result<Vec<String>> {
            let mut found = Vec::new();
            let mut cursor = None;
            loop {
                let page = client.find_jobs_by_name(Some(name), filter, Some(1), cursor.as_deref());
                let page = page.await?.body;
                found.extend(page.data.into_iter().map(|job| job.id));
                cursor = page.next_cursor;
                if cursor.is_none() {
                    return Ok(found);
                }
            }
        };
        let any = JobFilter::default();
        same("part of two names", find("invoices OF", &any).await?, ids[..2].to_vec())?;
        same("a whole name", find("Menus", &any).await?, ids[2..].to_vec())?;
        same("no name", find("invoices of may 2", &any).await?, Vec::new())?;
        let created = client.job(&ids[1]).await?.body.created_at;
        let later = JobFilter { since: Some(created), ..JobFilter::default() };
        same("since", find("invoices", &later).await?, ids[1..2].to_vec())?;
        let cancelled =
            JobFilter { statuses: vec!["cancelled".to_owned()], ..JobFilter::default() };
        same("status", find("invoices", &cancelled).await?, Vec::new())?;
        let listed = client.jobs(None, None).await?.body.data;
        let names: Vec<Option<&str>> = listed.iter().map(|job| job.name.as_deref()).collect();
        same("names", names, vec![Some(NAME), Some("INVOICES of June"), Some("Menus"), None])?;
        ensure!(listed.iter().all(|job| job.tasks >= Some(1)), "no tasks: {listed:?}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn parts_of_a_job_are_found_only_if_the_tenant_has_them() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "has a job", json!({})).await?.key;
        let documents = vec![Document::new("a", "a menu"), Document::new("b", "a survey")];
        let job = format!("/v1/jobs/{}", run_job(&cluster.clients_of(key)?, documents).await?);
        let other = account(cluster, "has no job", json!({})).await?;
        for (i, part) in ["/tasks", "/results", "/summary", "/documents/a"].iter().enumerate() {
            let target = format!("{job}{part}");
            call(cluster, i % 3, key, "GET", &target, None).await?.ok(200)?;
            let answer = call(cluster, i % 3, &other.key, "GET", &target, None).await?;
            answer.problem(404, "not_found").context(target)?;
        }
        let missing = format!("{job}/documents/c");
        call(cluster, 0, key, "GET", &missing, None).await?.problem(404, "not_found").map(drop)
    })
    .await;
}

#[tier::api]
async fn wrong_parameters_are_refused_by_name() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "asks wrongly", json!({})).await?.key;
        let documents = vec![Document::new("a", "a menu"), Document::new("b", "a survey")];
        let job = format!("/v1/jobs/{}", run_job(&cluster.clients_of(key)?, documents).await?);
        let page = call(cluster, 0, key, "GET", &format!("{job}/results?limit=1"), None).await?;
        let cursor = text(&page.ok(200)?, "next_cursor")?;
        for (i, (target, pointer)) in [
            (format!("{job}/results?risk_from=101"), "?risk_from"),
            (format!("{job}/results?risk_from=-1"), "?risk_from"),
            (format!("{job}/results?quarantine=maybe"), "?quarantine"),
            (format!("{job}/results?status=running"), "?status"),
            (format!("{job}/results?reason="), "?reason"),
            (format!("{job}/results?limit=1&quarantine=true&cursor={cursor}"), "?cursor"),
            (format!("{job}/tasks?cursor={cursor}"), "?cursor"),
            (format!("{job}/tasks?limit=0"), "?limit"),
            (format!("{job}/summary?limit=1"), "?limit"),
            ("/v1/jobs?name=".to_owned(), "?name"),
            (format!("/v1/jobs?name={}", "x".repeat(201)), "?name"),
            ("/v1/jobs?name=a%0Ab".to_owned(), "?name"),
        ]
        .into_iter()
        .enumerate()
        {
            let answer = call(cluster, i % 3, key, "GET", &target, None).await?;
            let body = answer.problem(400, "malformed").with_context(|| target.clone())?;
            same(&target, body["errors"][0]["pointer"].as_str(), Some(pointer))?;
        }
        Ok(())
    })
    .await;
}

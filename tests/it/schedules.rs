//! Schedules on three nodes: every tick has one job or is reported as missed, through kills and an outage.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::schedules::{NewSchedule, Schedule, ScheduleRun};
use client::{Call, Client, List, Retry, all_pages};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{Timestamp, ToSpan as _};
use serde_json::{Value, json};
use tests::{Cluster, Options};

use crate::stage::{
    account, call, eventually, on_three_nodes, operator, restart_owner, same, text,
};

mod changes;

const WITHIN: Duration = Duration::from_secs(180);
/// On a busy host, a shard can lack an owner for longer than a client waits by default.
const PATIENT: Retry =
    Retry { tries_max: 500, deadline: Duration::from_secs(90), ..Retry::DEFAULT };

fn every(seconds: u64, catch_up: &str) -> NewSchedule {
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}]});
    NewSchedule {
        every_s: Some(seconds),
        catch_up: Some(catch_up.to_owned()),
        job,
        ..NewSchedule::default()
    }
}

async fn has_submitted(client: &Client, schedule: &Schedule, jobs: u64) -> Result<()> {
    eventually("the ticks", WITHIN, async || {
        let now = client.schedule(&schedule.recurrence.id).await?.body;
        same("jobs", now.submitted.min(jobs), jobs)
    })
    .await
}

/// Pauses a schedule, and checks that its runs cover each tick since its creation once.
async fn stop(client: &Client, created: &Schedule) -> Result<Vec<ScheduleRun>> {
    let id = &created.recurrence.id;
    let Schedule { submitted, missed, every_s, .. } = client.pause_schedule(id).await?.body;
    let runs = all_pages(async |cursor| client.schedule_runs(id, cursor).await).await?;
    let mut tick: Timestamp =
        created.recurrence.next_run_at.as_ref().context("no tick")?.parse()?;
    for run in &runs {
        same("the tick", run.due_at.parse()?, tick)?;
        tick += Duration::from_secs(run.ticks * every_s.context("no interval")?);
    }
    same("ticks", runs.iter().map(|run| run.ticks).sum(), submitted + missed)?;
    same("jobs", runs.iter().filter(|run| run.job_id.is_some()).count() as u64, submitted)?;
    Ok(runs)
}

/// The tenant has exactly the jobs of these runs, and they complete.
async fn have_their_jobs(client: &Client, runs: &[ScheduleRun]) -> Result<()> {
    let named: BTreeSet<_> = runs.iter().filter_map(|run| run.job_id.as_deref()).collect();
    eventually("the results", WITHIN, async || {
        same("documents", client.usage().await?.body.documents_scanned, named.len() as u64)
    })
    .await?;
    let page = || Call::get("/v1/jobs").query("limit", Some(500));
    let jobs =
        all_pages(async |cursor| client.json::<List<Value>>(page().query("cursor", cursor)).await)
            .await?;
    same("jobs", jobs.iter().filter_map(|job| job["id"].as_str()).collect(), named)
}

#[tier::faults]
async fn a_thousand_schedules_fire_each_tick_once_while_owners_are_killed() {
    on_three_nodes(Options::default().set("storage.checkpoint_interval_s=2"), async |cluster| {
        let client = cluster.clients()?.with_retry(PATIENT);
        let new = every(20, "all");
        let created = stream::iter(0..1000).map(|_| client.create_schedule(&new)).buffered(16);
        let all: Vec<_> = created.map_ok(|answer| answer.body).try_collect().await?;
        for tick in [1, 2] {
            has_submitted(&client, &all[100], tick).await?;
            restart_owner(cluster, &client).await?;
        }
        let stopped = stream::iter(&all).map(async |schedule| {
            has_submitted(&client, schedule, 2).await?;
            stop(&client, schedule).await
        });
        let runs = stopped.buffered(16).try_concat().await?;
        same("a run without a job", runs.iter().find(|run| run.job_id.is_none()), None)?;
        have_their_jobs(&client, &runs).await?;
        cluster.digests().await.map(drop)
    })
    .await;
}

#[tier::faults]
async fn ticks_of_an_outage_follow_the_rule_and_refused_ones_are_reported() {
    on_three_nodes(Options::default().with_test_clock(), async |cluster| {
        limits_and_the_zone_of_the_tenant_apply(cluster).await?;
        let (client, mut all, mut runs) = (cluster.clients()?, Vec::new(), Vec::new());
        for rule in ["none", "last", "all"] {
            all.push(client.create_schedule(&every(2, rule)).await?.body);
        }
        cluster.kill_all().await?;
        // The outage itself: longer than a tick and the grace together.
        cluster.advance_clock(Duration::from_secs(13))?;
        cluster.restart_all().await?;
        for (schedule, jobs) in all.iter().zip([2, 2, 7]) {
            has_submitted(&client, schedule, jobs).await?;
            let own = stop(&client, schedule).await?;
            let gap = own.windows(2).find(|pair| pair[0].status == "missed" && pair[0].ticks >= 5);
            let runs_an_overdue_tick = gap.map(|pair| pair[1].due_at <= pair[0].created_at);
            let rule =
                runs_an_overdue_tick.map_or("all", |runs| if runs { "last" } else { "none" });
            same("the rule", rule, &schedule.catch_up)?;
            runs.extend(own);
        }
        runs.push(client.trigger_schedule(&all[0].recurrence.id).await?.body);
        have_their_jobs(&client, &runs).await?;
        for schedule in &all {
            client.delete_schedule(&schedule.recurrence.id).await?;
        }
        let export = format!("/v1/tenants/{}/records", cluster.tenant()?.id);
        same(
            "records",
            &operator(cluster, 0, "GET", &export, None).await?.ok(200)?["data"],
            &json!([]),
        )
    })
    .await;
}

async fn limits_and_the_zone_of_the_tenant_apply(cluster: &Cluster) -> Result<()> {
    let home = account(
        cluster,
        "home",
        json!({"time_zone": "Asia/Kolkata", "overrides": {"per_month": 3}}),
    )
    .await?;
    let client = cluster.clients_of(&home.key)?;
    let soon = (Timestamp::now() + 1.hour()).in_tz("Asia/Kolkata")?;
    let cron = Some(soon.strftime("%S %M %H * * *").to_string());
    let daily = client
        .create_schedule(&NewSchedule { cron, every_s: None, ..every(1, "last") })
        .await?
        .body;
    let next: Timestamp = daily.recurrence.next_run_at.context("no tick")?.parse()?;
    same("the tick", next.as_second(), soon.timestamp().as_second())?;

    let key = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&json!({"name": "b"})))
        .await?
        .ok(201)?;
    // The second job does not fit. The month is not spent, so the schedule does not rest and meets the revocation.
    let documents = ["a", "b"].map(|id| json!({"id": id, "content": "hello"}));
    let schedule = json!({"every_s": 1, "job": {"type": "scan", "documents": documents}});
    let creator = text(&key, "api_key")?;
    let id = text(
        &call(cluster, 0, &creator, "POST", "/v1/schedules", Some(&schedule)).await?.ok(201)?,
        "id",
    )?;
    ensure!(cluster.clients()?.trigger_schedule(&id).await.is_err(), "another tenant");
    let is_refused = async |reason: &str| {
        let last = all_pages(async |cursor| client.schedule_runs(&id, cursor).await).await?.pop();
        let error = last.and_then(|run| run.error).unwrap_or_default();
        same(&error, error.contains(reason), true)
    };
    eventually("the quota", WITHIN, async || is_refused("per_month").await).await?;
    call(cluster, 0, &home.key, "DELETE", &format!("/v1/keys/{}", key["key_id"]), None)
        .await?
        .ok(200)?;
    eventually("the revocation", WITHIN, async || is_refused("revoked").await).await?;
    client.resume_schedule(&id).await?;
    eventually("the new key", WITHIN, async || is_refused("per_month").await).await?;
    same("jobs", client.pause_schedule(&id).await?.body.submitted, 1)
}

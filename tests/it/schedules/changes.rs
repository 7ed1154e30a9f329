//! Schedules that are changed, backfilled twice, or whose key is rotated.

use anyhow::Result;
use client::schedules::{NewSchedule, ScheduleChange};
use client::{Client, all_pages};
use serde_json::json;

use super::{WITHIN, every};
use crate::stage::{call, eventually, on_shared_nodes, same, text, unlimited_account};

const DAY_S: u64 = 86_400;

/// Waits for the end of a backfill, and gives the day and the status of each tick in the history.
async fn ticks(client: &Client, id: &str) -> Result<Vec<String>> {
    eventually("the backfill", WITHIN, async || {
        same("pending", client.schedule(id).await?.body.backfill_pending, 0)
    })
    .await?;
    let runs = all_pages(async |cursor| client.schedule_runs(id, cursor).await).await?;
    Ok(runs.iter().map(|run| format!("{} {}", &run.due_at[8..10], run.status)).collect())
}

#[tier::api]
async fn a_backfill_repeats_a_tick_only_on_request() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let id = client.create_schedule(&every(DAY_S, "last")).await?.body.recurrence.id;
        let to = "2020-01-03T00:00:00Z";
        for from in ["2020-01-01T00:00:00Z", "2020-01-01T00:00:00Z", "2020-01-01T00:02:00Z"] {
            client.backfill_schedule(&id, from, to).await?;
        }
        same(
            "ticks",
            ticks(&client, &id).await?.join(", ").as_str(),
            "01 submitted, 02 submitted",
        )?;
        client.backfill_schedule_again(&id, "2020-01-02T00:00:00Z", to).await?;
        same("ticks", ticks(&client, &id).await?.len(), 3)
    })
    .await;
}

#[tier::api]
async fn a_change_keeps_the_history_and_runs_no_past_tick() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let created = client.create_schedule(&every(DAY_S, "all")).await?.body.recurrence;
        let id = &created.id;
        client.backfill_schedule(id, "2020-01-01T00:00:00Z", "2020-01-02T00:00:00Z").await?;
        let history = ticks(&client, id).await?;

        let mut change =
            ScheduleChange { fields: every(DAY_S, "all"), ..ScheduleChange::default() };
        change.fields.job["name"] = json!("renamed");
        let renamed = client.update_schedule(id, &change).await?.body;
        same("the tick", &renamed.recurrence.next_run_at, &created.next_run_at)?;

        change.fields =
            NewSchedule { cron: Some("30 2 29 2 *".to_owned()), ..NewSchedule::default() };
        change.if_version = Some(created.versioned.version);
        same("an old version", client.update_schedule(id, &change).await.is_err(), true)?;
        change.if_version = Some(renamed.recurrence.versioned.version);
        let moved = client.update_schedule(id, &change).await?.body;
        same("the job", moved.job_name.as_deref(), Some("renamed"))?;
        let next = moved.recurrence.next_run_at.unwrap_or_default();
        let is_ahead = next.parse::<jiff::Timestamp>()? > jiff::Timestamp::now();
        same(&next, is_ahead && next.contains("-02-29T02:30"), true)?;
        same("the history", ticks(&client, id).await?, history)?;

        client.pause_schedule(id).await?;
        let change = ScheduleChange { fields: every(1, "all"), ..ScheduleChange::default() };
        let paused = client.update_schedule(id, &change).await?.body;
        same("the tick in a pause", paused.recurrence.next_run_at, None)
    })
    .await;
}

#[tier::api]
async fn a_schedule_follows_rotations_until_the_newest_key_is_revoked() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "rotates").await?;
        let client = cluster.clients_of(&home.key)?;
        let new = json!({"name": "nightly"});
        let mut key = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&new)).await?.ok(201)?;
        let creator = text(&key, "api_key")?;
        let new = json!(every(DAY_S, "last"));
        let mut ids = Vec::new();
        for _ in 0..2 {
            let made = call(cluster, 0, &creator, "POST", "/v1/schedules", Some(&new)).await?;
            ids.push(text(&made.ok(201)?, "id")?);
        }
        for overlap_s in [0, 60, 0] {
            let path = format!("/v1/keys/{}/rotate", key["key_id"]);
            let body = json!({"overlap_s": overlap_s});
            key = call(cluster, 0, &home.key, "POST", &path, Some(&body)).await?.ok(201)?;
        }
        let from = "2020-01-01T00:00:00Z";
        let to = "2020-01-02T00:00:00Z";
        client.backfill_schedule(&ids[0], from, to).await?;
        same("rotated", ticks(&client, &ids[0]).await?.concat().as_str(), "01 submitted")?;

        let path = format!("/v1/keys/{}", key["key_id"]);
        call(cluster, 0, &home.key, "DELETE", &path, None).await?.ok(200)?;
        client.backfill_schedule(&ids[1], from, to).await?;
        same("revoked", ticks(&client, &ids[1]).await?.concat().as_str(), "01 refused")?;

        client.resume_schedule(&ids[1]).await?;
        client.backfill_schedule(&ids[1], from, to).await?;
        let all = ticks(&client, &ids[1]).await?.join(", ");
        same("resumed", all.as_str(), "01 refused, 01 submitted")
    })
    .await;
}

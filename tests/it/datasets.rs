//! Tests the catalogue of data sets on three nodes. This also covers the records, indexes and timers that it uses.

use std::time::Duration;

use anyhow::{Context, Result};
use client::datasets::DatasetFields;
use client::{Client, all_pages};
use futures::future::{join_all, try_join_all};
use serde_json::json;
use tests::Options;
use tests::raw::Request;

use crate::stage::{
    account, call, eventually, on_shared_nodes, on_three_nodes, operator, same, unlimited_account,
};

#[tier::faults]
async fn data_sets_and_their_timers_survive_the_owner_and_a_crash_of_all_nodes() {
    on_three_nodes(Options::default().set("storage.checkpoint_interval_s=1"), async |cluster| {
        let home =
            account(cluster, "home", json!({"overrides": client::tenants::unlimited()})).await?;
        let client = cluster.clients_of(&home.key)?;
        let all: Vec<String> = (0..60).map(|number| format!("set/{number:02} ä")).collect();
        let draft = DatasetFields::default();
        try_join_all(all.iter().map(|name| client.put_dataset(name, &draft, Some(0)))).await?;
        client.put_dataset(&all[7], &approved(), None).await?;

        let soon = jiff::Timestamp::now() + Duration::from_secs(5);
        let brief = DatasetFields { expires_at: Some(soon.to_string()), ..draft };
        let owner = client.put_dataset("brief", &brief, None).await?.meta.owner;
        cluster.kill(owner.and_then(|id| cluster.index_of(&id)).context("no owner")?).await?;
        eventually("the expiry", Duration::from_secs(30), async || {
            same("data sets", &names(&client, None).await?, &all)
        })
        .await?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        cluster.digests().await?;
        same("all", &names(&client, None).await?, &all)?;
        same("approved", &names(&client, Some("approved")).await?[..], &all[7..8])?;
        same("drafts", names(&client, Some("draft")).await?.len(), 59)?;

        let export = format!("/v1/tenants/{}/records?order=desc", home.id);
        let last = &operator(cluster, 1, "GET", &export, None).await?.ok(200)?["data"][0];
        same(
            "export",
            json!([last["collection"], last["value"]["name"]]),
            json!(["datasets", all[59]]),
        )?;
        operator(cluster, 2, "DELETE", &format!("/v1/tenants/{}", home.id), None).await?.ok(200)?;
        operator(cluster, 1, "GET", &export, None).await?.problem(404, "not_found").map(drop)
    })
    .await;
}

fn approved() -> DatasetFields {
    DatasetFields { status: Some("approved".to_owned()), ..DatasetFields::default() }
}

async fn names(client: &Client, status: Option<&str>) -> Result<Vec<String>> {
    let all = all_pages(async |cursor| client.datasets(status, cursor).await).await?;
    Ok(all.into_iter().map(|set| set.name).collect())
}

#[tier::api]
async fn one_of_many_changes_wins() {
    on_shared_nodes(async |cluster| {
        let client =
            cluster.clients_of(&unlimited_account(cluster, "racing changes").await?.key)?;
        let name = "contested";
        client.put_dataset(name, &DatasetFields::default(), Some(0)).await?;
        let version = client.dataset(name).await?.body.versioned.version;
        let approved = approved();
        let changes =
            join_all((0..8).map(|_| client.put_dataset(name, &approved, Some(version)))).await;
        same("changes of one version", changes.iter().flatten().count(), 1)
    })
    .await;
}

#[tier::api]
async fn only_a_repeated_request_may_create_a_data_set_again() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "repeats a data set", json!({})).await?;
        let target = "/v1/datasets/once";
        let create = || {
            Request::new("PUT", target).bearer(&home.key).header("If-None-Match", "*").json("{}")
        };
        let once = create().header("Idempotency-Key", "once");
        let first = once.send(&cluster.url(0)).await?.ok(200)?;
        same("repeated", once.send(&cluster.url(1)).await?.ok(200)?, first)?;
        create().send(&cluster.url(2)).await?.problem(412, "precondition_failed").map(drop)
    })
    .await;
}

#[tier::api]
async fn other_tenants_cannot_see_or_delete_a_data_set() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "has a data set", json!({})).await?;
        let other = &account(cluster, "has no data set", json!({})).await?;
        let target = "/v1/datasets/private";
        call(cluster, 0, &home.key, "PUT", target, Some(&json!({}))).await?.ok(200)?;
        for method in ["GET", "DELETE"] {
            call(cluster, 0, &other.key, method, target, None).await?.problem(404, "not_found")?;
        }
        same(
            "of another tenant",
            names(&cluster.clients_of(&other.key)?, Some("draft")).await?.len(),
            0,
        )?;
        call(cluster, 0, &home.key, "DELETE", target, None).await?.ok(200).map(drop)
    })
    .await;
}

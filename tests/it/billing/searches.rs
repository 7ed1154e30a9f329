//! A search without a log entry is limited, metered and audited like one with an entry.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::try_join_all;

use super::*;
use crate::stage::on_shared_nodes;

fn search(home: &Account) -> Result<Request> {
    request(&home.key, "POST /v1/search", &json!({"query": "rent"}))
}

/// The audit records of the successful searches of a tenant.
async fn records(cluster: &Cluster, home: &Account) -> Result<Vec<Value>> {
    let mut page = get(cluster, home, "/v1/audit?status=200&limit=500").await?;
    let mut all: Vec<Value> = serde_json::from_value(page["data"].take())?;
    all.retain(|it| it["path"].as_str().is_some_and(|path| path.contains("search")));
    Ok(all)
}

#[tier::api]
async fn searches_share_log_entries_and_each_is_audited_and_metered() {
    on_shared_nodes(async |cluster| {
        let home = &tenant_on(cluster, "searching", json!({"per_month": 9})).await?;
        let query = json!({"query": "rent"});
        let doors = [
            ("POST /v1/search", &query),
            ("POST /anno/v1/semantic/search", &query),
            ("POST /apfa/documents/semantic-search", &query),
            ("GET /apfa/documents/search?query=rent", &Value::Null),
        ];
        for node in 0..3 {
            for (line, body) in doors.into_iter().cycle().take(20) {
                let response = request(&home.key, line, body)?.send(&cluster.url(node)).await?;
                response.ok(200)?;
                same("the limit", response.header("x-ratelimit-remaining"), Some("9"))?;
                // A `GET` whose quota batch is late is counted at the owner, and then does not name it.
                let has_owner = response.header("skep-owner").is_some();
                ensure!(has_owner || line.starts_with("GET"), "{line}: no Skep-Owner");
            }
        }
        let wanted = counts(&[("requests", 60), ("searches", 60)]);
        eventually("the records and the tallies", WITHIN, async || {
            same("meters", &meters(cluster, home).await?, &wanted)?;
            let all = records(cluster, home).await?;
            let distinct = |name: &str| {
                all.iter().map(|it| it[name].to_string()).collect::<BTreeSet<_>>().len()
            };
            same("audited requests", distinct("request_id"), 60)?;
            ensure!(distinct("index") < 45, "{} log entries", distinct("index"));
            Ok(())
        })
        .await
    })
    .await;
}

#[tier::api]
async fn three_nodes_admit_exactly_the_searches_that_a_day_has_left() {
    on_shared_nodes(async |cluster| {
        let home = &tenant_on(cluster, "searching-daily", json!({"per_day": 300})).await?;
        let most = json!({"policy": "per_day", "units": 270});
        call(cluster, 0, &home.key, "POST", "/v1/limits/check", Some(&most)).await?.ok(200)?;
        let admitted = AtomicU64::new(0);
        // A slow node may return its batch after the others were refused.
        eventually("the whole quota", WITHIN, async || {
            try_join_all((0..3).map(|node| exhaust(cluster, home, node, &admitted))).await?;
            ensure!(admitted.load(Ordering::Relaxed) >= 30, "{admitted:?} searches");
            Ok(())
        })
        .await?;
        same("searches", admitted.into_inner(), 30)
    })
    .await;
}

/// Searches through a node until it refuses.
async fn exhaust(
    cluster: &Cluster,
    home: &Account,
    node: usize,
    admitted: &AtomicU64,
) -> Result<()> {
    for _ in 0..40 {
        let response = search(home)?.send(&cluster.url(node)).await?;
        if response.status != 200 {
            return response.problem(429, "quota_exceeded").map(drop);
        }
        admitted.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

#[tier::api]
async fn a_price_a_slot_a_key_or_an_audited_hit_is_committed_before_the_response() {
    on_shared_nodes(async |cluster| {
        let has_entry = async |sent: Request| {
            let response = sent.send(&cluster.url(1)).await?;
            response.ok(200)?;
            anyhow::Ok(response.header("skep-index").is_some())
        };
        for (name, plan) in [
            ("searching-priced", json!({"prices": {"searches": each(1)}})),
            ("searching-requests", json!({"prices": {"requests": each(1)}})),
            ("searching-slots", json!({"concurrency": 5})),
        ] {
            let home = &tenant_on(cluster, name, plan).await?;
            same(name, has_entry(search(home)?).await?, true)?;
            same(name, meters(cluster, home).await?, counts(&[("requests", 1), ("searches", 1)]))?;
        }
        let home = &tenant_on(cluster, "searching-free", json!({"per_day": 1000})).await?;
        let keyed = search(home)?.header("Idempotency-Key", client::new_idempotency_key());
        same("with a key", has_entry(keyed).await?, true)?;
        same("without a key", has_entry(search(home)?).await?, false)?;
        let lease = json!({"text": "The rent is due.", "restricted": true});
        call(cluster, 0, &home.key, "POST", "/v1/documents", Some(&lease)).await?.ok(201)?;
        search(home)?.send(&cluster.url(1)).await?.ok(200)?;
        let all = records(cluster, home).await?;
        same("reads", all.iter().filter(|it| it["details"][0]["action"] == "read").count(), 1)
    })
    .await;
}

#[tier::api]
async fn a_search_without_an_entry_sees_the_last_write_through_another_node() {
    on_shared_nodes(async |cluster| {
        let home = &tenant_on(cluster, "searching-fresh", json!({})).await?;
        let found = async |node: usize| -> Result<Value> {
            let page = search(home)?.send(&cluster.url(node % 3)).await?.ok(200)?;
            Ok(page["data"][0]["document_id"].clone())
        };
        for node in 0..3 {
            let lease = json!({"text": format!("The rent of house {node} is due.")});
            let stored =
                call(cluster, node, &home.key, "POST", "/v1/documents", Some(&lease)).await?;
            let id = text(&stored.ok(201)?, "id")?;
            same("after the write", found(node + 1).await?, json!(id))?;
            let target = format!("/v1/documents/{id}");
            let deleted = call(cluster, node, &home.key, "DELETE", &target, None).await?;
            ensure!(deleted.status < 300, "{}", deleted.text());
            same("after the deletion", found(node + 1).await?, Value::Null)?;
        }
        Ok(())
    })
    .await;
}

/// Stops a node while it answers searches, and leaves it stopped.
pub(super) async fn a_stop_loses_no_record_and_no_count(cluster: &Cluster) -> Result<()> {
    const BEFORE: u64 = 5;
    cluster.wait_whole().await?;
    let home = &tenant_on(cluster, "searching-stopped", json!({"per_day": 1000})).await?;
    let owner = cluster.clients_of(&home.key)?.usage().await?.meta.owner;
    let follower = (owner.and_then(|id| cluster.index_of(&id)).context("no owner")? + 1) % 3;
    let sent = search(home)?;
    let url = cluster.url(follower);
    for _ in 0..BEFORE {
        sent.send(&url).await?.ok(200)?;
    }
    let searching = async {
        let mut answered = BEFORE;
        // One page of the audit has to hold the records.
        while answered < 200 && sent.send(&url).await.is_ok_and(|it| it.status == 200) {
            answered += 1;
        }
        answered
    };
    let (answered, stopped) = tokio::join!(searching, cluster.stop(follower));
    stopped?;
    let all = records(cluster, home).await?;
    let requests: BTreeSet<_> = all.iter().map(|it| it["request_id"].to_string()).collect();
    same("audited requests", requests.len() as u64, answered)?;
    let wanted = counts(&[("requests", answered), ("searches", answered)]);
    same("meters", meters(cluster, home).await?, wanted)
}

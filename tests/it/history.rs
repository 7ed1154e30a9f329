//! Tests full-text search in jobs and audit records on three nodes, after changes and a failover.

use std::time::Duration;

use anyhow::Result;
use client::{Call, Client, new_idempotency_key as once};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tests::Options;

use crate::stage::{account, eventually, on_three_nodes, restart_owner, same, text};

/// A field of the rows that a search finds, page by page.
async fn find(
    client: &Client,
    route: &'static str,
    query: &str,
    order: &str,
    field: &str,
) -> Result<Vec<Vec<String>>> {
    let (mut pages, mut cursor) = (Vec::new(), None);
    loop {
        let call = Call::get(route).query("q", Some(query)).query("order", Some(order));
        let page: Value =
            client.json(call.query("limit", Some(3)).query("cursor", cursor)).await?.body;
        pages.push(
            page["data"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|row| text(row, field))
                .collect::<Result<_>>()?,
        );
        cursor = text(&page, "next_cursor").ok();
        if cursor.is_none() {
            return Ok(pages);
        }
    }
}

#[tier::faults]
async fn jobs_and_audit_records_are_found_after_changes_and_a_failover() {
    on_three_nodes(Options::default(), async |cluster| {
        let client = cluster.clients()?;
        let run_at = base::clock::wall().plus_ms(3_600_000).to_string();
        let submit = async |number: usize| {
            let name = if [5, 6, 7, 1_080].contains(&number) { "Annual report" } else { "daily" };
            let body = json!({"type": "scan", "name": name, "run_at": run_at, "documents": [{"id": "a", "content": "a"}]});
            text(&client.json(Call::post("/v1/jobs").json(&body)?.idempotency_key(once())).await?.body, "id")
        };
        let ids: Vec<_> = stream::iter(0..1_100).map(submit).buffered(8).try_collect().await?;
        let mut annual = [5, 6, 7, 1_080].map(|number| ids[number].clone()).to_vec();
        annual.sort();
        let jobs = async |query, order| anyhow::Ok(find(&client, "/v1/jobs", query, order, "id").await?.concat());
        for query in ["annual", "\"annual report\"", "annu*", "anual~1", "report a*"] {
            same(query, &jobs(query, "asc").await?, &annual)?;
            same(query, jobs(query, "desc").await?, annual.iter().rev().cloned().collect())?;
        }
        same("before a change", jobs("cancelled", "asc").await?, vec![])?;
        client.cancel_job(&ids[600], &once()).await?;
        same("after a change", jobs("cancelled", "asc").await?, vec![ids[600].clone()])?;

        // A page reads 8,224 rows, so only the index gets past these.
        let scan = json!({"docs": [{"id": "a", "content": "a"}]});
        let scan = async |_| client.json::<Value>(Call::post("/v1/scan").json(&scan)?).await.map(drop);
        stream::iter(0..8_300).map(scan).buffer_unordered(32).try_collect::<()>().await?;
        let on_the_first_page = async || {
            let pages = find(&client, "/v1/audit", "POST cancel", "desc", "path").await?;
            same("pages", pages, vec![vec![format!("/v1/jobs/{}/cancel", ids[600])]])
        };
        eventually("the index", Duration::from_secs(60), &on_the_first_page).await?;
        restart_owner(cluster, &client).await?;
        same("after a failover", jobs("annual", "asc").await?, annual)?;
        eventually("the index of the new owner", Duration::from_secs(60), &on_the_first_page).await?;
        let other = cluster.clients_of(&account(cluster, "other", json!({})).await?.key)?;
        same("another tenant", find(&other, "/v1/jobs", "annual", "asc", "id").await?.concat(), vec![])
    })
    .await;
}

//! Tests that a batch is found alike whether its texts are analysed before its entry or after it.

use anyhow::Result;
use serde_json::{Value, json};
use tests::Cluster;

use crate::shares::rows;
use crate::stage::{NODES, call, on_shared_nodes, same, unlimited_account};

/// Equal texts have different titles, and the last one is long enough for excerpts.
fn batch(fruit: &str) -> Value {
    let document = |number: usize| {
        let filler = "The crates stand in the yard.\n\n".repeat(if number == 69 { 300 } else { 0 });
        json!({
            "external_id": format!("order-{number}"),
            "title": format!("Order{number}"),
            "metadata": {"lot": number},
            "text": format!("{filler}We ship {fruit} in week{}.", number / 2),
        })
    };
    json!({"documents": Vec::from_iter((0..70).map(document))})
}

/// The titles of the hits at a node, sorted, each with its place and score.
async fn find(cluster: &Cluster, node: usize, key: &str, search: &Value) -> Result<Vec<String>> {
    let page = call(cluster, node, key, "POST", "/v1/search", Some(search)).await?.ok(200)?;
    let shown = |hit: &Value| format!("{} {} {}", hit["title"], hit["start"], hit["text_score"]);
    let mut hits = Vec::from_iter(rows(&page).iter().map(shown));
    hits.sort();
    Ok(hits)
}

#[tier::api]
async fn a_tenant_that_searches_during_its_batches_gets_the_hits_of_one_that_does_not() {
    on_shared_nodes(async |cluster| {
        let searching = unlimited_account(cluster, "searching").await?.key;
        let silent = unlimited_account(cluster, "silent").await?.key;
        for fruit in ["apples", "pears"] {
            for node in 0..NODES {
                find(cluster, node, &searching, &json!({"query": fruit, "mode": "text"})).await?;
            }
            for key in [&searching, &silent] {
                let batch = batch(fruit);
                call(cluster, 0, key, "POST", "/v1/documents/batch", Some(&batch))
                    .await?
                    .ok(200)?;
            }
        }
        for (search, count) in [
            (json!({"query": "apples", "mode": "text"}), 0),
            (json!({"query": "order7", "mode": "text"}), 1),
            (json!({"query": "week34", "mode": "text"}), 2),
            (json!({"query": "pears", "mode": "text", "filter": {"lot": 5}}), 1),
        ] {
            let expected = find(cluster, 0, &silent, &search).await?;
            same(&search.to_string(), expected.len(), count)?;
            for node in 0..NODES {
                same("the hits", &find(cluster, node, &searching, &search).await?, &expected)?;
            }
        }
        Ok(())
    })
    .await;
}

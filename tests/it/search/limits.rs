//! Tests that filters, vectors and the backlog of an index cost in proportion to their input.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::{Cluster, Options};

use super::{embedded, serve};
use crate::models;
use crate::shares::{WAIT, rows, send, store};
use crate::stage::{eventually, operator, same};

fn clauses(count: usize) -> String {
    let clause = |number| format!("Clause {number}. {}\n\n", "The rent is due monthly. ".repeat(5));
    (0..count).map(clause).collect()
}

#[tier::faults]
async fn a_long_filter_finds_its_document_after_changes_and_a_restart() -> Result<()> {
    let mut cluster = Cluster::start(1, Options::default()).await?;
    let ids = |from: u32| json!({"ids": Vec::from_iter(from..from + 3_000)});
    let long = store(&cluster, json!({"text": clauses(5_000), "metadata": ids(0)})).await?;
    let short = store(&cluster, json!({"text": "rent", "metadata": {"ids": [0]}})).await?;
    let found = async |cluster: &Cluster, filter: Value| {
        let search = json!({"query": "rent", "filter": filter, "limit": 1});
        let page = send(cluster, "POST /v1/search", search).await?.ok(200)?;
        anyhow::Ok(page["data"][0]["document_id"].as_str().map(str::to_owned))
    };
    same("all values", found(&cluster, ids(0)).await?, Some(long.clone()))?;
    same("one is missing", found(&cluster, ids(1)).await?, None)?;
    send(&cluster, &format!("PATCH /v1/documents/{long}"), json!({"metadata": ids(1)}))
        .await?
        .ok(200)?;
    for _ in 0..2 {
        same("the new values", found(&cluster, ids(1)).await?, Some(long.clone()))?;
        same("an old value", found(&cluster, json!({"ids": 0})).await?, Some(short.clone()))?;
        cluster.stop(0).await?;
        cluster.restart(0).await?;
    }
    Ok(())
}

#[tier::faults]
async fn writers_wait_for_the_index_so_that_the_next_search_finds_their_last_document() -> Result<()>
{
    let cluster = Cluster::start(1, Options::default()).await?;
    let writers = (0..16).map(async |writer| {
        for batch in 0..4 {
            let document = |number| {
                json!({"id": format!("{writer}-{batch}-{number}"), "text": format!("w{writer}b{batch}n{number} rent")})
            };
            let body = json!({"documents": (0..100).map(document).collect::<Value>()});
            eventually("room in the backlog", WAIT, async || {
                send(&cluster, "POST /anno/v1/semantic/index", body.clone()).await?.ok(202)
            })
            .await?;
        }
        anyhow::Ok(())
    });
    try_join_all(writers).await?;
    let page = send(&cluster, "GET /v1/documents/search?q=w15b3n99", Value::Null).await?.ok(200)?;
    same("hits", rows(&page).len(), 1)?;
    same("documents", cluster.clients()?.indexes().await?.data[0].documents, 6_400)
}

#[tier::faults]
async fn a_long_text_stores_its_vectors_a_few_times_and_not_after_each_turn() -> Result<()> {
    // A turn embeds at most 20 passages, so these take at least nine.
    let options = Options::default().set("inference.slots=1").set("inference.delay_ms=200");
    let cluster = Cluster::start(1, options).await?;
    serve(&cluster, "encoder", models::bundle("vector.tar")?).await?;
    store(&cluster, json!({"text": clauses(170)})).await?;
    same("passages", embedded(&cluster.clients()?, 1).await?.passages, 170)?;
    let export = format!("/v1/tenants/{}/records", cluster.tenant()?.id);
    let page = operator(&cluster, 0, "GET", &export, None).await?.ok(200)?;
    let vectors = rows(&page).iter().find(|row| row["collection"] == "document_vectors");
    let writes = vectors.and_then(|row| row["version"].as_u64());
    ensure!(writes.is_some_and(|writes| writes <= 7), "{writes:?} writes");
    Ok(())
}

#[tier::faults]
async fn embedding_rests_while_a_tenant_is_suspended() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    store(&cluster, json!({"text": clauses(3)})).await?;
    let tenant = &cluster.tenant()?.id;
    operator(&cluster, 0, "POST", &format!("/v1/tenants/{tenant}/suspend"), None).await?.ok(200)?;
    serve(&cluster, "encoder", models::bundle("vector.tar")?).await?;
    let request = tests::raw::Request::get("/v1/indexes").bearer(cluster.admin_key()?);
    let request = request.header("X-Tenant-Id", tenant);
    let vectors =
        async || anyhow::Ok(request.send(&cluster.url(0)).await?.ok(200)?["data"][1].clone());
    eventually("the reason", WAIT, async || {
        same("resting", &vectors().await?["resting"], &json!("the tenant is suspended"))
    })
    .await?;
    // Another tenant is embedded meanwhile, so this one has had its turns.
    let other =
        cluster.clients_of(&crate::stage::account(&cluster, "other", json!({})).await?.key)?;
    crate::documents::create(&other, &clauses(3)).await?;
    embedded(&other, 1).await?;
    same("pending", &vectors().await?["pending"], &json!(1))?;
    operator(&cluster, 0, "POST", &format!("/v1/tenants/{tenant}/resume"), None).await?.ok(200)?;
    same("resting", embedded(&cluster.clients()?, 1).await?.resting, None)
}

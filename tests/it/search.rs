//! Tests full-text and vector search on three nodes, across kills, damage and a rebuild of the index.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use client::documents::{NewDocument, Redline};
use client::models::Alias;
use client::search::{IndexStatus, Occurrence, PassageHit, Question, Search};
use client::{Client, all_pages, new_idempotency_key as once};
use futures::future::try_join_all;
use serde_json::json;
use tests::{Cluster, Options};

use crate::documents::{create, kill_owner, send};
use crate::models;
use crate::stage::{account, eventually, on_three_nodes, same};

mod batches;
mod content;
pub(crate) mod derived;
mod endpoint;
mod everyday;
mod limits;
mod quarantine;
mod reading;

const WAIT: Duration = Duration::from_secs(80);

async fn find(client: &Client, query: &str) -> Result<Vec<Occurrence>> {
    Ok(all_pages(async |cursor| client.find_words(query, None, cursor).await).await?)
}

#[tier::faults(default)]
async fn words_are_found_at_once_and_alike_after_kills_and_damage() {
    on_three_nodes(Options::default(), async |cluster| {
        let (client, mut ids) = (cluster.clients()?, Vec::new());
        for number in 0..30 {
            let text = format!("😀 Lease{number}: {}", "the notice period ".repeat(number % 7));
            ids.push(create(&cluster.client(number % 3)?, &text).await?);
            let hits = find(&cluster.client((number + 1) % 3)?, &format!("lease{number}")).await?;
            same(
                "the new document",
                hits.iter().map(|hit| (&hit.document_id, hit.start)).collect(),
                vec![(&ids[number], 2)],
            )?;
        }
        client.redline(&[Redline::replace(&ids[1], "notice", 1, "grace")]).await?;
        client.delete_document(&ids[2], None).await?;
        let queries = ["\"notice period\"", "lea* graec~1", "lease2", "\"period notice\""];
        let all = async || try_join_all(queries.map(|query| find(&client, query))).await;
        let expected = all().await?;
        same("hits", expected.iter().map(Vec::len).collect(), vec![82, 2, 0, 0])?;

        let other = cluster.clients_of(&account(cluster, "other", json!({})).await?.key)?;
        create(&other, "notice period of lease2, grace").await?;
        same("hits of another tenant", find(&other, "notice").await?.len(), 1)?;
        kill_owner(cluster).await?;
        same("after a failover", &all().await?, &expected)?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        same("after a restart", &all().await?, &expected)?;
        cluster.kill_all().await?;
        for file in
            (0..3).flat_map(|node| std::fs::read_dir(cluster.data(node).join("index"))).flatten()
        {
            let path = file?.path();
            if path.extension().is_some_and(|extension| extension == "idx") {
                std::fs::write(path, "damaged")?;
            }
        }
        cluster.restart_all().await?;
        same("after damage", &all().await?, &expected)
    })
    .await;
}

pub(crate) async fn serve(
    cluster: &Cluster,
    name: &str,
    (tar, digest): (Bytes, String),
) -> Result<()> {
    let admin = cluster.admins()?;
    admin.create_model(name, &once()).await?;
    let version = admin.upload_model(name, tar, &digest, &once()).await?.body.version;
    admin.set_model_alias(name, Alias { version, canary: None }, &once()).await?;
    Ok(())
}

/// Waits until a generation is active and has all documents.
pub(crate) async fn embedded(client: &Client, generation: u64) -> Result<IndexStatus> {
    eventually("vectors", WAIT, async || {
        let mut all = client.indexes().await?.body.data;
        ensure!(
            all.get(1).is_some_and(|it| it.generation == Some(generation) && it.pending == 0),
            "{all:?}"
        );
        Ok(all.remove(1))
    })
    .await
}

async fn nearest(
    client: &Client,
    query: &str,
    filter: serde_json::Value,
) -> Result<Vec<PassageHit>> {
    let (query, mode) = (query.to_owned(), Some("vector".to_owned()));
    Ok(client
        .search(&Search { query, mode, filter: Some(filter), ..Search::default() })
        .await?
        .body
        .data)
}

#[tier::faults]
async fn vectors_survive_kills_and_a_rebuild_fails_no_query() {
    on_three_nodes(Options::default().set("cache.memory_mib=0"), async |cluster| {
        let client = cluster.clients()?;
        let paragraph =
            |number: u64| protocol::Digest::of(number.to_be_bytes()).to_string().repeat(2) + "é";
        let long =
            create(&client, &(0..80).map(paragraph).collect::<Vec<_>>().join("\r\n\r\n")).await?;
        let tagged =
            NewDocument { metadata: Some(json!({"tags": ["a", "b"]})), ..NewDocument::of("short") };
        let tagged = client.create_document(&tagged).await?.body.id;
        send(cluster, "POST /v1/search", json!({"query": "a", "mode": "vector"}))
            .await?
            .problem(409, "conflict")?;
        for name in ["encoder", "second"] {
            serve(cluster, name, models::bundle("vector.tar")?).await?;
        }
        same("passages", embedded(&client, 1).await?.passages, 81)?;
        let best = async || anyhow::Ok(nearest(&client, &paragraph(7), json!({})).await?.remove(0));
        let expected = best().await?;
        same("the nearest", (expected.start, &expected.text), (7 * 133, &paragraph(7)))?;
        same("filtered", nearest(&client, &paragraph(7), json!({"tags": "b"})).await?.len(), 1)?;
        client.delete_document(&tagged, None).await?;
        same("deleted", nearest(&client, "short", json!({"tags": "b"})).await?.len(), 0)?;

        client.rebuild_index(Some("second")).await?;
        kill_owner(cluster).await?;
        let queries = async {
            while client.indexes().await?.data[1].generation != Some(2) {
                same("during the rebuild", &best().await?, &expected)?;
            }
            Ok(())
        };
        let (second, ()) = tokio::try_join!(embedded(&client, 2), queries)?;
        same(
            "the new index",
            (second.model.as_deref(), second.recall),
            (Some("second@1"), Some(1.0)),
        )?;

        cluster.kill_all().await?;
        cluster.restart_all().await?;
        client.roll_back_index().await?;
        same("rolled back", embedded(&client, 3).await?.model.as_deref(), Some("encoder@1"))?;
        same("after a restart", &best().await?, &expected)?;
        client.redline(&[Redline::replace(&long, "é", 1, "éé")]).await?;
        embedded(&client, 3).await?;
        same("after an edit", best().await?.start, expected.start + 1)?;
        let mut computed = 0;
        for node in 0..3 {
            let metrics = cluster.admin(node)?.metrics().await?.body;
            let counts =
                metrics.lines().filter(|line| line.starts_with("skep_model_documents_total"));
            computed +=
                counts.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum::<u64>();
        }
        ensure!(
            (1..10).contains(&computed),
            "{computed} vectors for two queries and one changed passage"
        );
        Ok(())
    })
    .await;
}

#[tier::models]
async fn a_sentence_encoder_finds_a_passage_without_a_common_word() -> Result<()> {
    let Some(cluster) = models::node_with_encoder().await? else { return Ok(()) };
    let (client, texts) = (
        cluster.clients()?,
        ["Dogs are not allowed.", "The rent is due monthly.", "Cars park outside."],
    );
    try_join_all(texts.map(|text| create(&client, text))).await?;
    embedded(&client, 1).await?;
    let hit = client
        .search(&Search { query: "keeping a puppy".to_owned(), ..Search::default() })
        .await?
        .body
        .data
        .remove(0);
    same("the hit", (hit.text.as_str(), hit.text_score), (texts[0], None))?;
    let answer = client
        .ask(&Question { question: "When is rent due?".to_owned(), ..Question::default() })
        .await?;
    same("the answer", answer.answer.as_str(), texts[1])
}

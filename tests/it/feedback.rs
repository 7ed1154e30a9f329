//! Tests the feedback on answers.

use anyhow::Result;
use client::feedback::Rating;
use client::search::Question;
use client::{Client, all_pages};
use protocol::id::AnswerId;
use serde_json::json;
use tests::{Cluster, Options};

use crate::backup::{back_up, restored};
use crate::cli::Shell;
use crate::documents::kill_owner;
use crate::stage::{account, call, on_shared_nodes, on_three_nodes, operator, same};

async fn answer_id(client: &Client) -> Result<String> {
    let question = Question { question: "Who pays?".to_owned(), ..Question::default() };
    Ok(client.ask(&question).await?.body.id)
}

async fn rated(client: &Client, rating: Option<Rating>) -> Result<Vec<String>> {
    let all = all_pages(async |cursor| client.feedback(rating, cursor).await).await?;
    Ok(all.into_iter().map(|feedback| feedback.answer_id).collect())
}

#[tier::faults]
async fn feedback_and_the_ids_of_answers_survive_the_owner() {
    on_three_nodes(Options::default(), async |cluster| {
        let client = cluster.clients()?;
        let first = answer_id(&client).await?;
        let second = answer_id(&client).await?;
        let stored = client.rate_answer(&first, Rating::Down, Some("Too short 😀")).await?.body;
        kill_owner(cluster).await?;
        client.rate_answer(&second, Rating::Up, None).await?;
        same("up", rated(&client, Some(Rating::Up)).await?, vec![second])?;
        same("down", client.feedback(Some(Rating::Down), None).await?.body.data, vec![stored])
    })
    .await;
}

#[tier::api]
async fn only_the_tenant_of_an_answer_can_rate_it() {
    on_shared_nodes(async |cluster| {
        let own = account(cluster, "rates", json!({})).await?;
        let other = account(cluster, "rates-too", json!({})).await?;
        let id = AnswerId::parse(&answer_id(&cluster.clients_of(&own.key)?).await?)?;
        let rate = async |key: &str, id: AnswerId| {
            let target = format!("/v1/answers/{id}/feedback");
            call(cluster, 1, key, "POST", &target, Some(&json!({"rating": "up"}))).await
        };
        rate(&own.key, id).await?.ok(200)?;
        rate(&other.key, id).await?.problem(404, "not_found")?;
        // The bits of the digest, of the random part and of the time.
        for bit in [0, 64, 96] {
            rate(&own.key, AnswerId(id.0 ^ (1 << bit))).await?.problem(404, "not_found")?;
        }
        same("of the other", rated(&cluster.clients_of(&other.key)?, None).await?.len(), 0)
    })
    .await;
}

#[tier::api]
async fn feedback_expires_ninety_days_after_its_answer() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&account(cluster, "expires", json!({})).await?.key)?;
        let feedback = client.rate_answer(&answer_id(&client).await?, Rating::Up, None).await?.body;
        let left = jiff::Timestamp::now().duration_until(feedback.expires_at.parse()?);
        same("whole hours", left.as_hours(), 90 * 24 - 1)
    })
    .await;
}

#[tier::api]
async fn the_command_replaces_lists_and_deletes_a_rating() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "remarks", json!({})).await?.key;
        let client = cluster.clients_of(&key)?;
        let id = answer_id(&client).await?;
        let directory = tempfile::tempdir()?;
        let shell = Shell { node: &cluster.url(0), key: &key, directory: directory.path() };
        shell.json(&format!("feedback up {id}")).await?;
        shell.json(&format!("feedback down {id} --comment outdated")).await?;
        same("up", shell.json("feedback list --rating up").await?.len(), 0)?;
        let all = shell.json("feedback list").await?;
        let shown: Vec<_> = all.iter().map(|it| json!([it["rating"], it["comment"]])).collect();
        same("all", shown, vec![json!(["down", "outdated"])])?;
        shell.json(&format!("feedback delete {id}")).await?;
        same("after the deletion", rated(&client, None).await?.len(), 0)
    })
    .await;
}

/// The API refuses all requests about a deleted tenant, so only a backup shows whether the state still has the record.
#[tier::faults]
async fn feedback_is_deleted_with_its_tenant() -> Result<()> {
    let to = tempfile::tempdir()?;
    let location = format!("backup.location={}", to.path().display());
    let cluster = Cluster::start(1, Options::default().set(&location)).await?;
    let leaving = account(&cluster, "leaving", json!({})).await?;
    let comments = ["a comment that goes", "a comment that stays"];
    for (key, comment) in [&leaving.key, &cluster.tenant()?.api_key].into_iter().zip(comments) {
        let client = cluster.clients_of(key)?;
        client.rate_answer(&answer_id(&client).await?, Rating::Down, Some(comment)).await?;
    }
    operator(&cluster, 0, "DELETE", &format!("/v1/tenants/{}", leaving.id), None).await?.ok(200)?;
    back_up(&cluster, 0).await?;
    let data = tempfile::tempdir()?;
    restored(to.path(), None, data.path()).await?;
    let files = tests::disk::readable(data.path());
    let holds = |text| files.iter().any(|(_, it)| String::from_utf8_lossy(it).contains(text));
    same("comments in the backup", comments.map(holds), [false, true])
}

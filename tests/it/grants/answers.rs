//! Searches, answers and conversations of a user are as if the hidden documents did not exist.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Team, grant};
use crate::language_model::server::Server;
use crate::stage::{Profile, eventually, on_profile, on_shared_nodes, same, text};

const DEPOSIT: &str = "The deposit for Alder Lodge is 2400 euros.";
const QUESTION: &str = "How much is the deposit for Alder Lodge?";
/// Members of responses that differ between equal requests.
const VOLATILE: [&str; 3] = ["timings", "search_time_ms", "id"];

/// The responses of a user to the requests that depend on all documents.
async fn overview(team: &Team<'_>, token: &str) -> Result<Vec<Value>> {
    eventually("vectors and verdicts", Duration::from_secs(60), async || {
        // The verdicts follow a search.
        team.send(token, "POST /v1/search", json!({"query": "deposit"})).await?.ok(200)?;
        let all = team.get(&team.key, "/v1/indexes").await?.ok(200)?;
        same("judged", &all["data"][2]["documents"], &all["data"][0]["documents"])?;
        same("pending", [1, 2].map(|at| &all["data"][at]["pending"]), [&json!(0); 2])
    })
    .await?;
    let mut responses = Vec::new();
    for (line, body) in [
        ("GET /v1/documents?limit=1", Value::Null),
        ("GET /v1/documents?limit=2", Value::Null),
        ("GET /v1/documents?limit=1&order=desc", Value::Null),
        ("GET /v1/documents/search?q=deposit&limit=1", Value::Null),
        ("GET /v1/documents/search?q=depo*+lodje~1", Value::Null),
        ("GET /v1/documents/search?q=oak+OR+merger&syntax=boolean", Value::Null),
        ("GET /v1/indexes", Value::Null),
        ("GET /redline/documents", Value::Null),
        ("GET /apfa/documents", Value::Null),
        ("GET /apfa/documents/search?query=deposit&similarity_threshold=0", Value::Null),
        ("POST /v1/search", json!({"query": "deposit merger", "mode": "text"})),
        ("POST /v1/search", json!({"query": "deposit merger", "mode": "vector", "limit": 1})),
        ("POST /v1/search", json!({"query": "deposit merger"})),
        ("POST /v1/answers", json!({"question": QUESTION})),
    ] {
        let mut response = team.send(token, line, body).await?.ok(200).context(line)?;
        if let Some(members) = response.as_object_mut() {
            members.retain(|name, _| !VOLATILE.contains(&name.as_str()));
        }
        responses.push(json!([line, response]));
    }
    Ok(responses)
}

#[tier::faults]
async fn a_restricted_document_changes_no_score_count_or_cursor() {
    on_profile(Profile::Models, async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "viewer").await?;
        team.create(&team.key, json!({"text": DEPOSIT})).await?;
        let own = json!({"text": "Oak House needs no deposit, and pets are welcome there."});
        team.restrict(&team.create(&team.key, own).await?, grant("author", "viewer")).await?;
        let before = overview(&team, &token).await?;

        let secret =
            "The merger raises the deposit for Alder Lodge to 9000 euros. A depot follows.";
        let id = team.create(&team.key, json!({"text": secret})).await?;
        let open = overview(&team, &token).await?;
        let equal = open.iter().zip(&before).filter(|(open, before)| open == before).count();
        // The first page of the list and the nearest vector may stay the same.
        ensure!(equal <= 2, "{equal} responses ignore a visible document");
        team.restrict(&id, json!([])).await?;
        for (after, before) in overview(&team, &token).await?.iter().zip(&before) {
            same("the response", after, before)?;
        }
        Ok(())
    })
    .await;
}

fn question() -> Value {
    json!({"question": QUESTION, "conversation_id": "chat"})
}

#[tier::api]
async fn a_conversation_belongs_to_its_user() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let colleague = team.user("colleague", "admin").await?;
        team.send(&author, "POST /v1/answers", question()).await?.ok(200)?;
        for (credential, status) in [(&colleague, 404), (&team.key, 404), (&author, 200)] {
            for line in ["GET /v1/conversations/chat", "DELETE /v1/conversations/chat"] {
                same(line, team.send(credential, line, Value::Null).await?.status, status)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn stored_answers_are_hidden_with_their_document() {
    on_shared_nodes(async |cluster| {
        const ADVICE: &str = "/apfa/generate-advice/async";
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&team.key, json!({"text": DEPOSIT})).await?;
        let advice = team.post_once(&token, ADVICE, &json!({"query": QUESTION})).await?.ok(200)?;
        let status = format!("/apfa{}", text(&advice, "status_url")?);
        let streamed = json!({"question": QUESTION, "stream": true});
        let quoting = async || {
            let stream = tests::raw::Request::post("/v1/answers").bearer(&token);
            let stream = stream.header("Idempotency-Key", "stream").json(streamed.to_string());
            let responses = [
                team.post_once(&token, "/v1/answers", &question()).await?,
                stream.send(&cluster.url(0)).await?,
                team.post_once(&token, "/v1/search", &json!({"query": QUESTION})).await?,
                team.get(&token, "/v1/conversations/chat").await?,
                team.get(&token, &status).await?,
            ];
            anyhow::Ok(responses.map(|response| response.text().contains("2400 euros")))
        };
        same("at first", quoting().await?, [true; 5])?;
        team.restrict(&id, json!([])).await?;
        same("without a grant", quoting().await?, [false; 5])?;
        team.restrict(&id, grant("author", "viewer")).await?;
        same("with a grant", quoting().await?, [true; 5])
    })
    .await;
}

#[tier::api]
async fn a_repeated_search_never_gets_the_response_of_another_caller() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "viewer").await?;
        team.restrict(&team.create(&team.key, json!({"text": DEPOSIT})).await?, json!([])).await?;
        for (credential, is_found) in [(&token, false), (&team.key, true), (&token, false)] {
            let found =
                team.post_once(credential, "/v1/search", &json!({"query": QUESTION})).await?;
            same("found", found.ok(200)?["data"][0].is_object(), is_found)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_hidden_turn_is_not_sent_to_the_language_model() -> Result<()> {
    // The model says nothing, so the answers are sentences of the documents.
    let (model, cluster) = Server::lasting().await?;
    let team = Team::on(&cluster).await?;
    let token = team.user("author", "editor").await?;
    let id = team.create(&team.key, json!({"text": DEPOSIT})).await?;
    team.create(&team.key, json!({"text": "Pets are welcome in Oak House.", "collection": "pets"}))
        .await?;
    team.send(&token, "POST /v1/answers", question()).await?.ok(200)?;
    for (grants, has_history) in [(grant("author", "viewer"), true), (json!([]), false)] {
        team.restrict(&id, grants).await?;
        let next = json!({"question": "Are pets welcome in Oak House?", "collection": "pets",
                "conversation_id": "chat"});
        team.send(&token, "POST /v1/answers", next).await?.ok(200)?;
        let sent = model.last_prompt()?;
        same(&sent, [sent.contains("Pets"), sent.contains("2400")], [true, has_history])?;
    }
    Ok(())
}

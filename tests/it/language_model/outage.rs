//! The turn of a conversation when something happens while the model writes its answer.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};
use tokio::sync::Barrier;

use super::{DEPOSIT, QUESTION, says};
use crate::stage::{call, same, text};

/// Longer than a request waits for an owner.
const OUTAGE: Duration = Duration::from_secs(4);

#[tier::faults]
async fn a_turn_is_stored_after_an_outage_or_its_answer_says_that_it_was_not() -> Result<()> {
    // The model passes it once when it is asked, and once before it answers.
    let barrier = Arc::new(Barrier::new(2));
    let of_model = Arc::clone(&barrier);
    let complete = async move || {
        of_model.wait().await;
        of_model.wait().await;
        says(DEPOSIT)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let endpoint = format!("answers.endpoint=http://{}/v1", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(complete)).into_future());
    let mut cluster = Cluster::start(3, Options::default().set(&endpoint)).await?;
    let key = &cluster.tenant()?.api_key.clone();
    let lease = json!({"text": DEPOSIT});
    let stored = call(&cluster, 0, key, "POST", "/v1/documents", Some(&lease)).await?.ok(201)?;
    let url = cluster.url(0);
    let ask = || {
        let body = json!({"question": QUESTION, "conversation_id": "chat"}).to_string();
        let request = Request::post("/v1/answers").bearer(key).json(body);
        let url = url.clone();
        tokio::spawn(async move { request.send(&url).await?.ok(200) })
    };

    let asking = ask();
    barrier.wait().await;
    cluster.kill(1).await?;
    cluster.kill(2).await?;
    barrier.wait().await;
    tokio::time::sleep(OUTAGE).await;
    cluster.restart(1).await?;
    same("the error", &asking.await??["conversation_error"], &Value::Null)?;
    let turns = call(&cluster, 0, key, "GET", "/v1/conversations/chat", None).await?.ok(200)?;
    same("turns", &turns["data"], &json!([{"question": QUESTION, "answer": DEPOSIT}]))?;

    let asking = ask();
    barrier.wait().await;
    let document = format!("/v1/documents/{}", text(&stored, "id")?);
    call(&cluster, 0, key, "DELETE", &document, None).await?.ok(200)?;
    barrier.wait().await;
    let answer = asking.await??;
    ensure!(answer["conversation_error"].is_string(), "{answer}");
    Ok(())
}

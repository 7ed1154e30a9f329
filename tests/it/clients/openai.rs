//! The shapes of `OpenAI`'s API, in the cases that the snippets of the manual do not send.

use anyhow::ensure;
use serde_json::json;

use crate::stage::{account, call, on_shared_nodes, same};

const CHAT: &str = "/openai/v1/chat/completions";

#[tier::api]
async fn a_chat_answers_from_its_collection_and_follows_its_earlier_turns() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "chat", json!({})).await?.key;
        for (collection, text) in [
            ("north", "The rent of Elm House is 900 euros. The deposit is due in May."),
            ("north", "The rent of Oak House is 700 euros. The deposit is due in June."),
            ("south", "The rent of Elm House is 500 euros."),
        ] {
            let document = json!({"collection": collection, "text": text});
            call(cluster, 0, key, "POST", "/v1/documents", Some(&document)).await?.ok(201)?;
        }
        let first = json!({"role": "user", "content": "What is the rent of Elm House?"});
        let system = json!({"role": "system", "content": "Be brief."});
        let body =
            json!({"model": "documents:south", "messages": [system, first], "temperature": 0});
        let response = call(cluster, 1, key, "POST", CHAT, Some(&body)).await?;
        same("ignored", response.header("skep-ignored"), Some("/messages/*, /temperature"))?;
        let completion = response.ok(200)?;
        let wanted = json!("The rent of Elm House is 500 euros.");
        same("answer", &completion["choices"][0]["message"]["content"], &wanted)?;
        same("citation", &completion["citations"][0]["text"], &wanted)?;

        let answer = json!({"role": "assistant", "content": "The rent of Elm House is 900 euros."});
        let next = json!({"role": "user", "content": "What about Oak House?"});
        let body =
            json!({"model": "documents:north", "messages": [first, answer, next], "stream": true});
        let events = call(cluster, 2, key, "POST", CHAT, Some(&body)).await?.text();
        ensure!(events.contains("700 euros") && !events.contains("900 euros"), "{events}");
        ensure!(events.ends_with("data: [DONE]\n\n"), "{events}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_unsupported_field_is_refused_by_its_name() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "refused", json!({})).await?.key;
        let asked = json!([{"role": "user", "content": "Why?"}]);
        let image = json!([{"type": "image_url", "image_url": {"url": "data:,"}}]);
        for (route, body, param) in [
            ("chat/completions", json!({"model": "other", "messages": asked}), "model"),
            ("chat/completions", json!({"model": "documents", "messages": []}), "messages"),
            ("chat/completions", json!({"model": "documents", "messages": asked, "n": 2}), "n"),
            ("embeddings", json!({"input": "a", "dimensions": 8}), "dimensions"),
            ("embeddings", json!({"input": [[1, 2]]}), "input"),
            ("moderations", json!({"input": image}), "input"),
            ("rerank", json!({"query": "a", "documents": [1]}), "documents"),
        ] {
            let path = format!("/openai/v1/{route}");
            let problem = call(cluster, 0, key, "POST", &path, Some(&body)).await?.ok(422)?;
            same(route, &problem["error"]["param"], &json!(param))?;
        }
        same("documents", cluster.client_of(0, key)?.usage().await?.body.documents_scanned, 0)
    })
    .await;
}

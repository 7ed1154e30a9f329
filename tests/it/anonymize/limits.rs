//! Anonymizing is admitted, billed and audited like a scan, and keeps its texts out of the audit and the logs.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Request;

use super::{MAIL, PATH, new_key, post};
use crate::shares::WAIT;
use crate::stage::{Account, account, call, eventually, on_shared_nodes, operator, same};

async fn billed(cluster: &Cluster, key: &str) -> Result<u64> {
    Ok(cluster.clients_of(key)?.usage().await?.body.documents_scanned)
}

#[tier::api]
async fn a_text_is_billed_as_one_document_for_each_20_000_characters() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let texts = ["é".repeat(20_000), "é".repeat(20_001), String::new()];
        post(cluster, &key, &json!({"texts": texts})).await?.ok(200)?;
        same("documents", billed(cluster, &key).await?, 4)
    })
    .await;
}

#[tier::api]
async fn a_request_beyond_the_quota_is_refused_and_not_billed() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "small", json!({"overrides": {"per_month": 3}})).await?.key;
        let body = json!({"texts": ["a", "b"]});
        post(cluster, &key, &body).await?.ok(200)?;
        post(cluster, &key, &body).await?.problem(429, "quota_exceeded")?;
        same("documents", billed(cluster, &key).await?, 2)
    })
    .await;
}

#[tier::api]
async fn a_request_beyond_the_size_limits_is_refused() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for (texts, limit) in
            [(vec![String::new(); 1_001], 1_000), (vec!["x".repeat(500_001); 2], 1_000_000)]
        {
            let refused = post(cluster, &key, &json!({"texts": texts})).await?;
            same("the limit", &refused.problem(413, "too_large")?["limit"], &json!(limit))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_suspended_tenant_is_refused() {
    on_shared_nodes(async |cluster| {
        let Account { id, key } = account(cluster, "suspended", json!({})).await?;
        let body = json!({"texts": [MAIL]});
        post(cluster, &key, &body).await?.ok(200)?;
        operator(cluster, 0, "POST", &format!("/v1/tenants/{id}/suspend"), None).await?.ok(200)?;
        post(cluster, &key, &body).await?.problem(403, "tenant_suspended").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_repeated_request_gets_its_first_response_and_is_billed_once() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "once", json!({"overrides": {"per_month": 1}})).await?.key;
        let send = async |node, mode: &str| {
            let request = Request::post(PATH).bearer(&key).header("idempotency-key", "once");
            let body = json!({"texts": [MAIL], "mode": mode});
            request.json(body.to_string()).send(&cluster.url(node)).await
        };
        let first = send(0, "label").await?.ok(200)?;
        let again = send(1, "label").await?;
        same("replayed", again.header("idempotent-replayed"), Some("true"))?;
        same("the response", again.ok(200)?, first)?;
        send(2, "mask").await?.problem(422, "idempotency_mismatch")?;
        same("documents", billed(cluster, &key).await?, 1)
    })
    .await;
}

#[tier::api]
async fn the_audit_has_the_calls_and_neither_it_nor_a_log_has_their_texts() {
    on_shared_nodes(async |cluster| {
        const WORD: &str = "quillwort";
        let key = new_key(cluster).await?;
        let texts = [format!("{WORD} writes from {WORD}@quay.net")];
        post(cluster, &key, &json!({"texts": texts})).await?.ok(200)?;
        post(cluster, &key, &json!({"texts": texts, "entities": ["PERSON"]})).await?;
        let audit = eventually("both records", WAIT, async || {
            let page = call(cluster, 0, &key, "GET", "/v1/audit", None).await?.ok(200)?;
            let records = crate::shares::rows(&page).iter().filter(|row| row["path"] == PATH);
            let statuses: Value = records.map(|row| row["status"].clone()).collect();
            same("statuses", statuses, json!([200, 409]))?;
            Ok(cluster.clients_of(&key)?.export_audit().await?)
        })
        .await?;
        ensure!(!audit.contains(WORD), "{audit}");
        for node in 0..cluster.len() {
            let log = std::fs::read_to_string(cluster.data(node).join("log/skep.log"))?;
            ensure!(!log.is_empty() && !log.contains(WORD), "{log}");
        }
        Ok(())
    })
    .await;
}

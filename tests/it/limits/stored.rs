//! The limit on stored bytes.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::inline::is_in_log;
use tests::{Cluster, Options};

use super::admission::{REFUSED, announce, limited, packed, put};
use crate::shares::{WAIT, rows, send_as};
use crate::stage::{
    Account, eventually, on_three_nodes, operator, restart_owner, same, shared_nodes, text,
};

async fn used(cluster: &Cluster, key: &str) -> Result<u64> {
    let limits = send_as(cluster, key, "GET /v1/limits", Value::Null).await?.ok(200)?;
    let stored = rows(&limits).iter().find(|limit| limit["policy"] == "stored_bytes");
    stored.and_then(|limit| limit["used"].as_u64()).context("no stored_bytes")
}

#[tier::faults]
async fn stored_bytes_refuse_writes_and_fall_with_deletions_after_a_failover() {
    on_three_nodes(Options::default(), async |cluster| {
        let Account { key, .. } = limited(cluster, json!({"max_stored_bytes": 100_000})).await?;
        // A repeated word would be quarantined, and the month's count of those is a record that stays.
        let content = Vec::from_iter((1_000..4_200).map(|number| number.to_string())).join(" ");
        let job = json!({"type": "scan", "documents": [{"id": "a", "content": content}]});
        let job_id =
            text(&send_as(cluster, &key, "POST /v1/jobs", job.clone()).await?.ok(202)?, "id")?;
        let (file, target) = announce(cluster, &key, "a.txt").await?;
        let document = json!({"text": "x".repeat(70_000)});
        let stored = send_as(cluster, &key, "POST /v1/documents", document.clone()).await?;
        let id = text(&stored.ok(201)?, "id")?;
        restart_owner(cluster, &cluster.clients_of(&key)?).await?;
        eventually("the end of the job", WAIT, async || {
            let job = cluster.clients_of(&key)?.job(&job_id).await?.body;
            same("status", job.status.as_str(), "completed")
        })
        .await?;
        let full = used(cluster, &key).await?;
        ensure!((86_000..100_000).contains(&full), "{full} bytes are used");
        for refused in [
            send_as(cluster, &key, "POST /v1/documents", document).await?,
            send_as(cluster, &key, "POST /v1/jobs", job).await?,
            put(cluster, &target, &"y".repeat(20_000)).await?,
        ] {
            same("policy", &refused.problem(402, "plan_limit")?["policy"], &json!("stored_bytes"))?;
        }
        for path in [format!("documents/{id}"), format!("jobs/{job_id}"), format!("uploads/{file}")]
        {
            send_as(cluster, &key, &format!("DELETE /v1/{path}"), Value::Null).await?.ok(200)?;
        }
        same("used", used(cluster, &key).await?, 0)?;
        cluster.digests().await.map(drop)
    })
    .await;
}

#[tier::faults]
async fn a_new_limit_counts_what_the_tenant_has_stored_before() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let late = limited(&cluster, json!({"max_stored_bytes": null})).await?;
    let early = limited(&cluster, json!({})).await?;
    for Account { key, .. } in [&late, &early] {
        // More records than one log entry counts.
        send_as(&cluster, key, "POST /v1/uploads", json!({"file_count": 600})).await?.ok(200)?;
    }
    let plan = json!({"plan": "enterprise", "overrides": {"max_stored_bytes": 1000}});
    operator(&cluster, 0, "PUT", &format!("/v1/tenants/{}/plan", late.id), Some(&plan))
        .await?
        .ok(200)?;
    let wanted = used(&cluster, &early.key).await?;
    ensure!(wanted > 600 * 100, "{wanted} bytes are used");
    eventually("the count", WAIT, async || same("used", used(&cluster, &late.key).await?, wanted))
        .await?;
    let before = packed(&cluster)?;
    let refused =
        send_as(&cluster, &late.key, "POST /v1/documents", json!({"text": REFUSED})).await?;
    refused.problem(402, "plan_limit")?;
    same("in the log", is_in_log(&cluster.data(0), REFUSED), false)?;
    same("bytes of blobs", packed(&cluster)?, before)
}

#[tier::api]
async fn a_job_that_has_not_ended_cannot_be_deleted() -> Result<()> {
    let cluster = shared_nodes().await?;
    let key = &cluster.tenant()?.api_key;
    let run_at = base::clock::wall().plus_ms(3_600_000).to_string();
    let job = json!({"type": "scan", "run_at": run_at, "documents": [{"id": "a", "content": "x"}]});
    let id = text(&send_as(&cluster, key, "POST /v1/jobs", job).await?.ok(202)?, "id")?;
    let delete = format!("DELETE /v1/jobs/{id}");
    send_as(&cluster, key, &delete, Value::Null).await?.problem(409, "conflict")?;
    cluster.clients()?.cancel_job(&id, "cancel").await?;
    ensure!(cluster.clients()?.delete_job(&id, "delete").await?.body.deleted);
    send_as(&cluster, key, &delete, Value::Null).await?.problem(404, "not_found").map(drop)
}

#[tier::faults]
async fn replaced_content_takes_only_a_share_of_the_disk() -> Result<()> {
    const FILE_BYTES: usize = 8 << 20;
    let cluster = Cluster::start(1, Options::default()).await?;
    let tenant = limited(&cluster, json!({"max_stored_bytes": 9 << 20})).await?;
    let (_, target) = announce(&cluster, &tenant.key, "a.txt").await?;
    // The two parts of a file differ, and so do all files.
    let content = |number: usize| format!("{number:06} ").repeat(FILE_BYTES / 7);
    // The share is 3 * 9 + 64 MiB.
    for number in 0..11 {
        put(&cluster, &target, &content(number)).await?.ok(200)?;
    }
    let refused = put(&cluster, &target, &content(11)).await?;
    refused.problem(429, "concurrency_exceeded")?;
    same("policy", &refused.json()?["policy"], &json!("disk_bytes"))?;
    ensure!(packed(&cluster)? < 92 << 20, "{} bytes are on the disk", packed(&cluster)?);
    Ok(())
}

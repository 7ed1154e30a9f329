//! Refused and repeated requests do no work, and the work of a tenant that may not work rests.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::inline::is_in_log;
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::shares::{WAIT, rows, send, send_as};
use crate::stage::{Account, account, eventually, operator, same, shared_nodes, text};

/// The content of refused writes.
pub(super) const REFUSED: &str = "written in vain";

pub(super) async fn limited(cluster: &Cluster, overrides: Value) -> Result<Account> {
    account(cluster, "limited", json!({"overrides": overrides})).await
}

/// Bytes in the pack files of the first node.
pub(super) fn packed(cluster: &Cluster) -> Result<u64> {
    crate::blobs::packed(&cluster.data(0).join("blobs"))
}

/// Announces a file, and returns its id and the target of its URL.
pub(super) async fn announce(cluster: &Cluster, key: &str, name: &str) -> Result<(String, String)> {
    let body = json!({"file_count": 1, "file_names": [name]});
    let upload = send_as(cluster, key, "POST /v1/uploads", body).await?.ok(200)?;
    let url = text(&upload["upload_urls"][0], "upload_url")?;
    Ok((text(&upload["upload_urls"][0], "file_id")?, url.replace(&cluster.url(0), "")))
}

pub(super) async fn put(cluster: &Cluster, target: &str, content: &str) -> Result<Response> {
    Request::new("PUT", target).body(content).send(&cluster.url(0)).await
}

async fn once(cluster: &Cluster, key: &str, path: &str, body: &Value) -> Result<Response> {
    let request = Request::post(path).bearer(key).header("idempotency-key", path);
    request.json(body.to_string()).send(&cluster.url(0)).await
}

#[tier::faults]
async fn refused_writes_store_nothing() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let Account { key, .. } = limited(&cluster, json!({"per_day": 1})).await?;
    let long = "a ".repeat(50_000);
    let stored = send_as(&cluster, &key, "POST /v1/documents", json!({"text": long})).await?;
    let id = text(&stored.ok(201)?, "id")?;
    let before = packed(&cluster)?;
    let change = json!({"range": {"start": 0, "end": 0}, "replacement": REFUSED});
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": REFUSED}]});
    for (path, body) in [
        ("/v1/documents/redline", json!({"documents": [{"id": id, "changes": [change]}]})),
        ("/v1/documents", json!({"text": REFUSED})),
        ("/v1/documents", json!({"text": format!("{long}b")})),
        ("/v1/jobs", job.clone()),
        ("/v1/schedules", json!({"every_s": 60, "job": job})),
        ("/anno/v1/semantic/index", json!({"documents": [{"id": "a", "text": REFUSED}]})),
    ] {
        let line = format!("POST {path}");
        send_as(&cluster, &key, &line, body.clone()).await?.problem(429, "quota_exceeded")?;
        once(&cluster, &key, path, &body).await?.problem(429, "quota_exceeded")?;
    }
    let advice = json!({"query": "What is due?"});
    let line = "POST /apfa/generate-advice/async";
    send_as(&cluster, &key, line, advice.clone()).await?.problem(402, "plan_limit")?;
    once(&cluster, &key, "/apfa/generate-advice/async", &advice)
        .await?
        .problem(402, "plan_limit")?;
    same("in the log", is_in_log(&cluster.data(0), REFUSED), false)?;
    same("bytes of blobs", packed(&cluster)?, before)
}

#[tier::faults]
async fn a_file_with_more_rows_than_the_month_has_left_stores_no_task() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let Account { key, .. } = limited(&cluster, json!({"per_month": 2})).await?;
    let (file, target) = announce(&cluster, &key, "rows.jsonl").await?;
    put(&cluster, &target, &"{\"text\":\"row\"}\n".repeat(3)).await?.ok(200)?;
    let before = packed(&cluster)?;
    let job = json!({"type": "scan", "inputs": [file]});
    send_as(&cluster, &key, "POST /v1/jobs", job).await?.problem(402, "plan_limit")?;
    same("bytes of blobs", packed(&cluster)?, before)
}

#[tier::api]
async fn a_spent_day_refuses_searches_and_repeated_uploads_on_every_route() -> Result<()> {
    let cluster = shared_nodes().await?;
    let Account { key, .. } = limited(&cluster, json!({"per_day": 1})).await?;
    let (_, target) = announce(&cluster, &key, "a.txt").await?;
    put(&cluster, &target, "paid by the announcement").await?.ok(200)?;
    put(&cluster, &target, "other").await?.problem(429, "quota_exceeded")?;
    for (line, body) in [
        ("POST /v1/search", json!({"query": "rent"})),
        ("POST /v1/answers", json!({"question": "When is the rent due?"})),
    ] {
        send_as(&cluster, &key, line, body).await?.problem(429, "quota_exceeded")?;
    }
    let line = "GET /apfa/documents/search?query=rent";
    send_as(&cluster, &key, line, Value::Null).await?.problem(402, "plan_limit").map(drop)
}

#[tier::api]
async fn a_repeated_request_gets_its_first_response_after_the_data_has_changed() -> Result<()> {
    let cluster = shared_nodes().await?;
    let key = &cluster.tenant()?.api_key;
    let (file, target) = announce(&cluster, key, "page.html").await?;
    put(&cluster, &target, "<p>The first page is about pears.</p>").await?.ok(200)?;
    let requests = [
        ("/v1/extract", json!({"file_id": file})),
        ("/v1/search", json!({"query": "quinces"})),
        ("/v1/answers", json!({"question": "Where do quinces ripen?"})),
        ("/apfa/documents/semantic-search", json!({"search_terms": ["quinces"]})),
        ("/v1/documents", json!({"file_id": file})),
    ];
    let mut firsts = Vec::new();
    for (path, body) in &requests {
        firsts.push(once(&cluster, key, path, body).await?);
    }
    put(&cluster, &target, "<p>The second page is about quinces.</p>").await?.ok(200)?;
    crate::shares::store(&cluster, json!({"text": "Quinces ripen by the mill."})).await?;
    for ((path, body), first) in requests.iter().zip(firsts) {
        let again = once(&cluster, key, path, body).await?;
        ensure!(first.status < 300, "{path}: {}", first.text());
        same(path, (again.status, again.text()), (first.status, first.text()))?;
        same(path, again.header("idempotent-replayed"), Some("true"))?;
    }
    let usage = send(&cluster, "GET /v1/usage", Value::Null).await?.ok(200)?;
    same("billed pages", &usage["documents_scanned"], &json!(1))
}

#[tier::api]
async fn a_schedule_of_a_suspended_tenant_reports_once_and_goes_on_after_the_resumption()
-> Result<()> {
    let cluster = shared_nodes().await?;
    let Account { id, key } = limited(&cluster, json!({})).await?;
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": "x"}]});
    let schedule = json!({"every_s": 1, "job": job});
    let created = send_as(&cluster, &key, "POST /v1/schedules", schedule.clone()).await?.ok(201)?;
    let path = format!("/v1/schedules/{}", text(&created, "id")?);
    let read = async |path: &str| {
        let request = Request::get(path).bearer(cluster.admin_key()?).header("x-tenant-id", &id);
        request.send(&cluster.url(0)).await?.ok(200)
    };
    operator(&cluster, 0, "POST", &format!("/v1/tenants/{id}/suspend"), Some(&json!({})))
        .await?
        .ok(200)?;
    let resting = eventually("the refusal", WAIT, async || {
        let now = read(&path).await?;
        ensure!(now["missed"] == 1, "{now}");
        Ok(now)
    });
    let resting = resting.await?;
    // The schedule of another tenant shows that ticks pass.
    let clock = text(&send(&cluster, "POST /v1/schedules", schedule).await?.ok(201)?, "id")?;
    eventually("three ticks", WAIT, async || {
        let now =
            send(&cluster, &format!("GET /v1/schedules/{clock}"), Value::Null).await?.ok(200)?;
        ensure!(now["submitted"].as_u64() >= Some(3), "{now}");
        Ok(())
    })
    .await?;
    same("the record", &read(&path).await?, &resting)?;
    operator(&cluster, 0, "POST", &format!("/v1/tenants/{id}/resume"), Some(&json!({})))
        .await?
        .ok(200)?;
    eventually("the next job", WAIT, async || {
        let now = read(&path).await?;
        ensure!(now["submitted"].as_u64() > resting["submitted"].as_u64(), "{now}");
        Ok(())
    })
    .await?;
    let runs = read(&format!("{path}/runs")).await?;
    same("refused runs", rows(&runs).iter().filter(|run| run["status"] == "refused").count(), 1)
}

#[tier::api]
async fn an_upload_url_rests_while_the_month_is_spent() -> Result<()> {
    let cluster = shared_nodes().await?;
    let Account { key, .. } = limited(&cluster, json!({"per_month": 1})).await?;
    let (_, target) = announce(&cluster, &key, "a.txt").await?;
    send_as(&cluster, &key, "POST /v1/analyze", json!({"texts": ["one"]})).await?.ok(200)?;
    put(&cluster, &target, "late").await?.problem(429, "quota_exceeded").map(drop)
}

#[tier::api]
async fn a_spent_quota_refuses_no_deletion_and_no_pause() -> Result<()> {
    let cluster = shared_nodes().await?;
    let Account { key, .. } = limited(&cluster, json!({"per_day": 3})).await?;
    let call = async |line: &str, body| send_as(&cluster, &key, line, body).await;
    let document = text(&call("POST /v1/documents", json!({"text": "x"})).await?.ok(201)?, "id")?;
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": "x"}]});
    let schedule = call("POST /v1/schedules", json!({"every_s": 3600, "job": job})).await?;
    let schedule = text(&schedule.ok(201)?, "id")?;
    let (file, _) = announce(&cluster, &key, "a.txt").await?;
    call("POST /v1/documents", json!({"text": "y"})).await?.problem(429, "quota_exceeded")?;
    call(&format!("POST /v1/schedules/{schedule}/pause"), json!({})).await?.ok(200)?;
    for path in [
        format!("documents/{document}"),
        format!("schedules/{schedule}"),
        format!("uploads/{file}"),
    ] {
        call(&format!("DELETE /v1/{path}"), Value::Null).await?.ok(200)?;
    }
    Ok(())
}

#[tier::api]
async fn a_limit_of_zero_is_not_retryable() -> Result<()> {
    let cluster = shared_nodes().await?;
    for overrides in
        [json!({"concurrency": 0}), json!({"per_day": 0}), json!({"rate": 0, "burst": 0})]
    {
        let Account { key, .. } = limited(&cluster, overrides.clone()).await?;
        for (line, body) in [
            ("POST /v1/analyze", json!({"texts": ["x"]})),
            ("POST /v1/documents", json!({"text": "x"})),
            ("POST /v1/search", json!({"query": "x"})),
            ("PUT /v1/users/ada", json!({"role": "admin"})),
        ] {
            let problem = send_as(&cluster, &key, line, body).await?.problem(402, "plan_limit")?;
            same(&format!("{line} with {overrides}"), &problem["retryable"], &json!(false))?;
        }
    }
    Ok(())
}

#[tier::api]
async fn a_key_that_only_scans_extracts_no_upload() -> Result<()> {
    let cluster = shared_nodes().await?;
    let (file, target) = announce(&cluster, &cluster.tenant()?.api_key, "a.txt").await?;
    put(&cluster, &target, "the content of a file").await?.ok(200)?;
    let key = send(&cluster, "POST /v1/keys", json!({"name": "s", "scopes": ["scan"]})).await?;
    let key = text(&key.ok(201)?, "api_key")?;
    let extracted = send_as(&cluster, &key, "POST /v1/extract", json!({"file_id": file})).await?;
    extracted.problem(403, "scope_missing").map(drop)
}

#[tier::api]
async fn a_change_that_changes_nothing_makes_no_version() -> Result<()> {
    let cluster = shared_nodes().await?;
    let id = crate::shares::store(&cluster, json!({"text": "x", "metadata": {"a": 1}})).await?;
    let patch = format!("PATCH /v1/documents/{id}");
    for (line, body, version) in [
        (&patch, json!({}), 1),
        (&patch, json!({"metadata": {"a": 1}}), 1),
        (&format!("PUT /v1/documents/{id}/text"), json!({"text": "x"}), 1),
        (&patch, json!({"title": "new"}), 2),
    ] {
        same(line, &send(&cluster, line, body).await?.ok(200)?["version"], &json!(version))?;
    }
    Ok(())
}

#[tier::api]
async fn a_redline_takes_100_documents_with_1000_changes_each() -> Result<()> {
    let cluster = shared_nodes().await?;
    let changes = vec![json!({"range": {"start": 0, "end": 0}, "replacement": "x"}); 1000];
    let documents: Value =
        (0..100).map(|id| json!({"id": id.to_string(), "changes": changes})).collect();
    let done =
        send(&cluster, "POST /v1/documents/redline", json!({"documents": documents})).await?;
    same("results", done.ok(200)?["documents"].as_array().map(Vec::len), Some(100))
}

#[tier::api]
async fn a_repeated_change_gets_its_first_response_after_its_schedule_was_deleted() -> Result<()> {
    let cluster = shared_nodes().await?;
    let key = &cluster.tenant()?.api_key;
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": "A letter."}]});
    for verb in ["trigger", "pause"] {
        let body = json!({"every_s": 3_600, "job": job});
        let id = text(&send(&cluster, "POST /v1/schedules", body).await?.ok(201)?, "id")?;
        let path = format!("/v1/schedules/{id}/{verb}");
        let first = once(&cluster, key, &path, &json!({})).await?.ok(200)?;
        send(&cluster, &format!("DELETE /v1/schedules/{id}"), Value::Null).await?.ok(200)?;
        same(verb, once(&cluster, key, &path, &json!({})).await?.ok(200)?, first)?;
    }
    Ok(())
}

#[tier::faults]
async fn a_refused_redline_of_unknown_documents_stores_no_result() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let tenant = limited(&cluster, json!({"per_day": 0})).await?;
    let unknown = |number| {
        let id = protocol::id::DocumentId(number).to_string();
        json!({"id": id, "changes": [{"range": {"start": 0, "end": 0}, "replacement": "a"}]})
    };
    let body = json!({"documents": (1..=100).map(unknown).collect::<Vec<_>>()});
    let before = packed(&cluster)?;
    let refused = send_as(&cluster, &tenant.key, "POST /v1/documents/redline", body).await?;
    refused.problem(402, "plan_limit")?;
    let in_result = json!(protocol::id::DocumentId(50).to_string()).to_string();
    same("in the log", is_in_log(&cluster.data(0), &in_result), false)?;
    same("bytes in packs", packed(&cluster)?, before)
}

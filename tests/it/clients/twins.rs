//! Each route of another program's interface is limited, metered and audited like the native route for the same work.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::response::Html;
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::models::{bundle, hub};
use crate::search::serve;
use crate::stage::{
    account, call, eventually, listen, on_shared_nodes, on_three_nodes, same, text,
};

/// Requests that the bucket of a tenant holds, after its document is stored.
const ADMITTED: usize = 2;
const TEXT: &str = "The deposit is due on 1 March.";
const QUESTION: &str = "When is the deposit due?";

/// Method, path and body. `DOC` stands for the id of the tenant's document, `JOB` and `FILE` for those of an upload, and
/// a body that is a text for a file.
type Call = (&'static str, Value);

/// The outcomes of a tenant's requests, and its usage after them.
#[derive(Debug, PartialEq)]
struct Traces {
    successes: Vec<bool>,
    refusal: Value,
    calls: Value,
    documents: Value,
    tokens: Value,
}

fn tool(name: &str, arguments: &Value) -> Call {
    let params = json!({"name": name, "arguments": arguments});
    ("POST /mcp", json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}))
}

/// Each native call, and the calls that do the same work.
fn twins(page: &str) -> Vec<(Call, Vec<Call>)> {
    let scan = json!({"docs": [{"id": "a", "content": TEXT}]});
    let texts = json!({"texts": [TEXT]});
    let chat = json!([{"role": "user", "content": TEXT}]);
    let question = json!({"question": QUESTION});
    let asked = json!([{"role": "user", "content": QUESTION}]);
    let query = json!({"query": QUESTION});
    let document = json!({"title": "Lease", "text": TEXT});
    let change = json!({"range": {"start": 0, "end": 1}, "replacement": "a"});
    let redline = json!({"documents": [{"id": "DOC", "changes": [change]}]});
    let by_range =
        json!({"document_id": "DOC", "range": {"start": 0, "end": 1}, "replacement": "a"});
    let url = json!({"url": page});
    let uploaded = json!({"job_id": "JOB", "file_ids": ["FILE"]});
    vec![
        (
            ("POST /v1/scan", scan.clone()),
            vec![
                tool("scan", &scan),
                ("POST /sentineldf/v1/scan", scan),
                ("POST /sentineldf/v1/analyze", texts.clone()),
                (
                    "POST /litellm/beta/litellm_basic_guardrail_api",
                    json!({"input_type": "request", "texts": [TEXT]}),
                ),
                ("POST /lakera/v2/guard", json!({"messages": chat, "payload": true})),
                ("POST /openai/v1/moderations", json!({"input": TEXT})),
            ],
        ),
        (
            ("POST /v1/anonymize", texts.clone()),
            vec![
                tool("anonymize", &texts),
                ("POST /openai/v1/embeddings", json!({"model": "vector", "input": TEXT})),
            ],
        ),
        (
            ("POST /v1/answers", question.clone()),
            vec![
                tool("ask", &question),
                (
                    "POST /openai/v1/chat/completions",
                    json!({"model": "documents", "messages": asked}),
                ),
                (
                    "POST /openai/v1/chat/completions",
                    json!({"model": "documents", "messages": asked, "stream": true}),
                ),
                ("POST /openai/v1/responses", json!({"model": "documents", "input": QUESTION})),
                ("POST /apfa/generate-advice", query.clone()),
                ("POST /apfa/generate-advice/async", query.clone()),
                ("POST /anno/v1/semantic/rag", query.clone()),
            ],
        ),
        (
            ("POST /v1/search", query.clone()),
            vec![
                tool("search", &query),
                ("POST /anno/v1/semantic/search", query),
                ("GET /apfa/documents/search?query=deposit", Value::Null),
                ("POST /openai/v1/rerank", json!({"query": QUESTION, "documents": [TEXT]})),
            ],
        ),
        (
            ("POST /v1/documents", document.clone()),
            vec![
                tool("put_document", &document),
                ("POST /redline/documents", document),
                ("POST /anno/v1/semantic/index", json!({"documents": [{"id": "a", "text": TEXT}]})),
                ("POST /apfa/documents/upload", TEXT.into()),
                ("POST /apfa/conversations", json!({"title": null})),
            ],
        ),
        (
            ("POST /v1/documents/redline", redline.clone()),
            vec![
                tool("redline", &redline),
                ("PATCH /redline/documents/redline/range", json!({"documents": [by_range]})),
                ("PATCH /redline/documents/DOC/append", json!({"text": "More."})),
            ],
        ),
        (
            ("POST /v1/extract", url.clone()),
            vec![tool("extract", &url), ("POST /anno/v1/content/fetch", url.clone())],
        ),
        (
            ("POST /v1/crawls", url.clone()),
            vec![
                ("POST /anno/v1/crawl", url.clone()),
                ("POST /anno/v1/jobs", json!({"type": "crawl", "payload": url})),
            ],
        ),
        (
            ("POST /v1/watches", json!({"url": page, "every_s": 3600})),
            vec![("POST /anno/v1/watch", url)],
        ),
        (
            ("POST /v1/jobs", json!({"type": "scan", "inputs": ["FILE"]})),
            vec![
                ("POST /v1/scan/async", uploaded.clone()),
                ("POST /sentineldf/v1/scan/async", uploaded),
            ],
        ),
        (
            ("POST /v1/analyses", json!({"type": "threat", "source": "a", "data": {"port": 22}})),
            vec![(
                "POST /smartcompute/analyze",
                json!({"id": "a", "type": "threat_analysis", "data": {"port": 22}}),
            )],
        ),
    ]
}

#[tier::models]
async fn each_route_is_limited_metered_and_audited_like_its_native_twin() -> Result<()> {
    let listener = listen().await?;
    let address = listener.local_addr()?;
    let site = axum::Router::new().fallback(async || Html(format!("<p>{TEXT}</p>")));
    tokio::spawn(axum::serve(listener, site).into_future());
    let options = Options::default().patient().set(&format!("fetch.allow={address}"));
    on_three_nodes(options, async |cluster| {
        serve(cluster, "vector", bundle("vector.tar")?).await?;
        let reranker = "cross-encoder/ms-marco-MiniLM-L6-v2 --task reranker";
        let has_reranker = hub::install(cluster, reranker).await?;
        let mut mistakes = Vec::new();
        for (native, others) in twins(&format!("http://{address}/")) {
            let wanted = traces(cluster, &native).await.context(native.0)?;
            same(native.0, &wanted.successes[..], &[true, true, false])?;
            for other in others.iter().filter(|it| has_reranker || !it.0.ends_with("rerank")) {
                match traces(cluster, other).await {
                    Ok(got) if got == wanted => {}
                    got => mistakes.push(format!("{other:?}: {got:?}, expected {wanted:?}")),
                }
            }
        }
        ensure!(mistakes.is_empty(), "{}", mistakes.join("\n"));
        Ok(())
    })
    .await;
    Ok(())
}

/// Uploads a file, and puts its ids into a body.
async fn with_upload(cluster: &Cluster, key: &str, body: &str) -> Result<String> {
    let announced = json!({"file_count": 1});
    let upload = call(cluster, 0, key, "POST", "/v1/uploads", Some(&announced)).await?.ok(200)?;
    let file = &upload["upload_urls"][0];
    let url = text(file, "upload_url")?;
    let signed = &url[url.find("/signed/").context("a signed URL")?..];
    Request::new("PUT", signed).body(TEXT).send(&cluster.url(0)).await?.ok(200)?;
    Ok(body.replace("JOB", &text(&upload, "job_id")?).replace("FILE", &text(file, "file_id")?))
}

#[tier::api]
async fn the_sign_in_of_apfa_is_locked_and_audited_like_the_native_one() {
    on_shared_nodes(async |cluster| {
        let mut seen = Vec::new();
        for (path, name) in [("/v1/sessions", "email"), ("/apfa/token", "username")] {
            let key = &account(cluster, "twin", json!({})).await?.key;
            let email = format!("{name}@example.com");
            let user = json!({"email": email, "role": "editor", "password": TEXT});
            call(cluster, 0, key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
            let mut statuses = Vec::new();
            for password in [TEXT, "a", "b", "c", "d", "e", TEXT] {
                let body = json!({name: email, "password": password}).to_string();
                let status = Request::post(path).json(body).send(&cluster.url(0)).await?.status;
                statuses.push(if status < 300 { 200 } else { status });
            }
            same(path, &statuses[..], &[200, 401, 401, 401, 401, 401, 429])?;
            let audit = call(cluster, 0, key, "GET", "/v1/audit", None).await?.ok(200)?;
            let records = audit["data"].as_array().context("records")?.iter();
            let entered = records.filter(|it| it["path"] == path && it["code"] == "ok").count();
            let usage = call(cluster, 0, key, "GET", "/v1/usage", None).await?.ok(200)?;
            seen.push(json!([entered, usage["total_calls"]]));
        }
        same("records of the sign-in", &seen[0][0], &json!(1))?;
        same("traces", &seen[1], &seen[0])
    })
    .await;
}

/// Sends a call for a new tenant, through each node in turn, until its bucket is empty. All have an audit record.
async fn traces(cluster: &Cluster, (line, body): &Call) -> Result<Traces> {
    let uploads = if body.to_string().contains("FILE") { ADMITTED + 1 } else { 0 };
    // The first check of a new watch is a request too.
    let checks = if line.contains("/watch") { ADMITTED } else { 0 };
    let burst = ADMITTED + 1 + uploads + checks;
    let limits = json!({"rate": 0, "burst": burst, "key_rate": null, "key_burst": null});
    let key = &account(cluster, "twin", json!({"overrides": limits})).await?.key;
    let stored =
        call(cluster, 0, key, "POST", "/v1/documents", Some(&json!({"text": TEXT}))).await?;
    let id = text(&stored.ok(201)?, "id")?;
    let line = line.replace("DOC", &id);
    let (method, path) = line.split_once(' ').context("a method")?;
    let mut bodies = vec![body.to_string().replace("DOC", &id); ADMITTED + 1];
    for body in &mut bodies[..uploads] {
        *body = with_upload(cluster, key, body).await?;
    }
    let mut successes = Vec::new();
    let mut refusal = Value::Null;
    for (node, filled) in bodies.into_iter().enumerate() {
        let request = Request::new(method, path).bearer(key);
        let request = match body.as_str() {
            None if body.is_null() => request,
            None => request.json(filled),
            Some(file) => request.header("content-type", "multipart/form-data; boundary=b").body(format!(
                "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.txt\"\r\n\r\n{file}\r\n--b--\r\n"
            )),
        };
        let response = request.send(&cluster.url(node)).await?;
        ensure!(response.header("ratelimit").is_some(), "no RateLimit: {}", response.text());
        let mut answer = response.json().unwrap_or_default();
        if let Some(result) = answer.pointer_mut("/result/structuredContent") {
            answer = result.take();
        }
        successes.push(response.status < 300 && answer["code"].is_null());
        refusal = answer["code"].clone();
        if checks > 0 {
            eventually("the first checks", Duration::from_secs(10), async || {
                let watches = call(cluster, 0, key, "GET", "/v1/watches", None).await?.ok(200)?;
                let mut watches = watches["data"].as_array().context("watches")?.iter();
                ensure!(watches.all(|watch| watch["checks"] == 1), "a watch is not checked");
                Ok(())
            })
            .await?;
        }
    }
    eventually("the audit records", Duration::from_secs(10), async || {
        let audit = call(cluster, 0, key, "GET", "/v1/audit?order=desc", None).await?.ok(200)?;
        let records = audit["data"].as_array().context("records")?.iter().take(ADMITTED + 2);
        let mut codes: Vec<_> = records.map(|record| record["code"].as_str()).collect();
        // Each node writes the records of its reads and refusals at its own time.
        codes.sort_unstable();
        same("codes", codes, vec![Some("ok"), Some("ok"), Some("ok"), Some("rate_limited")])?;
        // A job is billed when it ends.
        let jobs = call(cluster, 0, key, "GET", "/v1/jobs", None).await?.ok(200)?;
        let mut jobs = jobs["data"].as_array().context("jobs")?.iter();
        ensure!(jobs.all(|job| job["status"] == "completed"), "a job is running");
        Ok(())
    })
    .await?;
    let usage = call(cluster, 0, key, "GET", "/v1/usage", None).await?.ok(200)?;
    let [calls, documents, tokens] =
        ["total_calls", "documents_scanned", "tokens_processed"].map(|name| usage[name].clone());
    Ok(Traces { successes, refusal, calls, documents, tokens })
}

//! Each route counts its work on one meter, once, and only if it is accepted.

use super::site::{PAGE, Site};
use super::*;
use crate::stage::{Profile, on_profile, on_shared_nodes};

const QUESTION: &str = "When is the rent due?";
const PRICED: [&str; 7] =
    ["requests", "documents", "searches", "answers", "redlines", "pages", "analyses"];

/// A request line with its body, and the meter that it adds to besides one request.
type Row = (String, Value, &'static str, u64);

fn row(line: &str, body: Value, meter: &'static str, units: u64) -> Row {
    (line.to_owned(), body, meter, units)
}

fn questions(lease: &str) -> Vec<Row> {
    let query = || json!({"query": QUESTION});
    let messages = json!([{"role": "user", "content": QUESTION}]);
    let search = |line: &str, body| row(line, body, "searches", 1);
    let answer = |line: &str, body| row(line, body, "answers", 1);
    vec![
        search("POST /v1/search", query()),
        search("GET /v1/documents/search?q=rent", Value::Null),
        search(&format!("GET /v1/documents/{lease}/search?q=rent"), Value::Null),
        search("GET /redline/documents/search?q=rent", Value::Null),
        search("GET /apfa/documents/search?query=rent", Value::Null),
        search(&format!("GET /apfa/documents/{lease}/similar"), Value::Null),
        search("POST /apfa/documents/semantic-search", query()),
        search("POST /anno/v1/semantic/search", query()),
        answer("POST /v1/answers", json!({"question": QUESTION})),
        answer("POST /v1/answers", json!({"question": QUESTION, "stream": true})),
        answer("POST /v1/answers", json!({"question": QUESTION, "conversation_id": "chat"})),
        answer("POST /apfa/generate-advice", query()),
        answer("POST /apfa/generate-advice/async", query()),
        answer("POST /anno/v1/semantic/rag", query()),
        answer("POST /openai/v1/responses", json!({"model": "documents", "input": QUESTION})),
        answer(
            "POST /openai/v1/chat/completions",
            json!({"model": "documents", "messages": messages}),
        ),
    ]
}

fn other_work(lease: &str, site: &Site) -> Vec<Row> {
    let texts = json!(["one", "two"]);
    let pages = [site.url("/a"), site.url("/missing.html"), site.url("/b")];
    let job = |kind: &str, contents: &[String]| {
        let documents = contents.iter().enumerate();
        let documents = documents.map(|(id, it)| json!({"id": id.to_string(), "content": it}));
        json!({"type": kind, "documents": documents.collect::<Value>()})
    };
    let measurements = [measurement(1).to_string(), "no analysis".to_owned()];
    let embed = json!({"type": "embed", "model": "encoder", "documents": documents(3, 2)});
    let mut dry_run = redline(lease, "No");
    dry_run["dry_run"] = json!(true);
    let tool = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call",
        "params": {"name": "search", "arguments": {"query": QUESTION}}});
    let threat = json!({"id": "a", "type": "threat_analysis", "data": {"payload": "a"}});
    let batch = json!({"type": "threat", "source": "web", "lines": ["one", "", "two"]});
    vec![
        row("POST /v1/scan", json!({"docs": documents(1, 3)}), "documents", 3),
        row("POST /v1/analyze", json!({"texts": texts}), "documents", 2),
        row("POST /v1/anonymize", json!({"texts": texts}), "documents", 2),
        row("POST /openai/v1/moderations", json!({"input": texts}), "documents", 2),
        row("POST /openai/v1/embeddings", json!({"input": texts}), "documents", 2),
        row("POST /v1/jobs", job("scan", &pages), "documents", 3),
        row("POST /v1/jobs", job("anonymize", &pages), "documents", 3),
        row("POST /v1/jobs", embed, "documents", 2),
        row("POST /mcp", tool, "searches", 1),
        row("POST /v1/documents/redline", redline(lease, "One"), "redlines", 1),
        row("POST /v1/documents/redline", dry_run, "redlines", 0),
        row("POST /v1/extract", json!({"html": PAGE}), "pages", 1),
        row("POST /anno/v1/content/batch-fetch", json!({"urls": pages}), "pages", 2),
        row("POST /v1/jobs", job("extract", &pages), "pages", 2),
        row("POST /v1/crawls", json!({"url": site.url("/"), "max_pages": 3}), "pages", 3),
        row("POST /v1/watches", json!({"url": pages[0], "every_s": 86_400}), "pages", 1),
        row("POST /v1/analyses", measurement(1), "analyses", 1),
        row("POST /v1/analyses/batch", batch, "analyses", 2),
        row("POST /smartcompute/analyze", threat, "analyses", 1),
        row("POST /v1/jobs", job("analyze", &measurements), "analyses", 1),
    ]
}

#[tier::faults]
async fn every_route_counts_its_work_once_on_its_own_meter() -> Result<()> {
    let site = Site::start().await?;
    on_profile(Profile::Models, async |cluster| {
        let prices = BTreeMap::from(PRICED.map(|meter| (meter, each(1))));
        let home = &tenant_on(cluster, "all", json!({"prices": prices})).await?;
        let lease = store_lease(cluster, home).await?;
        let mut wanted = counts(&[("requests", 1)]);
        for (line, body, meter, units) in
            other_work(&lease, &site).into_iter().chain(questions(&lease))
        {
            let once = request(&home.key, &line, &body)?
                .header("Accept", "application/json, text/event-stream")
                .header("Idempotency-Key", client::new_idempotency_key());
            for _ in 0..if body.is_null() { 1 } else { 2 } {
                let response = settle(cluster, 0, &once).await?;
                ensure!(response.status < 300, "{line}: {}", response.text());
            }
            // The check of a watch is a request of its own.
            let is_watch = line.ends_with("/watches");
            *wanted.entry("requests".to_owned()).or_default() += 1 + u64::from(is_watch);
            *wanted.entry(meter.to_owned()).or_default() += units;
            jobs_end(cluster, home).await?;
            let check =
                async || same(&format!("{line} {body}"), &meters(cluster, home).await?, &wanted);
            if is_watch { eventually("the check", WITHIN, check).await? } else { check().await? }
        }
        every_form_is_refused_at_the_limit(cluster, home, &lease).await
    })
    .await;
    Ok(())
}

/// The refusal precedes the work and the charge: no request is billed, and the missing reranker is not looked for.
async fn every_form_is_refused_at_the_limit(
    cluster: &Cluster,
    home: &Account,
    lease: &str,
) -> Result<()> {
    let before = meters(cluster, home).await?;
    let full = |meter: &str| json!({"limit": before[meter]});
    let prices =
        json!({"requests": each(1), "searches": full("searches"), "answers": full("answers")});
    put_plan(cluster, "all", json!({"prices": prices})).await?;
    let rerank = json!({"query": QUESTION, "documents": ["one"]});
    let rerank = row("POST /openai/v1/rerank", rerank, "searches", 1);
    for (line, body, ..) in questions(lease).into_iter().chain([rerank]) {
        let response = settle(cluster, 0, &request(&home.key, &line, &body)?).await?;
        // Clients of APFA take 402 for a plan that is used up.
        let status = if line.contains(" /apfa/") { 402 } else { 429 };
        ensure!(response.status == status, "{line}: {} {}", response.status, response.text());
    }
    same("after refusals", meters(cluster, home).await?, before)
}

#[tier::api]
async fn the_runs_of_a_schedule_pay_the_surcharge_from_the_budget_of_its_key() {
    on_shared_nodes(async |cluster| {
        let plan =
            json!({"priority_percent": {"high": 150}, "prices": {"documents": each(20_000)}});
        let home = &tenant_on(cluster, "scheduled", plan).await?;
        let body = json!({"name": "small", "overrides": {"budget": 7}});
        let key = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&body)).await?.ok(201)?;
        let key = text(&key, "api_key")?;
        let job = json!({"type": "scan", "priority": "high", "documents": documents(1, 1)});
        let body = json!({"cron": "0 0 29 2 *", "job": job});
        let schedule =
            call(cluster, 0, &key, "POST", "/v1/schedules", Some(&body)).await?.ok(201)?;
        let trigger = format!("/v1/schedules/{}/trigger", text(&schedule, "id")?);
        let mut refused = Vec::new();
        for node in 0..3 {
            refused.push(call(cluster, node, &key, "POST", &trigger, None).await?.status == 402);
        }
        same("refused", refused, vec![false, false, true])?;
        jobs_end(cluster, home).await?;
        same("lines", lines(&close(cluster, home).await?)?, vec![("documents", 2, 6)])
    })
    .await;
}

#[tier::api]
async fn work_without_a_price_is_counted_soon_and_that_of_operators_never() {
    on_shared_nodes(async |cluster| {
        let home = &tenant_on(cluster, "unpriced", json!({})).await?;
        let search = request(cluster.admin_key()?, "POST /v1/search", &json!({"query": "rent"}))?;
        settle(cluster, 0, &search.header("X-Tenant-Id", &home.id)).await?.ok(200)?;
        for node in 0..3 {
            let send = |method, target| call(cluster, node, &home.key, method, target, None);
            send("GET", "/v1/documents/search?q=rent").await?.ok(200)?;
            send("GET", "/v1/documents").await?.ok(200)?;
            let check = json!({});
            call(cluster, node, &home.key, "POST", "/v1/limits/check", Some(&check))
                .await?
                .ok(200)?;
        }
        let wanted = counts(&[("requests", 6), ("searches", 3)]);
        eventually("the tallies", WITHIN, async || {
            same("meters", &meters(cluster, home).await?, &wanted)
        })
        .await?;
        let upcoming = get(cluster, home, "/v1/invoices/upcoming").await?;
        same("lines", lines(&upcoming)?, Vec::new())
    })
    .await;
}

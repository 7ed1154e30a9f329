//! Requests in the form of Anno's command line, MCP server, SDKs and examples.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::backup::site::Site;
use crate::stage::{
    Profile, account, call, eventually, listen, on_nodes, on_profile, on_shared_nodes, same, text,
};

const WITHIN: Duration = Duration::from_secs(30);

/// A tenant that calls routes below `/anno/v1`.
struct Anno<'a> {
    cluster: &'a Cluster,
    key: String,
}

impl<'a> Anno<'a> {
    async fn on(cluster: &'a Cluster) -> Result<Self> {
        Ok(Self { cluster, key: account(cluster, "anno", json!({})).await?.key })
    }

    async fn send(&self, method: &str, path: &str, body: Option<Value>) -> Result<Response> {
        call(self.cluster, 0, &self.key, method, &format!("/anno/v1/{path}"), body.as_ref()).await
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, None).await?.ok(200)
    }
}

#[tier::faults]
async fn pages_are_fetched_crawled_and_watched_in_the_shapes_of_anno() {
    let site = Site::start().await.unwrap();
    on_nodes(1, Options::default().set(&site.allowed()), async |cluster| {
        let anno = Anno::on(cluster).await?;
        let url = site.url("/page");
        let body = json!({"url": url, "render": false, "maxNodes": 1});
        let fetched = anno.send("POST", "content/fetch", Some(body)).await?;
        same("nodes", fetched.text().matches(r#""order":"#).count(), 1)?;
        let metrics = Request::get("/anno/metrics").send(&cluster.url(0)).await?.text();
        ensure!(metrics.contains("\nanno_fetch_total 1\n"), "{metrics}");
        let job = json!({"type": "fetch", "payload": {"url": url}, "options": {"webhookUrl": url}});
        text(&anno.send("POST", "jobs", Some(job)).await?.ok(202)?, "webhookSecret")?;
        crawls(&anno, &url).await?;
        watches(&anno, &url).await
    })
    .await;
}

#[tier::api]
async fn a_fetch_beyond_the_share_of_its_tenant_may_be_repeated() -> Result<()> {
    let listener = listen().await?;
    let address = listener.local_addr()?;
    let (open, is_open) = tokio::sync::watch::channel(false);
    let page = move || {
        let mut is_open = is_open.clone();
        async move { axum::response::Html(is_open.wait_for(|it| *it).await.map_or("", |_| "<p>A.</p>")) }
    };
    tokio::spawn(
        axum::serve(listener, axum::Router::new().route("/", axum::routing::get(page)))
            .into_future(),
    );
    on_profile(Profile::Public, async |cluster| {
        let anno = Anno::on(cluster).await?;
        let fetch = async || {
            let body = json!({"url": format!("http://{address}/")});
            let response = anno.send("POST", "content/fetch", Some(body)).await;
            open.send_replace(true);
            response
        };
        let responses = futures::future::try_join_all((0..40).map(|_| fetch())).await?;
        ensure!(responses.iter().any(|response| response.status == 429), "none was refused");
        ensure!(!responses.iter().any(|response| response.text().contains(r#""busy""#)));
        Ok(())
    })
    .await;
    Ok(())
}

#[tier::api]
async fn a_fetch_without_the_cache_sends_no_condition() -> Result<()> {
    let listener = listen().await?;
    let address = listener.local_addr()?;
    let page = async |headers: axum::http::HeaderMap| {
        let asked = if headers.contains_key("if-none-match") { "conditional" } else { "plain" };
        ([("etag", "\"a\"")], axum::response::Html(format!("<p>A {asked} request.</p>")))
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(page)).into_future());
    on_shared_nodes(async |cluster| {
        let anno = Anno::on(cluster).await?;
        for (uses_cache, wanted) in [(true, "plain"), (true, "conditional"), (false, "plain")] {
            let body = json!({"url": format!("http://{address}/"), "useCache": uses_cache});
            let lines = anno.send("POST", "content/fetch", Some(body)).await?.text();
            ensure!(lines.contains(&format!("A {wanted} request.")), "{lines}");
        }
        Ok(())
    })
    .await;
    Ok(())
}

async fn crawls(anno: &Anno<'_>, url: &str) -> Result<()> {
    let body = json!({"url": url, "maxDepth": 0, "maxPages": 1});
    let id = text(&anno.send("POST", "crawl", Some(body)).await?.ok(202)?, "jobId")?;
    eventually("the crawl", WITHIN, async || {
        let crawl = anno.get(&format!("crawl/{id}")).await?;
        let seen = json!([crawl["startUrl"], crawl["progress"], crawl["stats"]["successPages"]]);
        same("crawl", seen, json!([url, {"pagesCompleted": 1, "pagesTotal": 1}, 1]))
    })
    .await
}

async fn watches(anno: &Anno<'_>, url: &str) -> Result<()> {
    let body = json!({"url": url, "changeThreshold": 7});
    let made = anno.send("POST", "watch", Some(body)).await?.ok(201)?;
    same("watch", json!([made["interval"], made["changeThreshold"]]), json!([3600, 7.0]))?;
    let path = format!("watch/{}", text(&made, "id")?);
    for (verb, status) in [("pause", "paused"), ("resume", "active")] {
        let watch = anno.send("PUT", &format!("{path}/{verb}"), None).await?.ok(200)?;
        same(verb, &watch["status"], &json!(status))?;
    }
    same("list", &anno.get("watch").await?["total"], &json!(1))?;
    same("events", &anno.get(&path).await?["recentEvents"], &json!([]))?;
    Anno::on(anno.cluster).await?.send("GET", &path, None).await?.problem(404, "not_found")?;
    anno.send("DELETE", &path, None).await?.ok(200)?;
    anno.send("GET", &format!("{path}/events"), None).await?.problem(404, "not_found").map(drop)
}

#[tier::api]
async fn a_question_gets_summaries_and_a_browser_is_refused() {
    on_shared_nodes(async |cluster| {
        let anno = Anno::on(cluster).await?;
        let document = json!({"id": "ferry", "text": "The ferry leaves at nine.",
            "content": "Tickets are sold on board.", "metadata": {"url": "u"}});
        anno.send("POST", "semantic/index", Some(json!({"documents": [document]})))
            .await?
            .ok(202)?;
        let question =
            json!({"query": "When does the ferry leave?", "summaryLevels": ["headline"]});
        let answer = anno.send("POST", "semantic/rag", Some(question)).await?.ok(200)?;
        let seen = json!([answer["summaries"], answer["citations"][0]["url"]]);
        same("answer", seen, json!([{"headline": "The ferry leaves at nine."}, "u"]))?;
        let search = json!({"query": "tickets"});
        let found = anno.send("POST", "semantic/search", Some(search)).await?.ok(200)?;
        same("content", &found["results"][0]["id"], &json!("ferry"))?;
        same("plan", &anno.get("tenant/info").await?["plan"], &json!("enterprise"))?;
        for count in [0, 11] {
            let batch = json!({"urls": vec!["https://site.example/"; count]});
            let refused = anno.send("POST", "content/batch-fetch", Some(batch)).await?.ok(400)?;
            same("error", &refused["error"], &json!("invalid_request"))?;
        }
        let refused = anno.send("POST", "interact", None).await?.problem(422, "validation")?;
        ensure!(text(&refused, "message")?.contains("no browser automation"), "{refused}");
        let health = Request::get("/anno/health").header("X-Request-Id", "mine");
        let health = health.send(&cluster.url(0)).await?;
        let seen = ["x-request-id", "x-content-type-options", "x-frame-options"];
        same("headers", seen.map(|name| health.header(name)), ["mine", "nosniff", "DENY"].map(Some))
    })
    .await;
}

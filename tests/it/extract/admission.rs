//! Nothing is fetched for a request that is refused or repeated.

use anyhow::Result;
use serde_json::json;
use tests::raw::Request;

use super::site::Site;
use crate::shares::{WAIT, send_as};
use crate::stage::{account, eventually, same, shared_nodes, text};

#[tier::api]
async fn refused_and_repeated_requests_fetch_nothing() -> Result<()> {
    let site = Site::start().await?;
    let cluster = shared_nodes().await?;
    let body = json!({"url": site.url("/tagged")}).to_string();
    for path in ["/v1/extract", "/anno/v1/content/fetch"] {
        let tenant = account(&cluster, "one page", json!({"overrides": {"per_month": 1}})).await?;
        let before = site.requests("/tagged");
        let send = async |idempotency_key: &str| {
            let request = Request::post(path).bearer(&tenant.key).json(&body);
            request.header("idempotency-key", idempotency_key).send(&cluster.url(0)).await
        };
        let first = send("first").await?;
        same(path, first.status, 200)?;
        same("the repetition", send("first").await?.text(), first.text())?;
        send("second").await?.problem(429, "quota_exceeded")?;
        same("fetches", site.requests("/tagged") - before, 1)?;
    }
    Ok(())
}

#[tier::api]
async fn a_crawl_ends_when_its_pages_pass_the_stored_bytes() -> Result<()> {
    let site = Site::start().await?;
    let cluster = shared_nodes().await?;
    let limits = json!({"overrides": {"max_stored_bytes": 500}});
    let key = account(&cluster, "small", limits).await?.key;
    let crawl = json!({"url": site.url("/0/"), "max_depth": 10, "max_pages": 40});
    let id = text(&send_as(&cluster, &key, "POST /v1/crawls", crawl).await?.ok(202)?, "id")?;
    let job = eventually("the end of the crawl", WAIT, async || {
        let job =
            send_as(&cluster, &key, &format!("GET /v1/jobs/{id}"), json!(null)).await?.ok(200)?;
        same("status", &job["status"], &json!("failed")).map(|()| job)
    });
    same("pages", &job.await?["counts"]["done"], &json!(1))
}

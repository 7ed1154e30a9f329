//! Nothing is fetched for a request that is refused or repeated.

use anyhow::Result;
use serde_json::json;
use tests::Cluster;
use tests::raw::Request;

use super::site::Site;
use crate::stage::{account, same};

#[tokio::test(flavor = "multi_thread")]
async fn refused_and_repeated_requests_fetch_nothing() -> Result<()> {
    let site = Site::start().await?;
    let cluster = Cluster::start(1, site.options()).await?;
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

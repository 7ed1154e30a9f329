//! An operator key with the right `monitor` reads no content of tenants and changes nothing.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::raw::Request;

use crate::openapi::operations;
use crate::stage::{Profile, call};

const SECRET: &str = "confidential";
/// The beginnings of all paths that such a key may read.
const ALLOWED: [&str; 18] = [
    "/admin/v1/backups",
    "/admin/v1/cluster",
    "/admin/v1/encryption",
    "/admin/v1/events",
    "/admin/v1/plan",
    "/admin/v1/regions",
    "/admin/v1/shards",
    "/admin/v1/trust",
    "/sentineldf/v1/usage/me",
    "/v1/exports/models",
    "/v1/limits",
    "/v1/models",
    "/v1/plans",
    "/v1/queue",
    "/v1/service-level",
    "/v1/tenants",
    "/v1/usage",
    "/v1/whoami",
];
/// The paths of the books that name no customer.
const OF_BOOKS: [&str; 2] = ["/v1/books", "/v1/books/terms"];
/// Parts of the paths below a tenant that show its content, and the preview of a promotion.
const CONTENT: [&str; 6] =
    ["/erasure", "/promotion", "/meter-export", "/records", "/config", "/features"];

#[tier::api]
async fn a_key_for_monitoring_reads_the_cluster_and_no_content() -> Result<()> {
    let cluster = Profile::Public.nodes().await?;
    let url = cluster.url(0);
    let tenant = cluster.tenant()?;
    let document = json!({"title": SECRET, "text": SECRET});
    call(&cluster, 0, &tenant.api_key, "POST", "/v1/documents", Some(&document)).await?.ok(201)?;
    let (_, key) =
        super::make(&cluster, 0, json!({"name": "alerts", "rights": ["monitor"]})).await?;
    for operation in operations(&Request::get("/openapi.json").send(&url).await?.ok(200)?)? {
        let Some(right) = operation.described["x-operator-right"].as_str() else { continue };
        let path = operation.path.replace("tenants/{id}", &format!("tenants/{}", tenant.id));
        let segments = path.split('/').map(|part| if part.starts_with('{') { "1" } else { part });
        let target = segments.collect::<Vec<_>>().join("/");
        let request = Request::new(&operation.method, &target).bearer(&key);
        let response = request.header("X-Tenant-Id", &tenant.id).send(&url).await?;
        let is_allowed = operation.method == "GET"
            && (ALLOWED.iter().any(|start| path.starts_with(start))
                || OF_BOOKS.contains(&path.as_str()))
            && !CONTENT.iter().any(|part| path.contains(part));
        let seen =
            format!("{} {target}: {} {}", operation.method, response.status, response.text());
        ensure!((right == "monitor") == is_allowed, "the document says {right}: {seen}");
        ensure!((response.status == 403) != is_allowed && !seen.contains(SECRET), "{seen}");
    }
    Ok(())
}

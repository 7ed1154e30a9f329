//! The API document matches the behaviour of the nodes, and its pages load nothing from other sites.

mod pages;
pub(crate) mod requests;

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::Cluster;
use tests::raw::Request;

use crate::stage::{on_shared_nodes, same};

const METHODS: [&str; 5] = ["get", "put", "post", "delete", "patch"];

#[tier::api]
async fn every_node_serves_the_same_complete_document() {
    on_shared_nodes(async |cluster| described(&document_of_all(cluster).await?)).await;
}

#[tier::browser]
async fn the_pages_call_the_api_in_a_browser() {
    on_shared_nodes(async |cluster| pages::call_the_api(cluster).await).await;
}

async fn document_of_all(cluster: &Cluster) -> Result<Value> {
    let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
    for i in 1..cluster.len() {
        let other = Request::get("/openapi.json").send(&cluster.url(i)).await?.ok(200)?;
        ensure!(other == document, "node {i} has another document");
    }
    Ok(document)
}

/// One route of the document.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) described: Value,
}

impl Operation {
    /// The method and the path, such as `POST /v1/jobs`.
    pub(crate) fn line(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// Names of its parameters of one kind: `query`, `header` or `path`.
    pub(crate) fn parameters(&self, kind: &str) -> Vec<&str> {
        let all = self.described["parameters"].as_array().map(Vec::as_slice).unwrap_or_default();
        let of_kind = all.iter().filter(|parameter| parameter["in"] == kind);
        of_kind.filter_map(|parameter| parameter["name"].as_str()).collect()
    }

    /// Whether the route serves people who have no credential yet, or the payment provider.
    fn is_anonymous(&self) -> bool {
        self.described["tags"][0] == "sign-in" || self.is_of_the_provider()
    }

    /// Whether only the payment provider calls the route. Its signature is checked before anything else.
    pub(crate) fn is_of_the_provider(&self) -> bool {
        self.described["tags"][0] == "provider"
    }
}

/// The routes in the document, but for signed URLs. Those answer every wrong request with 403, which `uploads.rs` tests.
pub(crate) fn operations(document: &Value) -> Result<Vec<Operation>> {
    let mut found = all_operations(document)?;
    found.retain(|operation| !operation.path.contains("/signed/"));
    Ok(found)
}

/// Every route in the document.
pub(crate) fn all_operations(document: &Value) -> Result<Vec<Operation>> {
    let paths = document["paths"].as_object().context("no paths")?;
    let mut found = Vec::new();
    for (path, item) in paths {
        for method in METHODS {
            if let Some(described) = item.get(method) {
                let (method, path) = (method.to_uppercase(), path.clone());
                found.push(Operation { method, path, described: described.clone() });
            }
        }
    }
    Ok(found)
}

fn described(document: &Value) -> Result<()> {
    let version = document["openapi"].as_str().unwrap_or_default();
    ensure!(version.starts_with("3.1."), "the document is of version {version:?}");
    let operations = operations(document)?;
    let name = |operation: &Operation| format!("{} {}", operation.method, operation.path);
    for operation in &operations {
        let (route, described) = (name(operation), &operation.described);
        ensure!(described["summary"].is_string(), "{route} has no summary");
        ensure!(described["tags"].get(0).is_some(), "{route} has no tag");
        let responses = described["responses"].as_object().context("no responses")?;
        let succeeds = responses.keys().any(|status| status.starts_with('2') || status == "302");
        ensure!(succeeds, "{route} describes no success: {responses:?}");
        for (status, response) in responses {
            let text = response["description"].is_string() || response["$ref"].is_string();
            ensure!(text, "{route} does not describe its {status}");
        }
        let repeatable = operation.parameters("header").contains(&"Idempotency-Key");
        let writes = operation.method != "GET" && operation.path != "/admin/v1/init";
        let has_a_scope = writes && !operation.is_anonymous();
        same(&format!("{route}: Idempotency-Key"), repeatable, has_a_scope)?;
        let placeholders = operation.path.matches('{').count();
        same(
            &format!("{route}: path parameters"),
            operation.parameters("path").len(),
            placeholders,
        )?;
    }
    Ok(())
}

#[tier::api]
async fn every_listed_route_answers() {
    on_shared_nodes(async |cluster| {
        let document = &document_of_all(cluster).await?;
        for operation in operations(document)? {
            let target = operation.path.replace("{code}", "not_found").replace("{id}", "1");
            let answer = Request::new(&operation.method, &target).send(&cluster.url(1)).await?;
            let route = format!("{} {}", operation.method, operation.path);
            // No tenant has this name.
            let is_absent = operation.path == "/v1/sso/{tenant}/start";
            same(&format!("{route}: 404"), answer.status == 404, is_absent)?;
            ensure!(answer.status != 405, "{route} answers 405");
            // Without a credential, a request must reveal nothing and change nothing.
            let open = answer.status == 200 && operation.method == "GET";
            // Without a cookie it has no session to end.
            let is_idle = answer.status == 200 && operation.path == "/apfa/token/revoke";
            let lacks_input = operation.is_anonymous() && matches!(answer.status, 400 | 404 | 422);
            let lacks_provider = operation.is_of_the_provider() && answer.status == 409;
            let is_init = operation.path == "/admin/v1/init";
            let guarded = answer.status == 401 || is_init || lacks_input || lacks_provider;
            ensure!(open || is_idle || guarded, "{route} answers {} without a key", answer.status);
            let asks =
                operation.described["security"].as_array().is_some_and(|keys| !keys.is_empty());
            // Its credential is a cookie.
            let is_refresh = operation.path == "/apfa/token/refresh";
            same(&format!("{route}: asks for a key"), asks || is_refresh, answer.status == 401)?;
            if open {
                let head = Request::new("HEAD", &target).send(&cluster.url(1)).await?;
                same(&format!("HEAD {target}"), (head.status, head.body.len()), (200, 0))?;
            }
            let allowed = Request::new("OPTIONS", &target).send(&cluster.url(1)).await?;
            same(&format!("OPTIONS {target}"), allowed.status, 204)?;
            let methods = allowed.header("allow").unwrap_or_default().to_owned();
            ensure!(methods.contains(&operation.method), "Allow of {target} is {methods:?}");
        }
        Ok(())
    })
    .await;
}

/// Every node serves the console without a credential, and it names each route as the document does.
#[tier::api]
async fn the_console_calls_only_listed_routes() {
    on_shared_nodes(async |cluster| {
        let document = &document_of_all(cluster).await?;
        let name = |operation: &Operation| format!("{} {}", operation.method, operation.path);
        let listed: BTreeSet<String> = operations(document)?.iter().map(name).collect();
        for i in 0..cluster.len() {
            let url = cluster.url(i);
            let page = Request::get("/console/").send(&url).await?;
            same("/console/", page.status, 200)?;
            same("caching of the page", page.header("cache-control"), Some("no-cache"))?;
            let policy = page.header("content-security-policy").unwrap_or_default();
            ensure!(
                policy.starts_with("default-src 'none'; script-src 'self'"),
                "policy {policy:?}"
            );
            let html = page.text();
            let mut quoted = html.split('"');
            let file = quoted.find(|part| part.ends_with("/routes.js")).context("no routes.js")?;
            let script = Request::get(&format!("/console/{file}")).send(&url).await?;
            same(file, script.status, 200)?;
            let kept = script.header("cache-control").unwrap_or_default();
            ensure!(kept.contains("immutable"), "{file} is kept {kept:?}");
            let text = script.text();
            let is_route = |part: &&str| {
                let method = part.split(" /").next().unwrap_or_default().to_lowercase();
                part.contains(" /") && METHODS.contains(&method.as_str())
            };
            let called: Vec<&str> = text.split('\'').filter(is_route).collect();
            ensure!(called.len() > 40, "{file} names {} routes", called.len());
            let unknown: Vec<_> = called.iter().filter(|route| !listed.contains(**route)).collect();
            ensure!(unknown.is_empty(), "the console calls {unknown:?}");
            let old = Request::get("/console/0123456789abcdef/api.js").send(&url).await?;
            same("a file of another build", old.status, 404)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_documentation_needs_no_other_host() {
    on_shared_nodes(async |cluster| {
        let url = cluster.url(2);
        let page = Request::get("/docs/").send(&url).await?;
        same("/docs/", page.status, 200)?;
        let html = page.text();
        let mut references = Vec::new();
        for attribute in ["src=\"", "href=\""] {
            let parts = html.split(attribute).skip(1);
            references.extend(parts.filter_map(|rest| rest.split('"').next()).map(str::to_owned));
        }
        ensure!(references.len() >= 3, "a page without scripts and styles: {html}");
        for reference in &references {
            let local = !reference.contains("//");
            ensure!(local, "the page refers to {reference}");
            let target = format!("/docs/{}", reference.trim_start_matches("./"));
            let part = Request::get(&target).send(&url).await?;
            same(&target, part.status, 200)?;
            if reference.contains("initializer") {
                ensure!(!part.text().contains("http"), "{target} names a host: {}", part.text());
            }
        }
        let policy = page.header("content-security-policy").unwrap_or_default();
        ensure!(policy.contains("default-src 'self'"), "policy {policy:?}");
        Ok(())
    })
    .await;
}

//! Tests that the domain of a tenant is a host name, and belongs to one tenant.

use anyhow::Result;
use futures::future::join_all;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use super::below;
use crate::stage::{Account, account, on_shared_nodes, same, text};

fn creation(cluster: &Cluster, domain: &str) -> Result<Request> {
    let body = json!({"name": "wants a domain", "domain": domain});
    Ok(Request::post("/v1/tenants").bearer(cluster.admin_key()?).json(body.to_string()))
}

async fn create(cluster: &Cluster, domain: &str) -> Result<Response> {
    creation(cluster, domain)?.send(&cluster.url(1)).await
}

async fn change(cluster: &Cluster, home: &Account, domain: Value) -> Result<Response> {
    let body = json!({"domain": domain}).to_string();
    below(cluster, "PATCH", home, "")?.json(body).send(&cluster.url(2)).await
}

#[tier::api]
async fn a_domain_that_is_no_host_name_is_refused() {
    on_shared_nodes(async |cluster| {
        let long = format!("{}.example", "a".repeat(64));
        for domain in [
            "https://a.example",
            "a.example:443",
            "a.example/path",
            "analyst@a.example",
            "*.a.example",
            "a..example",
            "-a.example",
            "a b.example",
            "a%2eexample",
            "192.0.2.1",
            "0xc0000201",
            "[2001:db8::1]",
            &long,
        ] {
            let problem = create(cluster, domain).await?.problem(422, "validation")?;
            same(domain, problem["errors"][0]["pointer"].as_str(), Some("/domain"))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_domain_belongs_to_one_tenant_in_every_spelling() {
    on_shared_nodes(async |cluster| {
        let made = create(cluster, "Bücher.Example.").await?.ok(201)?;
        same("stored", text(&made, "domain")?.as_str(), "xn--bcher-kva.example")?;
        create(cluster, "XN--BCHER-KVA.example").await?.problem(409, "conflict")?;
        let other = account(cluster, "comes second", json!({})).await?;
        change(cluster, &other, json!("bücher.example")).await?.problem(409, "conflict")?;
        let first = Account { id: text(&made, "id")?, key: text(&made, "api_key")? };
        change(cluster, &first, json!("bücher.example")).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::api]
async fn one_of_many_creations_gets_a_domain() {
    on_shared_nodes(async |cluster| {
        let request = creation(cluster, "contested.example")?;
        let urls = [0, 1, 2, 0, 1, 2].map(|node| cluster.url(node));
        let responses = join_all(urls.iter().map(|url| request.send(url))).await;
        let mut statuses: Vec<u16> = responses.iter().flatten().map(|one| one.status).collect();
        statuses.sort_unstable();
        same("statuses", &statuses[..], &[201, 409, 409, 409, 409, 409])
    })
    .await;
}

#[tier::api]
async fn a_domain_is_free_after_a_failed_change_a_change_and_a_deletion() {
    on_shared_nodes(async |cluster| {
        let domain = "passed-on.example";
        let home = account(cluster, "passes a domain on", json!({})).await?;
        let outdated = below(cluster, "PATCH", &home, "")?.header("If-Match", "\"9\"");
        let outdated = outdated.json(json!({"domain": domain}).to_string());
        outdated.send(&cluster.url(0)).await?.problem(412, "precondition_failed")?;
        let second = account(cluster, "second", json!({"domain": domain})).await?;
        change(cluster, &second, Value::Null).await?.ok(200)?;
        change(cluster, &home, json!(domain)).await?.ok(200)?;
        cluster.admins()?.delete_tenant(&home.id).await?;
        create(cluster, domain).await?.ok(201).map(drop)
    })
    .await;
}

#[tier::api]
async fn attempts_at_one_creation_with_a_domain_get_one_response() {
    on_shared_nodes(async |cluster| {
        let domain = "repeated.example";
        let request = creation(cluster, domain)?.header("Idempotency-Key", domain);
        let urls = [0, 1, 2].map(|node| cluster.url(node));
        let responses = join_all(urls.iter().map(|url| request.send(url))).await;
        let later = request.send(&urls[0]).await?.ok(201)?;
        for response in responses {
            same("response", &response?.ok(201)?, &later)?;
        }
        let other = creation(cluster, domain)?.header("Idempotency-Key", format!("not {domain}"));
        other.send(&urls[1]).await?.problem(409, "conflict").map(drop)
    })
    .await;
}

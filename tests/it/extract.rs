//! Extraction, fetching, crawls and the facade of Anno. Every URL names a listener of the test.

mod admission;
mod anno;
mod crawls;
mod manners;
mod rendering;
mod site;

use anyhow::{Context, Result, ensure};
use client::extract::{ExtractOptions, Format, Input};
use client::uploads::NewUpload;
use formats::process::memory;
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{account, call, eventually, on_shared_nodes, on_three_nodes, same, text};
use site::{PROSE, Site};

const EXTRACT: &str = "/v1/extract";

/// Runs a test on the shared nodes, with a site of its own.
async fn beside_a_site(script: impl AsyncFnOnce(&Cluster, &Site) -> Result<()>) {
    let site = Site::start().await.expect("a site");
    on_shared_nodes(async |cluster| script(cluster, &site).await).await;
}

/// Runs a test on three nodes of its own, which may call only its site and do not wait long for it.
async fn alone_beside_a_site(script: impl AsyncFnOnce(&mut Cluster, &Site) -> Result<()>) {
    let site = Site::on_localhost().await.expect("a site");
    let options =
        site.settings(Options::default().patient()).set("fetch.max_mib=1").set("fetch.timeout_s=4");
    on_three_nodes(options, async |cluster| script(cluster, &site).await).await;
}

#[tier::api]
async fn the_facade_of_anno_fetches_pages() {
    beside_a_site(async |cluster, site| anno::fetches(cluster, site).await).await;
}

#[tier::api]
async fn the_facade_of_anno_runs_jobs() {
    beside_a_site(async |cluster, site| anno::runs_jobs(cluster, site).await).await;
}

async fn post(cluster: &Cluster, target: &str, body: Value) -> Result<Response> {
    call(cluster, 0, &cluster.tenant()?.api_key, "POST", target, Some(&body)).await
}

async fn get(cluster: &Cluster, target: &str) -> Result<Value> {
    Ok(cluster.clients()?.json(client::Call::get(target)).await?.body)
}

#[tier::api]
async fn each_format_has_the_main_content() {
    beside_a_site(async |cluster, _| {
        let html = site::page("Menu");
        let page = post(cluster, EXTRACT, json!({"html": html})).await?.ok(200)?;
        same(
            "page",
            json!([page["title"], page["language"], page["content"], page["source"]["sha256"]]),
            json!([
                "Bees",
                "en",
                format!("## Winter\n\n{PROSE}"),
                protocol::Digest::of(&html).to_string()
            ]),
        )?;
        ensure!(page["confidence"].as_f64() > Some(0.9), "{page}");
        ensure!(page["tokens"]["reduction"].as_f64() > Some(0.5), "{page}");
        let options =
            ExtractOptions { format: Format::Nodes, max_nodes: Some(1), confidence: Some(false) };
        let page = cluster.client(0)?.extract(&Input::Html(html), options).await?.body;
        same(
            "nodes",
            json!([page.nodes, page.truncated, page.confidence]),
            json!([[{"type": "heading", "level": 2, "text": "Winter"}], true, null]),
        )
    })
    .await;
}

#[tier::faults]
async fn refusals_name_their_reason_and_cost_nothing() {
    alone_beside_a_site(async |cluster, site| {
        let private = Site::on_localhost().await?;
        let mut usage = get(cluster, "/v1/usage").await?;
        site.hold("/slow");
        for (url, reason) in [
            (private.url("/0/"), "private_address"),
            (site.url(&format!("/to?{}", private.url("/0/"))), "private_address"),
            (site.url("/secret"), "robots"),
            (site.url("/to?/secret"), "robots"),
            (site.url("/secret").replace("127.0.0.1", "localhost"), "robots"),
            (site.url(&("/to?".repeat(6) + "/0/")), "redirects"),
            (site.url("/missing"), "status"),
            (site.url("/large"), "too_large"),
            (site.url("/slow"), "timeout"),
            (site.url("/image"), "unreadable"),
        ] {
            let response = post(cluster, EXTRACT, json!({"url": url})).await?;
            same(&url, &response.problem(422, "fetch_failed")?["reason"], &json!(reason))?;
        }
        let options = ExtractOptions { format: Format::Text, max_nodes: None, confidence: None };
        let refused = cluster.client(0)?.extract(&Input::Url(site.url("/missing")), options).await;
        let message = refused.err().context("a page")?.to_string();
        same(&message, message.matches("answered 404").count(), 1)?;
        post(cluster, "/v1/crawls", json!({"url": private.url("/")}))
            .await?
            .problem(422, "fetch_failed")?;
        for body in [json!({}), json!({"html": "a", "url": site.url("/0/")})] {
            post(cluster, EXTRACT, body).await?.problem(422, "validation")?;
        }
        let requests =
            [private.requests("/"), site.requests("/secret"), site.requests("/robots.txt")];
        same("requests", requests, [0, 0, 2])?;
        // Each failed fetch counts as a request, as it does for the limits, and as no page.
        usage["meters"]["requests"] = json!(11);
        same("usage", get(cluster, "/v1/usage").await?, usage)
    })
    .await;
}

#[tier::api]
async fn fetches_end_at_a_limit() {
    beside_a_site(async |cluster, site| {
        for (name, route, path, status) in [
            ("failing", EXTRACT, "/gone", 422),
            ("fetching", EXTRACT, "/901/", 200),
            ("facade", "/anno/v1/content/fetch", "/902/", 200),
        ] {
            let key = account(cluster, name, json!({"overrides": {"per_day": 2}})).await?.key;
            let body = json!({"url": site.url(path)});
            for status in [status; 2].into_iter().chain([429; 8]) {
                same(
                    name,
                    call(cluster, 0, &key, "POST", route, Some(&body)).await?.status,
                    status,
                )?;
            }
            ensure!(site.requests(path) <= 4, "{name}: {} fetches", site.requests(path));
        }
        let key = account(cluster, "unreadable", json!({"overrides": {"per_day": 2}})).await?.key;
        let body = json!({"html": "%PDF-1.4 x"});
        for status in [422, 422, 429] {
            let response = call(cluster, 0, &key, "POST", EXTRACT, Some(&body)).await?;
            same("unreadable", response.status, status)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn pages_are_revalidated_for_each_tenant() {
    beside_a_site(async |cluster, site| {
        let (own, other) =
            (&cluster.tenant()?.api_key, &account(cluster, "other", json!({})).await?.key);
        for path in ["/tagged", "/dated"] {
            let body = json!({"url": site.url(&("/to?".repeat(5) + path)), "format": "text"});
            for (key, not_modified) in [(own, false), (own, true), (other, false)] {
                let page = call(cluster, 0, key, "POST", EXTRACT, Some(&body)).await?.ok(200)?;
                same(
                    path,
                    json!([
                        page["content"],
                        page["source"]["final_url"],
                        page["source"]["not_modified"]
                    ]),
                    json!([format!("Winter\n\n{PROSE}"), site.url(path), not_modified]),
                )?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_repeated_request_gets_the_first_page() {
    beside_a_site(async |cluster, site| {
        let body = json!({"url": site.url("/count")});
        let request =
            Request::post(EXTRACT).bearer(&cluster.tenant()?.api_key).json(body.to_string());
        let request = request.header("Idempotency-Key", "once");
        let first = request.send(&cluster.url(0)).await?.ok(200)?;
        same("repeated", request.send(&cluster.url(1)).await?.ok(200)?, first)?;
        same("changed", &post(cluster, EXTRACT, body).await?.ok(200)?["content"], &json!("2"))
    })
    .await;
}

#[tier::faults]
async fn hostile_pages_leave_the_node_small() {
    alone_beside_a_site(async |cluster, _| {
        let pid = cluster.pid(0).context("no process")?;
        let before = memory(pid, "VmHWM:")?;
        // The parser copies every open `b` into each later paragraph.
        let bold: String = (0..80).map(|id| format!("<b id={id}>")).collect();
        for (html, status) in [
            (format!("<p>{bold}{}", "<p>x".repeat(100_000)), 422),
            ("<div>".repeat(100_000), 200),
            ("<ul><li>".repeat(4_000), 200),
            ("<span>".repeat(50_000), 200),
        ] {
            let response = post(cluster, EXTRACT, json!({"html": html})).await?;
            same(&format!("{html:.20}: {:.300}", response.text()), response.status, status)?;
        }
        let grown = memory(pid, "VmHWM:")?.saturating_sub(before);
        ensure!(grown < 64 << 20, "the node grew by {grown} bytes");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn files_are_extracted_alone_and_in_jobs() {
    beside_a_site(async |cluster, site| {
        let client = cluster.client(0)?;
        let wanted = json!(format!("## Winter\n\n{PROSE}"));
        let file_names = ["page.html", "urls.csv", "zeros"].map(String::from).into();
        let upload = NewUpload { file_count: 3, file_names, ..NewUpload::default() };
        let files = client.create_upload(&upload).await?.body.upload_urls;
        let contents = [
            site::page(&"Menu ".repeat(5_000)),
            format!("text\n{}", site.url("/0/")),
            "\0".repeat(99),
        ];
        for (file, content) in files.iter().zip(contents) {
            client.put_file(file, content.into()).await?;
        }
        let ids: Vec<_> = files.iter().map(|file| &file.file_id).collect();
        let page = post(cluster, EXTRACT, json!({"file_id": ids[0]})).await?.ok(200)?;
        same("file", &page["content"], &wanted)?;
        let part =
            crate::uploads::upload(&client, &[("part.html", b"Bees <b>hum</b>".to_vec())]).await?;
        let page = post(cluster, EXTRACT, json!({"file_id": part.upload_urls[0].file_id}))
            .await?
            .ok(200)?;
        same("fragment", &page["content"], &json!("Bees hum"))?;
        let job =
            post(cluster, "/v1/jobs", json!({"type": "extract", "inputs": ids})).await?.ok(202)?;
        eventually("the results", crawls::WITHIN, async || {
            let rows = &get(cluster, &(text(&job, "status_url")? + "/results")).await?["data"];
            let content = |row: usize| &rows[row]["extraction"]["content"];
            same(
                "results",
                [content(0), content(1), &rows[2]["status"]],
                [&wanted, &wanted, &json!("failed")],
            )
        })
        .await
    })
    .await;
}

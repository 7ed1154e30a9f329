//! Pages whose scripts run in `skep renderer`. Every address and file belongs to the test.

mod pages;

use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, Result, bail, ensure};
use axum::http::Uri;
use axum::response::{Html, Redirect};
use axum::routing::get;
use serde_json::{Value, json};
use tests::{Cluster, Options};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::site::{PROSE, page};
use super::{EXTRACT, beside_a_site, post};
use crate::stage::{on_nodes, same, skipped};

#[tier::api]
async fn without_a_renderer_true_is_refused_and_auto_falls_back() {
    beside_a_site(async |cluster, site| {
        let url = site.url("/1/");
        for render in [json!(true), json!("always"), json!(1)] {
            let body = json!({"url": url, "render": render});
            post(cluster, EXTRACT, body).await?.problem(422, "validation")?;
        }
        let page = post(cluster, EXTRACT, json!({"url": url, "render": "auto"})).await?.ok(200)?;
        same("rendered", &page["source"]["rendered"], &json!(false))
    })
    .await;
}

#[tier::browser]
async fn scripts_show_their_text_and_reach_nothing_else() {
    match std::env::var_os("CONSOLE_PACKAGES") {
        Some(packages) => beside_a_renderer(Path::new(&packages)).await.expect("a renderer"),
        None => skipped("rendering", "CONSOLE_PACKAGES names no folder with React"),
    }
}

async fn beside_a_renderer(packages: &Path) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("private.js");
    std::fs::write(&file, "leak = 'private'")?;
    let tcp = TcpListener::bind("127.0.0.1:0")?;
    let udp = UdpSocket::bind("127.0.0.1:0")?;
    tcp.set_nonblocking(true)?;
    udp.set_nonblocking(true)?;
    let prying = pages::prying(
        &tcp.local_addr()?.to_string(),
        &udp.local_addr()?.to_string(),
        &file.to_string_lossy(),
    );
    let site = start_site(packages, &prying).await?;
    let socket = folder.path().join("socket");
    let _renderer = start_renderer(&socket).await?;
    let options = Options::default()
        .set(&format!("fetch.allow={site}"))
        .set(&format!("fetch.render_socket={}", socket.display()))
        .set("fetch.render_as_same_user=true");
    on_nodes(1, options, async |cluster| check_pages(cluster, &site).await).await;
    ensure!(tcp.accept().is_err(), "the page made a connection");
    ensure!(udp.recv(&mut [0; 1500]).is_err(), "the page sent a datagram");
    Ok(())
}

async fn check_pages(cluster: &Cluster, site: &str) -> Result<()> {
    let extract = |name: &str, render: Value| {
        let url = format!("http://{site}/{name}");
        post(cluster, EXTRACT, json!({"url": url, "render": render, "format": "text"}))
    };
    let (endless, restless) =
        tokio::try_join!(extract("endless", json!(true)), extract("restless", json!(true)))?;
    let problem = endless.problem(422, "fetch_failed")?;
    same("endless", &problem["reason"], &json!("render_limit"))?;
    same("restless", &restless.ok(200)?["content"], &json!(PROSE))?;
    for name in ["react", "fetching", "prying"] {
        let page = extract(name, json!("auto")).await?.ok(200)?;
        same(name, json!([page["content"], page["source"]["rendered"]]), json!([PROSE, true]))?;
    }
    check_run(cluster, site).await?;
    let plain = extract("plain", json!("auto")).await?.ok(200)?;
    same("plain", &plain["source"]["rendered"], &json!(false))
}

/// A run stores a rendered page at its higher price, and no page whose data is down.
async fn check_run(cluster: &Cluster, site: &str) -> Result<()> {
    let client = cluster.clients()?;
    let mut summaries = Vec::new();
    for (render, name) in [(false, "plain"), (true, "fetching"), (true, "failing")] {
        let steps = json!({"steps": [{"name": "read", "type": "extract", "options": {"render": render}}, {"name": "keep", "type": "store"}]});
        client.json::<Value>(client::Call::put("/v1/pipelines/p").json(&steps)?).await?;
        let run = post(
            cluster,
            "/v1/pipelines/p/runs",
            json!({"urls": [format!("http://{site}/{name}")]}),
        )
        .await?
        .ok(202)?;
        summaries.push(
            crate::pipelines::ended(&client, &crate::stage::text(&run, "id")?).await?.summary,
        );
    }
    let price = summaries[0].cost_micros;
    ensure!(price > 0, "the plan has no price");
    same(
        "runs",
        Vec::from_iter(summaries.iter().map(|it| (it.created, it.failed, it.cost_micros))),
        vec![(1, 0, price), (1, 0, 5 * price), (0, 1, 0)],
    )
}

/// Returns the address of the site.
async fn start_site(packages: &Path, prying: &str) -> Result<String> {
    let mut react = String::new();
    for name in ["react", "react-dom"] {
        let file = format!("node_modules/{name}/umd/{name}.production.min.js");
        react += &std::fs::read_to_string(packages.join(file))?;
    }
    let redirect = |uri: Uri| async move { Redirect::temporary(uri.query().unwrap_or_default()) };
    let router = axum::Router::new()
        .route("/down", get(async || axum::http::StatusCode::SERVICE_UNAVAILABLE))
        .route(
            "/failing",
            get(async || Html("<p>Could not load.</p><script>fetch('/down')</script>")),
        )
        .route("/robots.txt", get("User-agent: *\nDisallow: /secret"))
        .route("/secret", get("disallowed"))
        .route("/text", get(PROSE))
        .route("/never", get(std::future::pending::<()>))
        .route("/to", get(redirect))
        .route("/react.js", get(react))
        .route("/plain", get(Html(page("Menu"))))
        .route("/react", get(Html(pages::with_script(pages::REACT))))
        .route("/fetching", get(Html(pages::with_script(pages::FETCHING))))
        .route("/restless", get(Html(pages::with_script(pages::RESTLESS))))
        .route("/endless", get(Html(pages::with_script(pages::ENDLESS))))
        .route("/prying", get(Html(pages::with_script(prying))));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(address)
}

async fn start_renderer(socket: &Path) -> Result<Child> {
    let mut command = Command::new(tests::binary()?);
    command.args(["renderer", "--socket"]).arg(socket);
    command.envs(std::env::var_os("CHROMIUM").map(|path| ("SKEP_RENDERER_CHROMIUM", path)));
    let mut renderer = command.stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut lines = BufReader::new(renderer.stderr.take().context("no stderr")?).lines();
    let mut log = Vec::new();
    while let Some(line) = lines.next_line().await? {
        if line.contains("listening on") {
            return Ok(renderer);
        }
        log.push(line);
    }
    bail!("the renderer has ended: {log:#?}")
}

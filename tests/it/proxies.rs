//! Clients behind proxies with default settings: nginx, which uses HTTP/1.0 to the node, and Varnish, which caches
//! every response that it may. Also clients that keep their connections open.

use std::fs::{self, File};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tests::damage::flip_bit_in_blobs;
use tests::events::Events;
use tests::raw::{Request, Response};
use tests::{Cluster, Options, Probe, free_ports, until};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use crate::job_life::in_ms;
use crate::scan_jobs::follow;
use crate::stage::{Account, account, call, on_shared_nodes, on_three_nodes, same, skipped, text};

/// Documents of a job with several tasks, each with its own result.
const DOCUMENTS: usize = 64;
const START_WITHIN: Duration = Duration::from_secs(20);
/// Longest delay of an event. It must be below 10 s, when a comment would flush a buffering proxy.
const EVENT_WITHIN: Duration = Duration::from_secs(5);
const NDJSON: &str = "application/x-ndjson";

/// A proxy process in front of a node.
struct Proxy {
    url: String,
    _process: Child,
    _directory: tempfile::TempDir,
}

impl Proxy {
    /// Starts nginx, or returns `None` if it is not installed.
    async fn nginx(node: &str) -> Result<Option<Self>> {
        let (directory, port) = (tempfile::tempdir()?, free_ports(1)?[0].http);
        let home = directory.path().display();
        let places = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let places = places.map(|name| format!("{name}_temp_path {home}/{name};")).concat();
        let configuration = format!(
            "daemon off; master_process off; pid {home}/pid; error_log stderr; events {{}}\n\
             http {{ access_log off; {places}\n\
             server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass {node}; }} }} }}"
        );
        let file = directory.path().join("nginx.conf");
        fs::write(&file, configuration)?;
        let mut command = Command::new("nginx");
        command.arg("-p").arg(directory.path()).arg("-c").arg(file).args(["-e", "stderr"]);
        Self::start(command, directory, port).await
    }

    /// Starts Varnish, or returns `None` if it is not installed.
    async fn varnish(node: &str) -> Result<Option<Self>> {
        let (directory, port) = (tempfile::tempdir()?, free_ports(1)?[0].http);
        let node = node.strip_prefix("http://").context("a URL of http")?;
        let mut command = Command::new("varnishd");
        command.args(["-F", "-j", "none", "-s", "malloc,16m", "-b", node]);
        command.arg("-a").arg(format!("127.0.0.1:{port}")).arg("-n").arg(directory.path());
        Self::start(command, directory, port).await
    }

    async fn start(
        mut command: Command,
        directory: tempfile::TempDir,
        port: u16,
    ) -> Result<Option<Self>> {
        let path = directory.path().join("output.log");
        let log = File::create(&path)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        let process = match command.spawn() {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            process => process?,
        };
        let url = format!("http://127.0.0.1:{port}");
        let started = until("a proxy", START_WITHIN, async || {
            Ok(match Request::get("/livez").send(&url).await {
                Ok(answer) if answer.status == 200 => Probe::Done(()),
                Ok(answer) => Probe::NotYet(answer.status.to_string()),
                Err(error) => Probe::NotYet(format!("{error:#}")),
            })
        });
        started.await.with_context(|| fs::read_to_string(&path).unwrap_or_default())?;
        Ok(Some(Self { url, _process: process, _directory: directory }))
    }
}

/// Sends each body 10 ms after its head. After a refusal without `Connection: close`, the same connection must work for
/// another request.
#[tier::programs]
async fn refusals_leave_connections_usable() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "keeps connections", json!({})).await?;
        let tenant = format!("Bearer {}", home.key);
        let known = tenant.as_str();
        let json = "application/json";
        for (line, key, media, status) in [
            ("POST /v1/limits/check?surprise=1", known, json, 400),
            ("POST /v1/jobs", "Bearer nonsense", json, 401),
            ("POST /v1/tenants", known, json, 403),
            ("POST /v1/nothing", known, json, 404),
            ("DELETE /v1/keys/999999", known, json, 404),
            ("PUT /v1/me", known, json, 405),
            ("POST /v1/limits/check", known, "text/plain", 415),
            ("POST /v1/jobs/job_none/cancel", known, json, 404),
        ] {
            let address = cluster.url(0);
            let address = address.strip_prefix("http://").context("a URL of http")?;
            let (mut client, connection) =
                handshake(TokioIo::new(TcpStream::connect(address).await?)).await?;
            let connection = tokio::spawn(connection);
            let requests =
                [(line, key, media, status), ("POST /v1/limits/check", known, json, 200)];
            for (line, key, media, status) in requests {
                let (method, path) = line.split_once(' ').context("a method and a path")?;
                let body = Bytes::from_static(b"{}");
                let request = hyper::Request::builder()
                    .method(method)
                    .uri(path)
                    .header("host", address)
                    .header("authorization", key)
                    .header("content-type", media)
                    .header("content-length", body.len());
                let body = StreamBody::new(stream::once(async {
                    sleep(Duration::from_millis(10)).await;
                    Ok::<_, std::convert::Infallible>(Frame::data(body))
                }));
                client.ready().await.with_context(|| format!("before {line}"))?;
                let answer = client.send_request(request.body(Box::pin(body))?).await;
                let answer = answer.with_context(|| format!("{line} on a kept connection"))?;
                same(line, answer.status().as_u16(), status)?;
                let closes =
                    answer.headers().get("connection").is_some_and(|value| value == "close");
                answer.into_body().collect().await?;
                if closes {
                    break;
                }
            }
            connection.abort();
        }
        Ok(())
    })
    .await;
}

#[tier::programs]
async fn a_cache_gives_each_caller_its_own_response() {
    on_shared_nodes(async |cluster| {
        let Some(varnish) = Proxy::varnish(&cluster.url(0)).await.context("Varnish")? else {
            skipped("a cache in front of a node", "varnishd is not installed");
            return Ok(());
        };
        let homes = [
            account(cluster, "one", json!({})).await?,
            account(cluster, "other", json!({})).await?,
        ];
        for _ in 0..2 {
            for home in &homes {
                let request = Request::get("/v1/me").header("X-API-Key", &home.key);
                let me = request.send(&varnish.url).await?;
                me.ok(200)?;
                ensure!(
                    me.text().contains(&home.id),
                    "{} was told of another: {}",
                    home.id,
                    me.text()
                );
            }
            Request::get("/v1/me").send(&varnish.url).await?.problem(401, "unauthenticated")?;
        }
        Ok(())
    })
    .await;
}

async fn submit(cluster: &Cluster, home: &Account, documents: usize, at: &str) -> Result<String> {
    let document = |i| json!({"id": format!("doc-{i}"), "content": format!("letter {i}")});
    let documents: Vec<_> = (0..documents).map(document).collect();
    let body = json!({"type": "scan", "documents": documents, "run_at": at});
    let job = call(cluster, 0, &home.key, "POST", "/v1/jobs", Some(&body)).await?.ok(202)?;
    text(&job, "id")
}

#[tier::programs]
async fn events_come_through_a_proxy_at_once_and_end() {
    on_shared_nodes(async |cluster| {
        let Some(nginx) = Proxy::nginx(&cluster.url(0)).await.context("nginx")? else {
            skipped("events through a proxy that speaks HTTP/1.0", "nginx is not installed");
            return Ok(());
        };
        let home = &account(cluster, "behind a proxy", json!({})).await?;
        // A job that waits for its start time has only its first event.
        let job = submit(cluster, home, 1, &in_ms(3_600_000)?).await?;
        let first = async {
            let mut events = Events::open(&nginx.url, &home.key, &job, None).await?;
            events.next().await?.context("the stream ended")
        };
        let first = timeout(EVENT_WITHIN, first).await.context("no event")??;
        same("the first event", first.id, 1)?;
        let cancel = format!("/v1/jobs/{job}/cancel");
        call(cluster, 0, &home.key, "POST", &cancel, None).await?.ok(200)?;
        let events = Events::open(&nginx.url, &home.key, &job, None).await?.rest().await?;
        let last = events.last().context("no events")?;
        same("the last event", last.name.as_str(), "done")?;
        let target = format!("/v1/jobs/{job}/events");
        let request = Request::get(&target).bearer(&home.key);
        let after = request.header("Last-Event-ID", last.id.to_string()).send(&nginx.url).await?;
        same("a browser that reconnects", (after.status, after.body.len()), (204, 0))
    })
    .await;
}

#[tier::programs]
async fn results_come_through_a_proxy_whole_or_as_an_error() {
    // The slower the documents, the smaller the tasks.
    let options = Options::default()
        .patient()
        .set("inference.delay_ms=10")
        .set("storage.checkpoint_interval_s=1");
    on_three_nodes(options, async |cluster| {
        let Some(nginx) = Proxy::nginx(&cluster.url(0)).await.context("nginx")? else {
            skipped("results through a proxy that speaks HTTP/1.0", "nginx is not installed");
            return Ok(());
        };
        let home = &account(cluster, "behind a proxy", json!({})).await?;
        let job = submit(cluster, home, DOCUMENTS, &in_ms(0)?).await?;
        follow(cluster, home, &format!("/v1/jobs/{job}"), DOCUMENTS as u64).await?;
        let target = format!("/v1/jobs/{job}/results");
        let results = async |accept: &str| -> Result<Response> {
            Request::get(&target).bearer(&home.key).header("Accept", accept).send(&nginx.url).await
        };
        let whole = results(NDJSON).await?;
        same("records", whole.text().lines().count(), DOCUMENTS)?;
        same("complete", whole.header("skep-complete"), Some("true"))?;
        let length = whole.body.len().to_string();
        same(
            "the length that was announced",
            whole.header("content-length"),
            Some(length.as_str()),
        )?;
        let refused = results(&format!("{NDJSON};q=0")).await?.ok(200)?;
        same("a list", refused["object"].as_str(), Some("list"))?;

        cluster.wait_checkpoints().await?;
        // Damages the result of the last task on every node, so that the response starts with good results.
        let last = format!("\"doc_id\":\"doc-{}\"", DOCUMENTS - 1);
        for i in 0..cluster.len() {
            ensure!(flip_bit_in_blobs(&cluster.data(i), &last)? > 0, "no blob has {last}");
        }
        results(NDJSON).await?.problem(410, "content_lost").map(drop)
    })
    .await;
}

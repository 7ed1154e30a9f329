//! TLS for clients: the certificate changes under load, slow handshakes, HTTP/2, certificates of clients,
//! and the command line.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::http::Request;
use futures::future::try_join_all;
use rustls::version::TLS12;
use serde_json::{Value, json};
use tests::certificates::{Authority, Connect, first, replace, shown};
use tests::raw::{Response, send_bytes, send_over};
use tests::{Cluster, Options, Probe, until};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::stage::{NODES, Shared, same, text};

/// The node must use new files after this time.
const RELOADED_WITHIN: Duration = Duration::from_secs(5);
const STALLED: usize = 300;
const CHECKS: usize = 20;

/// Certificates in files.
struct Home {
    directory: tempfile::TempDir,
    nodes: Authority,
    clients: Authority,
}

impl Home {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A new certificate of the nodes, with that of its authority.
    fn sign(&self, name: &str) -> Result<String> {
        Ok(self.nodes.sign(name)? + &self.nodes.pem)
    }

    async fn connect(&self, cluster: &Cluster, node: usize) -> Result<Stream> {
        Connect::trusting(&self.nodes.pem).to(port(cluster, node)?).await
    }
}

type Stream = tokio_rustls::client::TlsStream<TcpStream>;

fn port(cluster: &Cluster, node: usize) -> Result<u16> {
    let url = cluster.url(node);
    Ok(url.rsplit_once(':').context("a port")?.1.parse()?)
}

fn get(path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").into_bytes()
}

/// Nodes that serve TLS, and their certificates.
struct Site {
    cluster: Cluster,
    home: Home,
}

impl Site {
    async fn start(count: usize) -> Result<Site> {
        let nodes = Authority::new("nodes")?;
        let clients = Authority::new("clients")?;
        let home = Home { directory: tempfile::tempdir()?, nodes, clients };
        std::fs::write(home.path("node.pem"), home.sign("first")?)?;
        std::fs::write(home.path("ca.pem"), &home.nodes.pem)?;
        std::fs::write(home.path("clients.pem"), &home.clients.pem)?;
        let options = Options::default()
            .patient()
            .set(&format!("http.tls.certificate={}", home.path("node.pem").display()))
            .set(&format!("http.tls.client_ca={}", home.path("clients.pem").display()))
            .set("http.tls.client_auth=optional")
            .set("http.tls.plain=redirect");
        Ok(Site { cluster: Cluster::start(count, options).await?, home })
    }
}

/// Runs a test that changes nothing on three nodes that serve TLS.
async fn on_shared_site(script: impl AsyncFnOnce(&Site) -> Result<()>) {
    static SITE: Shared<Site> = Shared::new();
    SITE.run(async || Site::start(NODES).await, script).await;
}

/// Runs a test on a node of its own that serves TLS.
async fn on_own_site(script: impl AsyncFnOnce(&Site) -> Result<()>) {
    let site = Site::start(1).await.expect("a node");
    if let Err(error) = script(&site).await {
        panic!("{error:#}");
    }
}

#[tier::api]
async fn nodes_announce_https_addresses() {
    on_shared_site(async |Site { cluster, .. }| {
        for node in cluster.admins()?.cluster().await?.body.nodes {
            ensure!(node.http.starts_with("https://127.0.0.1:"), "{}", node.http);
        }
        Ok(())
    })
    .await;
}

/// Requests on the fast path write no access line.
#[tier::api]
async fn limit_checks_take_the_fast_path() {
    on_shared_site(async |Site { cluster, home }| {
        let key = &cluster.tenant()?.api_key;
        let check = |more: &str| {
            let head = format!(
                "POST /v1/limits/check HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {key}\r\n\
                 Content-Type: application/json\r\n{more}Content-Length: 2\r\n\r\n{{}}"
            );
            head.into_bytes()
        };
        for node in 0..cluster.len() {
            let mut ids = Vec::new();
            for _ in 0..CHECKS {
                let answer = send_over(home.connect(cluster, node).await?, &check("")).await?;
                answer.ok(200)?;
                ids.push(id(&answer)?);
            }
            let detour =
                send_over(home.connect(cluster, node).await?, &check("X-Other: 1\r\n")).await?;
            let (last, log) = (id(&detour)?, cluster.data(node).join("log/skep.log"));
            let text = until("the access line of the last check", RELOADED_WITHIN, async || {
                let text = tokio::fs::read_to_string(&log).await.unwrap_or_default();
                let is_there = text.contains(&last);
                Ok(if is_there { Probe::Done(text) } else { Probe::NotYet("no line".to_owned()) })
            })
            .await?;
            let fast = ids.iter().filter(|id| !text.contains(id.as_str())).count();
            ensure!(fast > CHECKS / 2, "{fast} of {CHECKS} on the fast path of node {node}");
        }
        Ok(())
    })
    .await;
}

fn id(answer: &Response) -> Result<String> {
    Ok(answer.header("x-request-id").context("an id")?.to_owned())
}

/// Clients with new and with kept connections see no failure while the files change, break and change again.
#[tier::faults]
async fn a_change_of_the_certificate_fails_no_request() {
    on_own_site(async |Site { cluster, home }| {
        let (over, answered) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let mut load = Vec::new();
        for node in 0..cluster.len() {
            let (port, authority) = (port(cluster, node)?, home.nodes.pem.clone());
            let (stop, count) = (Arc::clone(&over), Arc::clone(&answered));
            load.push(tokio::spawn(async move {
                while !stop.load(Ordering::SeqCst) {
                    let stream = Connect::trusting(&authority).to(port).await?;
                    same("new connection", send_over(stream, &get("/livez")).await?.status, 200)?;
                    count.fetch_add(1, Ordering::SeqCst);
                }
                Ok(())
            }));
            let client = cluster.client(node)?.with_retry(client::Retry::NO_RETRY);
            let (stop, count) = (Arc::clone(&over), Arc::clone(&answered));
            load.push(tokio::spawn(async move {
                while !stop.load(Ordering::SeqCst) {
                    client.me().await?;
                    count.fetch_add(1, Ordering::SeqCst);
                }
                Ok::<_, anyhow::Error>(())
            }));
        }
        for text in [home.sign("second")?, "no certificate".to_owned(), home.sign("third")?] {
            let before = answered.load(Ordering::SeqCst);
            replace(&home.path("node.pem"), &text)?;
            match first(&text) {
                Ok(wanted) => shows(cluster, home, &wanted).await?,
                Err(_) => reports(cluster, home).await?,
            }
            ensure!(answered.load(Ordering::SeqCst) > before, "no request was answered");
        }
        over.store(true, Ordering::SeqCst);
        for task in load {
            task.await??;
        }
        Ok(())
    })
    .await;
}

async fn shows(
    cluster: &Cluster,
    home: &Home,
    wanted: &rustls::pki_types::CertificateDer<'static>,
) -> Result<()> {
    for node in 0..cluster.len() {
        until("the new certificate", RELOADED_WITHIN, async || {
            let stream = home.connect(cluster, node).await;
            let is_new = stream.is_ok_and(|stream| shown(&stream).as_ref() == Some(wanted));
            Ok(if is_new { Probe::Done(()) } else { Probe::NotYet("the old one".to_owned()) })
        })
        .await?;
    }
    Ok(())
}

/// Waits until each node says that it cannot use the files.
async fn reports(cluster: &Cluster, home: &Home) -> Result<()> {
    for node in 0..cluster.len() {
        until("a report of the broken file", 2 * RELOADED_WITHIN, async || {
            let asked = async {
                let stream = home.connect(cluster, node).await?;
                send_over(stream, &get("/readyz?verbose")).await?.json()
            };
            let report = asked.await.unwrap_or_default();
            let problem = report["http_certificate"]["problem"].as_str().unwrap_or_default();
            let is_reported = problem.ends_with("node.pem has no certificate in PEM");
            Ok(if is_reported { Probe::Done(()) } else { Probe::NotYet(report.to_string()) })
        })
        .await?;
    }
    Ok(())
}

#[tier::faults]
async fn a_crowd_of_slow_handshakes_delays_no_request() {
    on_own_site(async |Site { cluster, home }| {
        let port = port(cluster, 0)?;
        let stalled = try_join_all((0..STALLED).map(async |_| {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
            // The beginning of a record with a handshake.
            stream.write_all(&[0x16, 3, 1, 2, 0]).await?;
            Ok::<_, std::io::Error>(stream)
        }));
        let stalled = stalled.await?;
        let began = Instant::now();
        for _ in 0..CHECKS {
            let answer = send_over(home.connect(cluster, 0).await?, &get("/metrics")).await?;
            let open = answer.text().lines().find_map(|line| {
                line.strip_prefix("skep_http_connections ")?.parse::<usize>().ok()
            });
            ensure!(open.is_some_and(|open| open < STALLED), "{open:?} connections");
        }
        let took = began.elapsed();
        ensure!(took < Duration::from_secs(4), "{CHECKS} requests took {took:?}");
        drop(stalled);
        Ok(())
    })
    .await;
}

#[tier::api]
async fn clients_may_use_tls_1_2() {
    on_shared_site(async |Site { cluster, home }| {
        let connect = Connect { version: &TLS12, ..Connect::trusting(&home.nodes.pem) };
        let answer = send_over(connect.to(port(cluster, 1)?).await?, &get("/livez")).await?;
        same("TLS 1.2", answer.status, 200)
    })
    .await;
}

#[tier::api]
async fn plain_http_is_redirected_except_for_probes() {
    on_shared_site(async |Site { cluster, .. }| {
        let plain = cluster.url(2).replace("https://", "http://");
        let answer = send_bytes(&plain, &get("/v1/me?a=b")).await?;
        same("plain HTTP", answer.status, 308)?;
        same("target", answer.header("location"), Some("https://localhost/v1/me?a=b"))?;
        same("plain probe", send_bytes(&plain, &get("/readyz")).await?.status, 200)
    })
    .await;
}

#[tier::api]
async fn client_certificates_of_another_authority_are_refused() {
    on_shared_site(async |Site { cluster, home }| {
        let port = port(cluster, 1)?;
        let answer = async |certificate: &str| {
            let certificate = Some(certificate);
            let connect = Connect { certificate, ..Connect::trusting(&home.nodes.pem) };
            send_over(connect.to(port).await?, &get("/livez")).await
        };
        same("known client", answer(&home.clients.sign("me")?).await?.status, 200)?;
        let foreign = answer(&Authority::new("others")?.sign("me")?).await;
        ensure!(foreign.is_err(), "a certificate of another authority is accepted");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn every_node_serves_http2() {
    on_shared_site(async |Site { cluster, home }| {
        for node in 0..cluster.len() {
            let connect = Connect { protocol: "h2", ..Connect::trusting(&home.nodes.pem) };
            let stream = connect.to(port(cluster, node)?).await?;
            let (send, connection) = h2::client::handshake(stream).await?;
            let connection = tokio::spawn(connection);
            let key = &cluster.tenant()?.api_key;
            let requests = (0..CHECKS).map(async |_| {
                let request = Request::get("https://localhost/v1/me");
                let request = request.header("authorization", format!("Bearer {key}")).body(())?;
                let (response, _) = send.clone().ready().await?.send_request(request, true)?;
                same("status", response.await?.status().as_u16(), 200)
            });
            try_join_all(requests).await?;
            let write =
                Request::post(format!("https://localhost:{}/v1/documents", port(cluster, node)?))
                    .header("authorization", format!("Bearer {key}"))
                    .header("content-type", "application/json")
                    .header("idempotency-key", "the-same-on-every-node");
            let (response, mut body) = send.ready().await?.send_request(write.body(())?, false)?;
            body.send_data(r#"{"text": "Minutes."}"#.into(), true)?;
            same("a repeated write", response.await?.status().as_u16(), 201)?;
            connection.abort();
        }
        Ok(())
    })
    .await;
}

/// The first search of a key asks the owner for quota. One of the delays ends it meanwhile.
#[tier::api]
async fn a_search_that_its_client_resets_leaves_the_quota_of_its_key_usable() {
    on_shared_site(async |Site { cluster, home }| {
        let connect = Connect { protocol: "h2", ..Connect::trusting(&home.nodes.pem) };
        let (send, connection) =
            h2::client::handshake(connect.to(port(cluster, 0)?).await?).await?;
        let connection = tokio::spawn(connection);
        let post = async |key: &str, path: &str, body: Value| -> Result<Value> {
            let request = Request::post(format!("https://localhost{path}"))
                .header("authorization", format!("Bearer {key}"))
                .header("content-type", "application/json");
            let (response, mut sent) =
                send.clone().ready().await?.send_request(request.body(())?, false)?;
            sent.send_data(body.to_string().into(), true)?;
            let response = response.await?;
            ensure!(response.status().is_success(), "{path}: {}", response.status());
            let mut received = response.into_body();
            let mut json = Vec::new();
            while let Some(part) = received.data().await {
                json.extend(part?);
            }
            Ok(serde_json::from_slice(&json)?)
        };
        for delay_ms in [2, 4, 8, 16, 32] {
            let name = format!("reset-{delay_ms}");
            let overrides = json!({"per_day": 9_000, "concurrency": null});
            let tenant = json!({"name": name, "plan": "enterprise", "overrides": overrides});
            let key = &text(&post(cluster.admin_key()?, "/v1/tenants", tenant).await?, "api_key")?;
            post(key, "/v1/documents", json!({"text": "The rent is due."})).await?;
            let search = post(key, "/v1/search", json!({"query": "rent"}));
            tokio::time::timeout(Duration::from_millis(delay_ms), search).await.ok().transpose()?;
            post(key, "/v1/limits/check", json!({})).await?;
        }
        connection.abort();
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_command_line_needs_the_authority_of_the_nodes() {
    on_shared_site(async |Site { cluster, home }| {
        let skep = async |ca: Option<&Path>| {
            let mut command = Command::new(tests::binary()?);
            command.args(["--node", &cluster.url(0), "-o", "json", "cluster", "status"]);
            command.env("SKEP_KEY", cluster.admin_key()?).env_remove("SKEP_CA").kill_on_drop(true);
            if let Some(file) = ca {
                command.env("SKEP_CA", file);
            }
            anyhow::Ok(command.output().await?)
        };
        let trusting = skep(Some(home.path("ca.pem").as_path())).await?;
        ensure!(trusting.status.success(), "{}", String::from_utf8_lossy(&trusting.stderr));
        let other = skep(None).await?;
        let text = String::from_utf8_lossy(&other.stderr);
        same("exit code", other.status.code(), Some(2))?;
        ensure!(text.contains("certificate"), "{text}");
        Ok(())
    })
    .await;
}

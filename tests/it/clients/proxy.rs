//! `skep proxy`, in front of a cluster and in front of a listener of the test.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::raw::{Response, send_bytes};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

use crate::stage::{account, on_shared_nodes, same};

const PAGE: &str = "http://localhost:3000";

struct Proxy {
    process: Child,
    url: String,
}

impl Proxy {
    async fn start(nodes: &str, key: &str, flags: &[&str]) -> Result<Self> {
        let mut process = Command::new(tests::binary()?)
            .args(["proxy", "-v", "--listen", "127.0.0.1:0", "--node", nodes])
            .args(flags)
            .env("SKEP_KEY", key)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let stdout = BufReader::new(process.stdout.take().context("stdout")?);
        let url = stdout.lines().next_line().await?.context("the proxy has printed no URL")?;
        Ok(Self { process, url })
    }

    /// Sends a request with these lines of headers, and with the `Host` of loopback unless they have one.
    async fn send(&self, line: &str, headers: &[&str], body: &str) -> Result<Response> {
        let has_host = headers.iter().any(|header| header.starts_with("Host:"));
        let host = if has_host { "" } else { "Host: localhost\r\n" };
        let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
        let length = body.len();
        let request =
            format!("{line} HTTP/1.1\r\n{host}{headers}Content-Length: {length}\r\n\r\n{body}");
        send_bytes(&self.url, request.as_bytes()).await
    }

    async fn log(mut self) -> Result<String> {
        self.process.start_kill()?;
        Ok(String::from_utf8(self.process.wait_with_output().await?.stderr)?)
    }
}

#[tier::api]
async fn the_proxy_adds_the_key_for_programs_and_named_pages_only() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "proxied", json!({})).await?.key;
        let flags = ["--prefix", "/redline", "--origin", PAGE];
        let proxy = Proxy::start(&cluster.url(0), &key, &flags).await?;
        let origin = format!("Origin: {PAGE}");

        let asked = [origin.as_str(), "Access-Control-Request-Method: POST"];
        let preflight = proxy.send("OPTIONS /documents", &asked, "").await?;
        same("preflight", preflight.header("access-control-allow-methods"), Some("POST"))?;
        let headers = [origin.as_str(), "Content-Type: application/json", "X-API-Key: other"];
        let made = proxy.send("POST /documents", &headers, r#"{"title":"a","text":"b"}"#).await?;
        ensure!(made.status < 300, "{}", made.text());
        same("origin", made.header("access-control-allow-origin"), Some(PAGE))?;
        proxy.send("GET /documents", &["Sec-Fetch-Site: none"], "").await?.ok(200)?;

        for (line, header) in [
            ("GET /documents", "Host: rebound.example"),
            ("GET /documents", "Origin: http://localhost:3001"),
            ("OPTIONS /documents", "Origin: null"),
            ("GET /documents", "Sec-Fetch-Site: cross-site"),
            ("GET /documents", "Sec-Fetch-Site: same-site"),
            ("GET /documents", "Referer: http://page.example/"),
            ("GET /%2e%2e/v1/keys", "Accept: */*"),
        ] {
            let refused = proxy.send(line, &[header], "").await?;
            same(header, &refused.ok(403)?["code"], &json!("proxy_refused"))?;
            same(header, refused.header("access-control-allow-origin"), None)?;
        }
        let log = proxy.log().await?;
        ensure!(log.contains("GET /documents 200") && !log.contains(&key), "{log}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_proxy_skips_a_closed_node_and_streams_both_bodies() -> Result<()> {
    // A bound socket that does not listen refuses connections, and keeps its port from other tests.
    let closed = tokio::net::TcpSocket::new_v4()?;
    closed.bind("127.0.0.1:0".parse()?)?;
    let node = TcpListener::bind("127.0.0.1:0").await?;
    let nodes = format!("{},{}", closed.local_addr()?, node.local_addr()?);
    let proxy = Proxy::start(&nodes, "sk_live_x", &[]).await?;

    let exchange = async {
        let mut client = TcpStream::connect(proxy.url.trim_start_matches("http://")).await?;
        let head = "PUT /a?b=c HTTP/1.1\r\nHost: 127.0.0.1\r\nCookie: d\r\nContent-Length: 10\r\n";
        client.write_all(format!("{head}\r\nfirst").as_bytes()).await?;
        let (mut server, _) = node.accept().await?;
        let request = read_until(&mut server, "first").await?;
        ensure!(request.starts_with("PUT /a?b=c ") && !request.contains("cookie"), "{request}");
        ensure!(request.contains("authorization: Bearer sk_live_x"), "{request}");
        client.write_all(b"-last").await?;
        read_until(&mut server, "-last").await?;
        server.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nbegin").await?;
        read_until(&mut client, "begin").await.map(drop)
    };
    tokio::time::timeout(tests::READY_WITHIN, exchange).await?
}

async fn read_until(stream: &mut TcpStream, end: &str) -> Result<String> {
    let mut bytes = Vec::new();
    while !bytes.ends_with(end.as_bytes()) {
        ensure!(stream.read_buf(&mut bytes).await? > 0, "no {end:?} in {bytes:?}");
    }
    Ok(String::from_utf8(bytes)?)
}

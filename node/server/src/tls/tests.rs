//! Tests of the listener with TLS.

use std::time::Instant;

use ::tests::certificates::{Authority, Connect, first, replace, shown};
use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

use super::*;
use crate::Limits;
use crate::tests::{HELLO, LAST, Running, assert_problem, quick, rest, start_with};

/// A certificate in a directory, and the settings that name it.
pub(crate) struct Home {
    pub(crate) authority: Authority,
    pub(crate) settings: config::Tls,
    directory: tempfile::TempDir,
}

impl Home {
    pub(crate) fn new(plain: PlainHttp) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new("nodes").unwrap();
        let file = directory.path().join("node.pem");
        std::fs::write(&file, authority.sign("first").unwrap()).unwrap();
        let settings = config::Tls {
            certificate: file.display().to_string(),
            key: String::new(),
            plain,
            client_ca: String::new(),
            client_auth: ClientAuth::Required,
        };
        Self { authority, settings, directory }
    }

    /// Lets clients show certificates of this authority.
    fn admit(&mut self, clients: &Authority, client_auth: ClientAuth) {
        let file = self.directory.path().join("clients.pem");
        std::fs::write(&file, &clients.pem).unwrap();
        self.settings.client_ca = file.display().to_string();
        self.settings.client_auth = client_auth;
    }
}

async fn say(mut stream: impl AsyncRead + AsyncWrite + Unpin, text: &str) -> String {
    stream.write_all(text.as_bytes()).await.unwrap();
    rest(&mut stream).await
}

#[tokio::test]
async fn requests_are_answered_over_both_versions() {
    let home = Home::new(PlainHttp::Refuse);
    let server = start_with(quick(), Some(&home.settings)).await;
    for version in [&TLS12, &TLS13] {
        let connect = Connect { version, ..Connect::trusting(&home.authority.pem) };
        let stream = connect.to(server.address.port()).await.unwrap();
        let answer = say(stream, &format!("{HELLO}{LAST}")).await;
        assert_eq!(answer.matches("HTTP/1.1 200 OK").count(), 2, "{answer}");
        let stream = connect.to(server.address.port()).await.unwrap();
        assert_problem(&say(stream, "GET\r\nHost: a\r\n\r\n").await, 400, "malformed");
    }
}

#[tokio::test]
async fn plain_http_is_refused_redirected_or_allowed_and_probes_always_pass() {
    let target = "GET /hello?a=%20b HTTP/1.1\r\nHost: a.example:7700\r\nConnection: close\r\n\r\n";
    let answers = async |plain| {
        let home = Home::new(plain);
        let server = start_with(quick(), Some(&home.settings)).await;
        let probe = server.say(LAST.replace("hello", "livez").as_bytes()).await;
        assert!(probe.ends_with("alive"), "{probe}");
        server.say(target.as_bytes()).await
    };
    let refusal = answers(PlainHttp::Refuse).await;
    assert_problem(&refusal, 400, "malformed");
    assert!(refusal.contains("this port needs HTTPS"), "{refusal}");
    let redirect = answers(PlainHttp::Redirect).await;
    assert!(redirect.starts_with("HTTP/1.1 308 "), "{redirect}");
    assert!(
        redirect.contains("\r\nlocation: https://a.example:7700/hello?a=%20b\r\n"),
        "{redirect}"
    );
    assert!(answers(PlainHttp::Allow).await.ends_with("hello"));
}

#[tokio::test]
async fn slow_handshakes_delay_no_other_client() {
    let home = Home::new(PlainHttp::Refuse);
    let limits = Limits { connections: 2, ..quick() };
    let server = start_with(limits, Some(&home.settings)).await;
    let mut stalled = Vec::new();
    for _ in 0..30 {
        let mut stream = server.connect().await;
        // The beginning of a record with a handshake.
        stream.write_all(&[HANDSHAKE, 3, 1, 2, 0]).await.unwrap();
        stalled.push(stream);
    }
    let began = Instant::now();
    for _ in 0..5 {
        let stream = Connect::trusting(&home.authority.pem).to(server.address.port()).await;
        assert!(say(stream.unwrap(), LAST).await.ends_with("hello"));
    }
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    let metrics = server.edge.metrics.render().unwrap();
    assert!(metrics.contains("skep_http_handshakes_total{result=\"done\"} 5"), "{metrics}");
    assert!(metrics.contains("skep_http_connections_refused_total 0"), "{metrics}");
}

#[tokio::test]
async fn a_handshake_has_a_deadline() {
    let home = Home::new(PlainHttp::Refuse);
    let limits = Limits { handshake_time: Duration::from_millis(200), ..quick() };
    let server = start_with(limits, Some(&home.settings)).await;
    let began = Instant::now();
    assert_eq!(server.say(b"").await, "");
    assert_eq!(server.say(&[HANDSHAKE, 3, 1, 2, 0]).await, "");
    assert!((400..1500).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
}

#[tokio::test]
async fn clients_without_the_needed_certificate_get_403_and_foreign_ones_no_connection() {
    let (clients, others) = (Authority::new("clients").unwrap(), Authority::new("others").unwrap());
    let [known, foreign] = [&clients, &others].map(|authority| authority.sign("me").unwrap());
    for (client_auth, without) in [(ClientAuth::Required, 403), (ClientAuth::Optional, 200)] {
        let mut home = Home::new(PlainHttp::Refuse);
        home.admit(&clients, client_auth);
        let server = start_with(quick(), Some(&home.settings)).await;
        let say = async |certificate: Option<&str>, text: &str| {
            let connect = Connect { certificate, ..Connect::trusting(&home.authority.pem) };
            let mut stream = connect.to(server.address.port()).await.unwrap();
            let mut answer = Vec::new();
            // With TLS 1.3 a client learns of the refusal when it reads.
            let said = async {
                stream.write_all(text.as_bytes()).await?;
                tokio::io::AsyncReadExt::read_to_end(&mut stream, &mut answer).await
            };
            said.await.map(|_| String::from_utf8(answer).unwrap())
        };
        let answer = say(None, LAST).await.unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {without} ")), "{answer}");
        if without == 403 {
            assert_problem(&answer, 403, "certificate_required");
        }
        assert!(say(None, &LAST.replace("hello", "livez")).await.unwrap().ends_with("alive"));
        assert!(say(Some(&known), LAST).await.unwrap().ends_with("hello"));
        let refused = say(Some(&foreign), LAST).await.unwrap_err().to_string();
        assert!(refused.contains("UnknownCA") || refused.contains("reset"), "{refused}");
    }
}

/// Waits until new connections get this certificate.
async fn is_shown(server: &Running, home: &Home, pem: &str) {
    let wanted = first(pem).unwrap();
    let connect = Connect::trusting(&home.authority.pem);
    let shows = async || {
        shown(&connect.to(server.address.port()).await.unwrap()).is_some_and(|it| it == wanted)
    };
    let waiting = async {
        while !shows().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(5), waiting).await.expect("the certificate is replaced in time");
}

#[tokio::test]
async fn a_new_certificate_is_used_and_a_broken_or_untimely_one_reported() {
    let home = Home::new(PlainHttp::Refuse);
    let server = start_with(quick(), Some(&home.settings)).await;
    let file = home.directory.path().join("node.pem");
    let second = home.authority.sign("second").unwrap();
    replace(&file, &second).unwrap();
    is_shown(&server, &home, &second).await;

    let has = async |line: &str| {
        let seen = async {
            while !server.edge.metrics.render().unwrap().contains(line) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(Duration::from_secs(6), seen).await.expect(line);
    };
    let cut_off = second[..second.len() / 2].to_owned();
    let expired = home.authority.sign_for("expired", 2000..2001).unwrap();
    let early = home.authority.sign_for("early", 3000..3001).unwrap();
    let mut valid = second;
    for unusable in [cut_off, expired, early] {
        replace(&file, &unusable).unwrap();
        has("skep_http_certificate_files_unusable 1").await;
        is_shown(&server, &home, &valid).await;
        valid = home.authority.sign("next").unwrap();
        replace(&file, &valid).unwrap();
        is_shown(&server, &home, &valid).await;
        has("skep_http_certificate_files_unusable 0").await;
    }
}

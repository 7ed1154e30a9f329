//! TLS for clients: the certificate in use, its renewal, and the handshake.

use std::io;
use std::ops::RangeInclusive;
use std::sync::{Arc, RwLock, RwLockReadGuard};
use std::time::Duration;

use config::certificates::{CertificateError, Files, Loaded};
use config::{ClientAuth, PlainHttp};
use prometheus::{IntCounterVec, IntGauge, Opts};
use protocol::{Digest, Time};
use raft::faults::{self, FaultKind};
use rustls::ServerConfig;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tracing::{debug, info, warn};
use web::metrics::Metrics;

use crate::stream::{Stream, Tcp};

/// Interval at which the files are read. A pair is reported as broken when it still is at the next time, because its
/// files are often written one after the other.
const RELOAD_EVERY: Duration = Duration::from_secs(2);
/// First byte of a TLS connection: the type of a record with a handshake.
const HANDSHAKE: u8 = 0x16;

/// TLS on the client port. Clones share the certificate.
#[derive(Debug, Clone)]
pub struct Tls {
    inner: Arc<Inner>,
}

struct Inner {
    files: Files,
    plain: PlainHttp,
    needs_certificate: bool,
    current: RwLock<Current>,
    metrics: TlsMetrics,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls").field("files", &self.files).finish_non_exhaustive()
    }
}

/// The certificate in use.
struct Current {
    server: Arc<ServerConfig>,
    digest: Digest,
    valid: RangeInclusive<Time>,
    /// Why the files have no certificate that could replace this one.
    problem: Option<CertificateError>,
}

/// The certificate of the client port, for operators.
#[derive(Debug, Clone)]
pub struct CertificateState {
    pub expires_at: Time,
    /// Why the files cannot be used; the node keeps the certificate from before.
    pub problem: Option<String>,
}

struct TlsMetrics {
    expires: IntGauge,
    unusable: IntGauge,
    handshakes: IntCounterVec,
}

/// Why TLS cannot start.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("http.tls: {0}")]
    Certificate(#[from] CertificateError),
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// A connection of which it is known whether it has TLS.
pub(super) struct Opened {
    pub(super) stream: Stream,
    pub(super) security: Security,
}

/// How a connection is protected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Security {
    /// As well as the settings demand.
    Sufficient,
    /// Plain HTTP on a port with TLS.
    Plain,
    /// TLS without the certificate that clients need.
    Anonymous,
}

impl Tls {
    /// Loads the certificate that the settings name; `None` if they name none.
    pub fn start(settings: &config::Tls, metrics: &Metrics) -> Result<Option<Self>, TlsError> {
        let Some(files) = Files::of(settings) else { return Ok(None) };
        let Loaded { server, digest, valid } = files.load()?;
        let metrics = TlsMetrics::register(metrics)?;
        metrics.expires.set((valid.end().0 / 1000) as i64);
        let needs_certificate =
            !settings.client_ca.is_empty() && settings.client_auth == ClientAuth::Required;
        let inner = Inner {
            files,
            plain: settings.plain,
            needs_certificate,
            current: RwLock::new(Current { server, digest, valid, problem: None }),
            metrics,
        };
        Ok(Some(Self { inner: Arc::new(inner) }))
    }

    /// The answer to plain HTTP.
    pub(super) fn plain(&self) -> PlainHttp {
        self.inner.plain
    }

    /// The certificate in use.
    #[must_use]
    pub fn state(&self) -> CertificateState {
        let current = self.inner.current();
        let problem = current.problem.as_ref().map(ToString::to_string);
        CertificateState { expires_at: *current.valid.end(), problem }
    }

    /// Reads the files again and again, and uses a new certificate for new connections.
    pub(super) async fn keep_current(self) {
        let mut failed = None;
        loop {
            sleep(RELOAD_EVERY).await;
            let inner = Arc::clone(&self.inner);
            let read = tokio::task::spawn_blocking(move || inner.read_new()).await;
            // Only a panic or the end of the runtime stops a blocking task.
            let Ok(read) = read else { return };
            let problem = read.err();
            if problem == failed {
                self.inner.report(problem.clone());
            }
            failed = problem;
        }
    }

    /// Finds out whether the client speaks TLS, and completes the handshake. `None` if it fails or takes too long.
    pub(super) async fn open(&self, tcp: Tcp, limit: Duration) -> Option<Opened> {
        let (result, opened) = match timeout(limit, self.handshake(tcp)).await {
            Ok(Ok(opened)) => (if opened.is_some() { "done" } else { "closed" }, opened),
            Ok(Err(cause)) => {
                debug!(%cause, "no TLS handshake");
                ("failed", None)
            }
            Err(_) => ("timeout", None),
        };
        self.inner.metrics.count(result);
        opened
    }

    /// Counts a connection that gave way to a newer one.
    pub(super) fn count_displaced(&self) {
        self.inner.metrics.count("displaced");
    }

    async fn handshake(&self, tcp: Tcp) -> io::Result<Option<Opened>> {
        let Some(first) = tcp.first_byte().await? else { return Ok(None) };
        if first != HANDSHAKE {
            let allowed = self.inner.plain == PlainHttp::Allow && !self.inner.needs_certificate;
            let security = if allowed { Security::Sufficient } else { Security::Plain };
            return Ok(Some(Opened { stream: Stream::Plain(tcp), security }));
        }
        let server = Arc::clone(&self.inner.current().server);
        let tls = Box::new(TlsAcceptor::from(server).accept(tcp).await?);
        let is_known = tls.get_ref().1.peer_certificates().is_some();
        let lacks_certificate = self.inner.needs_certificate && !is_known;
        let security = if lacks_certificate { Security::Anonymous } else { Security::Sufficient };
        Ok(Some(Opened { stream: Stream::Tls(tls), security }))
    }
}

impl Inner {
    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.current.read().unwrap_or_else(|_| std::process::abort())
    }

    /// Replaces the certificate if the files have another one. One that is valid now gives way only to another such.
    fn read_new(&self) -> Result<(), CertificateError> {
        let contents = self.files.read()?;
        if contents.digest() == self.current().digest {
            return Ok(());
        }
        let Loaded { server, digest, valid } = self.files.check(&contents)?;
        let now = base::clock::median_wall_clock();
        let expires_at = *valid.end();
        if !valid.contains(&now) && self.current().valid.contains(&now) {
            return Err(CertificateError::Untimely { from: *valid.start(), until: expires_at });
        }
        let mut current = self.current.write().unwrap_or_else(|_| std::process::abort());
        *current = Current { server, digest, valid, problem: current.problem.take() };
        drop(current);
        self.metrics.expires.set((expires_at.0 / 1000) as i64);
        info!(%expires_at, "certificate of the client port replaced");
        Ok(())
    }

    /// Records whether the files can be used, and logs a change.
    fn report(&self, problem: Option<CertificateError>) {
        let mut current = self.current.write().unwrap_or_else(|_| std::process::abort());
        if current.problem == problem {
            return;
        }
        match &problem {
            Some(why) => {
                let expires_at = current.valid.end();
                warn!(%why, %expires_at, "new certificate not usable; keeping the one from before");
            }
            None => info!("the files of http.tls are usable again"),
        }
        let detail = |why| format!("it keeps its earlier certificate for clients: {why}");
        faults::set(FaultKind::HttpCertificate, problem.as_ref().map(detail));
        self.metrics.unusable.set(i64::from(problem.is_some()));
        current.problem = problem;
    }
}

impl TlsMetrics {
    fn register(metrics: &Metrics) -> Result<Self, prometheus::Error> {
        let made = Self {
            expires: IntGauge::new(
                "http_certificate_expires_timestamp_seconds",
                "When the certificate of the client port expires, in seconds since 1970",
            )?,
            unusable: IntGauge::new(
                "http_certificate_files_unusable",
                "1 if the files have no usable certificate and the one from before stays in use",
            )?,
            handshakes: IntCounterVec::new(
                Opts::new("http_handshakes_total", "New connections on a port with TLS"),
                &["result"],
            )?,
        };
        metrics.register(Box::new(made.expires.clone()))?;
        metrics.register(Box::new(made.unusable.clone()))?;
        metrics.register(Box::new(made.handshakes.clone()))?;
        Ok(made)
    }

    fn count(&self, result: &str) {
        self.handshakes.with_label_values(&[result]).inc();
    }
}

#[cfg(test)]
pub(super) mod tests;

//! The credentials that a node uses at the moment, in the form that TLS handshakes need.

use std::sync::Arc;
use std::time::Duration;

use protocol::Time;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, TrustAnchor};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::watch;

use super::{Credentials, Identity, KeyError};

/// Credentials, with a certificate for them.
#[derive(Debug)]
pub(super) struct Active {
    pub(super) credentials: Credentials,
    /// Number of changes of the credentials since the start.
    pub(super) generation: u64,
    pub(super) anchors: Vec<TrustAnchor<'static>>,
    pub(super) certificate: Certificate,
}

impl Active {
    pub(super) fn new(
        identity: &Identity,
        credentials: Credentials,
        now: Time,
        term: Duration,
    ) -> Result<Self, KeyError> {
        let mut anchors = Vec::new();
        for authority in credentials.authorities() {
            let certificate = CertificateDer::from(&authority.certificate[..]);
            let anchor = webpki::anchor_from_trusted_cert(&certificate).map_err(KeyError::of)?;
            anchors.push(anchor.to_owned());
        }
        let certificate = Certificate::issue(identity, &credentials, now, term)?;
        Ok(Self { credentials, generation: 0, anchors, certificate })
    }
}

/// The certificate of this node, with its key.
#[derive(Debug)]
pub(super) struct Certificate {
    certified: Arc<CertifiedKey>,
    pub(super) expires_at: Time,
}

impl Certificate {
    pub(super) fn issue(
        identity: &Identity,
        credentials: &Credentials,
        now: Time,
        term: Duration,
    ) -> Result<Self, KeyError> {
        let authority = credentials.shown_authority();
        let key = credentials.shown_key();
        let certificate = authority.issue(identity.cluster, identity.node, key, now, term)?;
        let key = ring::default_provider().key_provider.load_private_key(key.private());
        let chain = vec![certificate, CertificateDer::from(authority.certificate.clone())];
        let certified = Arc::new(CertifiedKey::new(chain, key.map_err(KeyError::of)?));
        Ok(Self { certified, expires_at: now.plus_ms(term.as_millis() as u64) })
    }
}

/// Gives each handshake the current certificate.
#[derive(Debug)]
pub(super) struct Shown(pub(super) watch::Receiver<Active>);

impl ResolvesServerCert for Shown {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.borrow().certificate.certified))
    }
}

impl ResolvesClientCert for Shown {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.borrow().certificate.certified))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

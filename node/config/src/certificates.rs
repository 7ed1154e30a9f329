//! The files of `http.tls`: the certificate and key of the client port, and the authorities of its clients. They are
//! read again while the node runs.
//!
//! Invariant: connections only ever get a certificate and a key that belong together.

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::{Digest, Time};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{Ticketer, default_provider};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{Error, RootCertStore, ServerConfig};

use crate::tls::Tls;

mod validity;

/// Protocols that are offered, the preferred one first.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];
/// Largest file with certificates or a key.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why a pair of certificate and key cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    #[error("{}: {cause}", file.display())]
    Unreadable { file: PathBuf, cause: String },
    #[error("{} has no {what} in PEM", file.display())]
    Missing { file: PathBuf, what: &'static str },
    #[error(
        "the key in {} belongs to another certificate than that in {}",
        key.display(), certificate.display()
    )]
    Mismatch { certificate: PathBuf, key: PathBuf },
    #[error("{}: {cause}", file.display())]
    Unusable { file: PathBuf, cause: String },
    #[error("the new certificate is not valid now, but from {from} to {until}")]
    Untimely { from: Time, until: Time },
}

/// The files that the settings name.
#[derive(Debug, Clone)]
pub struct Files {
    certificate: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
}

/// The contents of the files.
#[expect(missing_debug_implementations, reason = "one of them is secret")]
pub struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    client_ca: Option<Vec<u8>>,
}

/// A usable certificate with its key.
#[derive(Debug)]
pub struct Loaded {
    pub server: Arc<ServerConfig>,
    pub digest: Digest,
    pub valid: RangeInclusive<Time>,
}

impl Files {
    /// The files of these settings; `None` without TLS.
    pub fn of(settings: &Tls) -> Option<Self> {
        let key = if settings.key.is_empty() { &settings.certificate } else { &settings.key };
        let client_ca = Some(PathBuf::from(&settings.client_ca));
        settings.is_on().then(|| Self {
            certificate: PathBuf::from(&settings.certificate),
            key: PathBuf::from(key),
            client_ca: client_ca.filter(|file| !file.as_os_str().is_empty()),
        })
    }

    /// A file that has both the certificate and the key.
    pub fn together(file: &Path) -> Self {
        Self { certificate: file.to_owned(), key: file.to_owned(), client_ca: None }
    }

    /// Reads and checks the files.
    pub fn load(&self) -> Result<Loaded, CertificateError> {
        self.check(&self.read()?)
    }

    pub fn read(&self) -> Result<Contents, CertificateError> {
        Ok(Contents {
            certificate: read(&self.certificate)?,
            key: read(&self.key)?,
            client_ca: self.client_ca.as_deref().map(read).transpose()?,
        })
    }

    /// Makes the contents usable, if the key belongs to the certificate.
    pub fn check(&self, contents: &Contents) -> Result<Loaded, CertificateError> {
        let chain = certificates(&self.certificate, &contents.certificate)?;
        let valid = chain.first().and_then(|first| validity::validity(first));
        let valid = valid.ok_or_else(|| CertificateError::Unusable {
            file: self.certificate.clone(),
            cause: "the first certificate has no end".to_owned(),
        })?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key);
        let key = key.map_err(|_| CertificateError::Missing {
            file: self.key.clone(),
            what: "private key",
        })?;
        let unusable = |file: &Path, cause: &dyn std::fmt::Display| CertificateError::Unusable {
            file: file.to_owned(),
            cause: cause.to_string(),
        };
        let provider = Arc::new(default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|error| unusable(&self.certificate, &error))?;
        let client_ca = self.client_ca.as_ref().zip(contents.client_ca.as_ref());
        let builder = if let Some((file, authorities)) = client_ca {
            let verifier = client_verifier(certificates(file, authorities)?, provider);
            builder.with_client_cert_verifier(verifier.map_err(|why| unusable(file, &why))?)
        } else {
            builder.with_no_client_auth()
        };
        let mut server = builder.with_single_cert(chain, key).map_err(|error| {
            if matches!(error, Error::InconsistentKeys(_)) {
                let certificate = self.certificate.clone();
                let key = self.key.clone();
                return CertificateError::Mismatch { certificate, key };
            }
            unusable(&self.key, &error)
        })?;
        server.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
        // New for each certificate: a session from before a change of the authorities cannot be resumed.
        server.ticketer = Ticketer::new().map_err(|error| unusable(&self.certificate, &error))?;
        Ok(Loaded { server: Arc::new(server), digest: contents.digest(), valid })
    }
}

impl Contents {
    pub fn digest(&self) -> Digest {
        let client_ca = self.client_ca.as_deref().unwrap_or_default();
        let all = [&self.certificate[..], &self.key, client_ca].map(|file| Digest::of(file).0);
        Digest::of(all.concat())
    }
}

/// Certificates of clients are checked but not required here: the request of a client without one gets a response that
/// says so.
fn client_verifier(
    authorities: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn rustls::server::danger::ClientCertVerifier>, String> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority).map_err(|error| error.to_string())?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
    verifier.allow_unauthenticated().build().map_err(|error| error.to_string())
}

fn certificates(file: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = found.map_err(|error| CertificateError::Unusable {
        file: file.to_owned(),
        cause: error.to_string(),
    })?;
    if found.is_empty() {
        return Err(CertificateError::Missing { file: file.to_owned(), what: "certificate" });
    }
    Ok(found)
}

fn read(file: &Path) -> Result<Vec<u8>, CertificateError> {
    use std::io::Read as _;
    let read = || {
        let mut bytes = Vec::new();
        let mut file = std::fs::File::open(file)?.take(FILE_BYTES_MAX + 1);
        if file.read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other("too large for a certificate or key"));
        }
        Ok(bytes)
    };
    read().map_err(|cause| CertificateError::Unreadable {
        file: file.to_owned(),
        cause: cause.to_string(),
    })
}

#[cfg(test)]
mod tests;

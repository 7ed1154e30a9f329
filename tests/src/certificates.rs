//! Certificates for tests with TLS, and connections that use them.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use launch::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Longest time for a connection with its handshake.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);

/// A certificate authority.
#[derive(Debug)]
pub struct Authority {
    params: CertificateParams,
    key: KeyPair,
    pub pem: String,
}

impl Authority {
    pub fn new(name: &str) -> Result<Authority> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(Vec::new())?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let pem = pem("CERTIFICATE", params.self_signed(&key)?.der());
        Ok(Authority { params, key, pem })
    }

    /// The PEM text of a new certificate for a node or client on this machine, followed by its key.
    pub fn sign(&self, name: &str) -> Result<String> {
        self.sign_for(name, 1975..4096)
    }

    /// Like [`Self::sign`]; the certificate is valid in these years.
    pub fn sign_for(&self, name: &str, years: Range<i32>) -> Result<String> {
        let key = KeyPair::generate()?;
        let names = ["localhost", "127.0.0.1"].map(str::to_owned);
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = date_time_ymd(years.start, 1, 1);
        params.not_after = date_time_ymd(years.end, 1, 1);
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let issuer = Issuer::from_params(&self.params, &self.key);
        let certificate = pem("CERTIFICATE", params.signed_by(&key, &issuer)?.der());
        Ok(certificate + &pem("PRIVATE KEY", &key.serialize_der()))
    }
}

/// How a client connects.
#[derive(Debug, Clone, Copy)]
pub struct Connect<'a> {
    /// The PEM text of the authority that it trusts.
    pub authority: &'a str,
    /// The PEM text of its own certificate and key.
    pub certificate: Option<&'a str>,
    pub version: &'static SupportedProtocolVersion,
    /// The protocol that it offers.
    pub protocol: &'a str,
}

impl<'a> Connect<'a> {
    /// A client that trusts this authority and speaks HTTP/1.1.
    pub fn trusting(authority: &'a str) -> Connect<'a> {
        let version = &rustls::version::TLS13;
        Connect { authority, certificate: None, version, protocol: "http/1.1" }
    }

    /// Connects to a port of this machine.
    pub async fn to(&self, port: u16) -> Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.as_bytes())?)?;
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_protocol_versions(&[self.version])?
            .with_root_certificates(roots);
        let mut config = match self.certificate {
            Some(pem) => {
                let certificate = CertificateDer::from_pem_slice(pem.as_bytes())?;
                let key = PrivateKeyDer::from_pem_slice(pem.as_bytes())?;
                builder.with_client_auth_cert(vec![certificate], key)?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![self.protocol.as_bytes().to_vec()];
        let connector = TlsConnector::from(Arc::new(config));
        let connecting = async {
            let tcp = TcpStream::connect(("127.0.0.1", port)).await?;
            connector.connect(ServerName::try_from("localhost")?, tcp).await.map_err(Into::into)
        };
        timeout(CONNECT_WITHIN, connecting).await.context("no connection in time")?
    }
}

/// The certificate that a server has shown.
pub fn shown(stream: &TlsStream<TcpStream>) -> Option<CertificateDer<'static>> {
    let certificates = stream.get_ref().1.peer_certificates()?;
    certificates.first().map(|first| first.clone().into_owned())
}

/// The first certificate in a PEM text.
pub fn first(pem: &str) -> Result<CertificateDer<'static>> {
    Ok(CertificateDer::from_pem_slice(pem.as_bytes())?)
}

/// Writes a file as a whole, as tools that renew certificates do.
pub fn replace(path: &Path, text: &str) -> Result<()> {
    let beside = path.with_extension("new");
    std::fs::write(&beside, text)?;
    Ok(std::fs::rename(beside, path)?)
}

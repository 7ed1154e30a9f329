//! Verifies certificates: each must be signed by the cluster's authority, be valid now and name the expected
//! node. `trust.rs` checks the cluster map afterwards.

use protocol::Digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme};
use std::time::Duration;
use tokio::sync::watch;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use super::active::Active;
use super::keys::sha256;
use crate::failpoint::clock_ahead;

/// Verifies the certificates of members.
#[derive(Debug)]
pub(super) struct MemberVerifier {
    pub(super) active: watch::Receiver<Active>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl MemberVerifier {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        check(certificate, &self.active.borrow().anchors, &self.algorithms, usage, now)
    }
}

fn check(
    certificate: &CertificateDer<'_>,
    anchors: &[TrustAnchor<'static>],
    algorithms: &WebPkiSupportedAlgorithms,
    usage: KeyUsage,
    now: UnixTime,
) -> Result<(), rustls::Error> {
    let unreadable = |_| rustls::Error::InvalidCertificate(CertificateError::BadEncoding);
    let end = EndEntityCert::try_from(certificate).map_err(unreadable)?;
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()) + clock_ahead());
    let verified = end.verify_for_usage(algorithms.all, anchors, &[], now, usage, None, None);
    let refused = verified.map(drop).map_err(|error| {
        let untimely = matches!(
            error,
            webpki::Error::CertExpired { .. } | webpki::Error::CertNotValidYet { .. }
        );
        if untimely { CertificateError::Expired } else { CertificateError::UnknownIssuer }
    });
    refused.map_err(rustls::Error::InvalidCertificate)
}

/// The names in a verified certificate.
pub(super) fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let end = EndEntityCert::try_from(certificate);
    end.map_or_else(|_| Vec::new(), |end| end.valid_dns_names().map(str::to_owned).collect())
}

/// SHA-256 of the public key in a verified certificate.
pub(super) fn pin(certificate: &CertificateDer<'_>) -> Option<Digest> {
    let end = EndEntityCert::try_from(certificate).ok()?;
    Some(sha256(&end.subject_public_key_info()))
}

fn is_for(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), rustls::Error> {
    let named = names(certificate).iter().any(|found| *found == name.to_str());
    let wrong = rustls::Error::InvalidCertificate(CertificateError::NotValidForName);
    named.then_some(()).ok_or(wrong)
}

/// Signature methods that all verifiers share: only TLS 1.3, with the configured algorithms.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(rustls::Error::General("TLS 1.2 is not supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            verify_tls13_signature(message, certificate, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(certificate, KeyUsage::server_auth(), now)?;
        is_for(certificate, name)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for MemberVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(certificate, KeyUsage::client_auth(), now)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

/// Verifies a node of the cluster to join: its authority must be the one in the join token.
#[derive(Debug)]
pub(super) struct JoinVerifier {
    pub(super) authority: Digest,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for JoinVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let foreign = || rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let authority = intermediates.iter().find(|shown| sha256(shown) == self.authority);
        let authority = authority.ok_or_else(foreign)?;
        let anchor = anchor_from_trusted_cert(authority).map_err(|_| foreign())?.to_owned();
        check(certificate, &[anchor], &self.algorithms, KeyUsage::server_auth(), now)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

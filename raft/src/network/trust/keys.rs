//! Keys and certificates: the authority of the cluster, and the certificates that it issues for nodes.

use std::sync::Arc;
use std::time::Duration;

use protocol::{ClusterId, Digest, NodeId, Time};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData as _, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Serialize};

/// Largest clock skew between two nodes. Certificates are valid from this long before they are issued.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(600);
/// Validity of an authority, which must last as long as its cluster.
const AUTHORITY_TERM: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Error when a key cannot be created, read or used.
#[derive(Debug, thiserror::Error)]
#[error("keys: {0}")]
pub struct KeyError(String);

impl KeyError {
    pub(super) fn of(error: impl std::fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// The certificate authority of a cluster. Every node has its key, so its signature proves membership only
/// together with the pin in the cluster map.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateAuthority {
    /// Self-signed certificate in DER.
    pub certificate: Vec<u8>,
    /// Private key in PKCS #8, DER.
    pub key: Vec<u8>,
}

impl CertificateAuthority {
    /// Creates an authority for a new cluster.
    pub fn generate(cluster: ClusterId, now: Time) -> Result<Self, KeyError> {
        let key = KeyPair::generate().map_err(KeyError::of)?;
        let mut params = authority_params(cluster)?;
        set_times(&mut params, now, AUTHORITY_TERM);
        let certificate = params.self_signed(&key).map_err(KeyError::of)?;
        Ok(Self { certificate: certificate.der().to_vec(), key: key.serialize_der() })
    }

    /// SHA-256 of the certificate; join tokens contain it.
    #[must_use]
    pub fn digest(&self) -> Digest {
        sha256(&self.certificate)
    }

    /// Issues a certificate for the key of a node, valid for `term` from now.
    pub fn issue(
        &self,
        cluster: ClusterId,
        node: NodeId,
        key: &NodeKey,
        now: Time,
        term: Duration,
    ) -> Result<CertificateDer<'static>, KeyError> {
        let issuer = Issuer::new(authority_params(cluster)?, pair(&self.key)?);
        let names = vec![name_of(cluster, node)];
        let mut params = CertificateParams::new(names).map_err(KeyError::of)?;
        params.distinguished_name = named(&node.to_string());
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        set_times(&mut params, now, term);
        let signed = params.signed_by(&*key.0, &issuer).map_err(KeyError::of)?;
        Ok(signed.der().clone())
    }
}

impl std::fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "authority {:?}", self.digest())
    }
}

/// The private key of a node. It is created on the node and never leaves it.
#[derive(Clone)]
pub struct NodeKey(Arc<KeyPair>);

impl NodeKey {
    /// Creates a new key.
    pub fn generate() -> Result<Self, KeyError> {
        KeyPair::generate().map(Arc::new).map(Self).map_err(KeyError::of)
    }

    /// Reads a key that [`Self::to_bytes`] has written.
    pub fn from_bytes(pkcs8: &[u8]) -> Result<Self, KeyError> {
        pair(pkcs8).map(Arc::new).map(Self)
    }

    /// The private key in PKCS #8, DER.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.serialize_der()
    }

    /// SHA-256 of the public key (SPKI, DER). The cluster map identifies the node by it.
    #[must_use]
    pub fn pin(&self) -> Digest {
        sha256(&self.0.subject_public_key_info())
    }

    pub(super) fn private(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.to_bytes()).into()
    }
}

impl Serialize for NodeKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_bytes().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeKey {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_bytes(&Vec::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

impl std::fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "key {:?}", self.pin())
    }
}

/// The DNS name in the certificate of a node.
pub(super) fn name_of(cluster: ClusterId, node: NodeId) -> String {
    // Hexadecimal, because Base62 has capital letters and host names are case-insensitive.
    format!("{node}.{:032x}.skep", cluster.0)
}

/// The node in a certificate name of this cluster.
pub(super) fn node_of(cluster: ClusterId, name: &str) -> Option<NodeId> {
    let node = NodeId::parse(name.split_once('.')?.0).ok()?;
    (name_of(cluster, node) == name).then_some(node)
}

pub(super) fn sha256(bytes: &[u8]) -> Digest {
    Digest::of(bytes)
}

fn pair(pkcs8: &[u8]) -> Result<KeyPair, KeyError> {
    KeyPair::try_from(pkcs8).map_err(KeyError::of)
}

/// The certificate parameters without the validity period; they depend only on the cluster, so the issuer can
/// be rebuilt.
fn authority_params(cluster: ClusterId) -> Result<CertificateParams, KeyError> {
    let mut params = CertificateParams::new(Vec::new()).map_err(KeyError::of)?;
    params.distinguished_name = named(&cluster.to_string());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(params)
}

fn named(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, format!("skep {name}"));
    names
}

fn set_times(params: &mut CertificateParams, now: Time, term: Duration) {
    let (epoch, now) = (date_time_ymd(1970, 1, 1), Duration::from_millis(now.0));
    params.not_before = epoch + now.saturating_sub(CLOCK_SKEW_MAX);
    params.not_after = epoch + now + term;
}

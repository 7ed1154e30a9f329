//! A throw-away certificate authority for a cluster on this machine. Its key is never written: it signs one
//! certificate, which all nodes use.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use config::certificates::Files;
use raft::network::trust::CLOCK_SKEW_MAX;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

use crate::{CERTIFICATE, LaunchError, state};

/// Names under which clients on this machine reach the nodes.
const NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
const VALID_FOR: Duration = Duration::from_secs(365 * 24 * 3600);
/// A certificate that ends sooner is replaced.
const LEFT_MIN: Duration = Duration::from_secs(7 * 24 * 3600);

/// PEM files for nodes and clients on this machine.
#[derive(Debug, Clone)]
pub struct LocalCertificate {
    /// The authority, which clients must trust.
    pub authority: PathBuf,
    /// The certificate of the nodes with that of the authority, and the key.
    pub certificate: PathBuf,
}

impl LocalCertificate {
    /// The certificate in `directory`; a new one if there is none or it ends soon.
    pub fn in_directory(directory: &Path) -> Result<Self, LaunchError> {
        state::create_directory(directory)?;
        let directory = std::fs::canonicalize(directory)
            .map_err(|source| LaunchError::file("cannot find", directory, source))?;
        let authority = directory.join("ca.pem");
        let certificate = directory.join("node.pem");
        let found = Self { authority, certificate };
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let needed = (now + LEFT_MIN).as_millis();
        let loaded = Files::together(&found.certificate).load();
        if found.authority.exists() && loaded.is_ok_and(|it| u128::from(it.valid.end().0) > needed)
        {
            return Ok(found);
        }
        let failed = |error| LaunchError::Refused(format!("certificate: {error}"));
        let (authority, node) = make(now).map_err(failed)?;
        state::write_private_bytes(&found.certificate, node.as_bytes())?;
        state::write_private_bytes(&found.authority, authority.as_bytes())?;
        Ok(found)
    }

    /// The setting with which a node uses it.
    #[must_use]
    pub fn setting(&self) -> String {
        format!("{CERTIFICATE}{}", self.certificate.display())
    }
}

/// The PEM text of the authority, and that of the nodes.
fn make(now: Duration) -> Result<(String, String), rcgen::Error> {
    let key = KeyPair::generate()?;
    let node_key = KeyPair::generate()?;
    let mut params = params(Vec::new(), "skep on this machine", now)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let authority = pem("CERTIFICATE", params.self_signed(&key)?.der());
    let issuer = Issuer::new(params, key);

    let mut params = self::params(NAMES.map(str::to_owned).into(), "skep node", now)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let node = pem("CERTIFICATE", params.signed_by(&node_key, &issuer)?.der());
    let node_key = pem("PRIVATE KEY", &node_key.serialize_der());
    Ok((authority.clone(), [node, authority, node_key].concat()))
}

fn params(
    names: Vec<String>,
    name: &str,
    now: Duration,
) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = date_time_ymd(1970, 1, 1) + now.saturating_sub(CLOCK_SKEW_MAX);
    params.not_after = params.not_before + VALID_FOR;
    Ok(params)
}

/// The text form of a certificate or key (RFC 7468).
#[must_use]
pub fn pem(kind: &str, der: &[u8]) -> String {
    let mut text = format!("-----BEGIN {kind}-----\n");
    let encoded = STANDARD.encode(der);
    let mut rest = encoded.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at(rest.len().min(64));
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{line}");
        rest = after;
    }
    text + &format!("-----END {kind}-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_made_once_and_again_if_it_is_damaged() {
        let directory = tempfile::tempdir().unwrap();
        let made = || LocalCertificate::in_directory(&directory.path().join("tls")).unwrap();
        let read = || std::fs::read(made().certificate).unwrap();
        let first = read();
        assert_eq!(read(), first);
        std::fs::write(made().certificate, "nothing").unwrap();
        assert_ne!(read(), first);
    }
}

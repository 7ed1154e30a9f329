//! The keys of a node, each in a private text file: the number of the format, then the key. `DIR/sign.key` signs
//! audits; `DIR/tls/node.key` and `DIR/tls/authority.key` prove the node's identity to peers, and
//! `DIR/tls/rotation.key` has what the node knows of their rotations.

use std::io;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol::codec;
use raft::network::trust::{CertificateAuthority, Credentials, NodeKey};

use super::IdentityError;

const FORMAT: &str = "1";
const NODE_KEY: &str = "node.key";
const ROTATIONS: &str = "rotation.key";

/// The key with which this node signs audits; made at its first start.
pub(crate) fn signing_secret(data: &Path) -> Result<[u8; 32], IdentityError> {
    let path = data.join("sign.key");
    if let Some(words) = read(&path)? {
        let secret = words.first().and_then(|hex| protocol::Digest::parse(hex).ok());
        return Ok(secret.ok_or_else(|| no_key(&path))?.0);
    }
    let secret: [u8; 32] = rand::random();
    write(&path, &[protocol::Digest(secret).to_string()])?;
    Ok(secret)
}

/// The key that proves this node's identity to peers; made before it joins or founds a cluster.
pub(crate) fn node_key(data: &Path) -> Result<NodeKey, IdentityError> {
    let path = folder(data)?.join(NODE_KEY);
    let damaged = |why: String| IdentityError::Damaged(path.clone(), why);
    if let Some(words) = read(&path)? {
        let bytes = words.first().and_then(|word| STANDARD.decode(word).ok());
        let key = NodeKey::from_bytes(&bytes.ok_or_else(|| no_key(&path))?);
        return key.map_err(|error| damaged(error.to_string()));
    }
    let key = NodeKey::generate().map_err(|error| damaged(error.to_string()))?;
    write(&path, &[STANDARD.encode(key.to_bytes())])?;
    Ok(key)
}

/// All keys for connections to peers; `None` if this directory belongs to no cluster.
pub(crate) fn credentials(data: &Path) -> Result<Option<Credentials>, IdentityError> {
    let Some(authority) = authority(data)? else { return Ok(None) };
    let mut credentials = Credentials::new(authority, node_key(data)?);
    let path = folder(data)?.join(ROTATIONS);
    if let Some(words) = read(&path)? {
        let bytes = words.first().and_then(|word| STANDARD.decode(word).ok());
        let rotations = bytes.and_then(|bytes| codec::decode(&bytes).ok());
        credentials.rotations = Some(rotations.ok_or_else(|| no_key(&path))?);
    }
    Ok(Some(credentials))
}

/// Saves all keys for connections to peers. The file of rotations comes last: while it has the new keys, the node
/// uses those, so a crash between the other two files does no harm.
pub(crate) fn save_credentials(
    data: &Path,
    credentials: &Credentials,
) -> Result<(), IdentityError> {
    let folder = folder(data)?;
    write(&folder.join(NODE_KEY), &[STANDARD.encode(credentials.key.to_bytes())])?;
    save_authority(data, &credentials.authority)?;
    let path = folder.join(ROTATIONS);
    let Some(rotations) = &credentials.rotations else {
        // A join that was cut off may have left one.
        return match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(IdentityError::Io(path, error))
            }
            Ok(()) | Err(_) => Ok(()),
        };
    };
    let bytes = codec::encode(rotations).map_err(io::Error::other);
    let bytes = bytes.map_err(|error| IdentityError::Io(path.clone(), error))?;
    write(&path, &[STANDARD.encode(bytes)])
}

fn authority(data: &Path) -> Result<Option<CertificateAuthority>, IdentityError> {
    let path = authority_file(data)?;
    let Some(words) = read(&path)? else { return Ok(None) };
    let mut parts = words.iter().map(|word| STANDARD.decode(word).ok());
    let (Some(Some(certificate)), Some(Some(key))) = (parts.next(), parts.next()) else {
        return Err(no_key(&path));
    };
    Ok(Some(CertificateAuthority { certificate, key }))
}

/// Saves the certificate authority of the cluster that this directory now belongs to.
pub(crate) fn save_authority(
    data: &Path,
    authority: &CertificateAuthority,
) -> Result<(), IdentityError> {
    let words = [&authority.certificate, &authority.key].map(|part| STANDARD.encode(part));
    write(&authority_file(data)?, &words)
}

fn authority_file(data: &Path) -> Result<PathBuf, IdentityError> {
    Ok(folder(data)?.join("authority.key"))
}

fn folder(data: &Path) -> Result<PathBuf, IdentityError> {
    use std::os::unix::fs::DirBuilderExt as _;
    let folder = data.join("tls");
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder);
    made.map_err(|error| IdentityError::Io(folder.clone(), error))?;
    Ok(folder)
}

fn no_key(path: &Path) -> IdentityError {
    IdentityError::Damaged(path.to_owned(), "no key in it".to_owned())
}

/// The words after the format's number; `None` where there is no file.
fn read(path: &Path) -> Result<Option<Vec<String>>, IdentityError> {
    match std::fs::read_to_string(path) {
        Ok(text) => {
            let mut words = text.split_whitespace().map(str::to_owned);
            if words.next().as_deref() != Some(FORMAT) {
                return Err(no_key(path));
            }
            Ok(Some(words.collect()))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(IdentityError::Io(path.to_owned(), error)),
    }
}

fn write(path: &Path, words: &[String]) -> Result<(), IdentityError> {
    let text = format!("{FORMAT} {}\n", words.join(" "));
    base::node_keys::replace(path, text.as_bytes())
        .map_err(|error| IdentityError::Io(path.to_owned(), error))
}

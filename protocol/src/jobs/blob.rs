//! References to blobs.

use serde::{Deserialize, Serialize};

use crate::Digest;
use crate::encryption::Encryption;

/// Reference to a blob: the BLAKE3 hash and the length of its stored bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredBlob", into = "StoredBlob")]
pub struct Blob {
    pub digest: Digest,
    pub bytes: u64,
    pub encryption: Encryption,
}

impl Blob {
    /// A blob that is not encrypted.
    #[must_use]
    pub fn plain(digest: Digest, bytes: u64) -> Self {
        Self { digest, bytes, encryption: Encryption::NONE }
    }
}

/// The encoded form of a [`Blob`]. The lower half of `bytes` is the length. Cipher and key are in the upper half, so
/// the references of earlier releases are read as not encrypted.
#[derive(Serialize, Deserialize)]
struct StoredBlob {
    digest: Digest,
    bytes: u64,
}

impl From<Blob> for StoredBlob {
    fn from(Blob { digest, bytes, encryption: Encryption { cipher, key } }: Blob) -> Self {
        Self { digest, bytes: u64::from(cipher) << 48 | u64::from(key) << 32 | bytes }
    }
}

impl From<StoredBlob> for Blob {
    fn from(StoredBlob { digest, bytes }: StoredBlob) -> Self {
        let encryption = Encryption { cipher: (bytes >> 48) as u16, key: (bytes >> 32) as u16 };
        Self { digest, bytes: bytes & u64::from(u32::MAX), encryption }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn a_plain_reference_keeps_its_bytes_and_an_encrypted_one_its_key() {
        let plain = Blob::plain(Digest([7; 32]), 300);
        assert_eq!(encode(&plain), encode(&(plain.digest, 300_u64)));
        let encrypted = Blob { encryption: Encryption { cipher: 1, key: u16::MAX }, ..plain };
        assert_eq!(decode(&encode(&encrypted).unwrap()), Ok(encrypted));
    }
}

//! Keyed digests, in which secrets are stored.

use protocol::Digest;
use ring::hmac::{Context, HMAC_SHA256, Key};

/// The cluster's pepper as an HMAC key.
#[derive(Clone)]
pub struct Pepper {
    keyed: Key,
}

impl std::fmt::Debug for Pepper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pepper(…)")
    }
}

impl Pepper {
    /// Creates the pepper from the cluster's secret.
    #[must_use]
    pub fn new(secret: &[u8; 32]) -> Self {
        Self { keyed: Key::new(HMAC_SHA256, secret) }
    }

    /// HMAC-SHA256 (RFC 2104) over a purpose and parts. The length precedes each part, so parts cannot run into each
    /// other.
    #[must_use]
    pub fn digest(&self, purpose: &str, parts: &[&[u8]]) -> Digest {
        let mut mac = Context::with_key(&self.keyed);
        for part in [purpose.as_bytes()].iter().chain(parts) {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        let mut digest = [0; 32];
        digest.copy_from_slice(mac.sign().as_ref());
        Digest(digest)
    }

    /// Digest under which an API key is stored.
    #[must_use]
    pub fn key(&self, text: &str) -> Digest {
        self.digest("key", &[text.as_bytes()])
    }
}

#[cfg(test)]
mod tests {
    use super::Pepper;

    /// Keys are stored as these digests, so they must never change. The expected values are from Python's `hmac`.
    #[test]
    fn digests_stay_as_they_were() {
        let pepper = Pepper::new(&[7; 32]);
        assert_eq!(
            pepper.digest("cache", &[b"own", &[0; 16]]).to_string(),
            "b4d3790cb88233c6cdfb8944f52ce26f39b1e0a9191d5a488ec4564f4310f2f5"
        );
        assert_eq!(
            pepper.key(&"k".repeat(100)).to_string(),
            "f1efd0664829838ddde1c5c27e6e39c7d981a59337f1123e066a6f6a794cb55e"
        );
    }
}

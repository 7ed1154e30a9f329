//! A key. Each value gets an AES key of its own, derived from a random salt: with random nonces alone, one key could
//! encrypt only 2^32 values, which a busy log writes in a day.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

const SALT_BYTES: usize = 16;
const TAG_BYTES: usize = 16;

/// A key of 256 bits.
#[derive(Clone, PartialEq, Eq)]
pub struct Key([u8; 32]);

/// Names a key without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub [u8; 4]);

/// Keeps the derivations from one key apart.
#[derive(Clone, Copy)]
enum Derived {
    Id = 0,
    Key = 1,
    Cipher = 2,
}

impl Key {
    /// Bytes that encryption adds to a value: the salt before it and the tag after it.
    pub const OVERHEAD: usize = SALT_BYTES + TAG_BYTES;

    #[must_use]
    pub fn random() -> Self {
        Self(rand::random())
    }

    #[must_use]
    pub fn to_bytes(&self) -> [u8; 32] {
        self.0
    }

    #[must_use]
    pub fn id(&self) -> KeyId {
        let [a, b, c, d, ..] = self.hash(Derived::Id, &[]);
        KeyId([a, b, c, d])
    }

    /// The key for one purpose, such as a tenant. It reveals neither this key nor those for other purposes.
    #[must_use]
    pub fn derive(&self, purpose: &[u8]) -> Self {
        Self(self.hash(Derived::Key, purpose))
    }

    #[must_use]
    pub fn encrypt(&self, place: &[u8], plain: &[u8]) -> Vec<u8> {
        let mut encrypted = Vec::with_capacity(plain.len() + Self::OVERHEAD);
        self.encrypt_into(&mut encrypted, place, plain);
        encrypted
    }

    /// Appends the encrypted value.
    pub fn encrypt_into(&self, to: &mut Vec<u8>, place: &[u8], plain: &[u8]) {
        let salt: [u8; SALT_BYTES] = rand::random();
        to.extend_from_slice(&salt);
        let start = to.len();
        to.extend_from_slice(plain);
        let cipher = self.cipher(&salt);
        match cipher.seal_in_place_separate_tag(nonce(), Aad::from(place), &mut to[start..]) {
            Ok(tag) => to.extend_from_slice(tag.as_ref()),
            Err(_) => unreachable!("a value has less than 64 GiB"),
        }
    }

    /// `None` if the value was changed, or is of another key or place.
    #[must_use]
    pub fn decrypt(&self, place: &[u8], encrypted: &[u8]) -> Option<Vec<u8>> {
        let (salt, rest) = encrypted.split_first_chunk::<SALT_BYTES>()?;
        let mut plain = rest.to_vec();
        let opened = self.cipher(salt).open_in_place(nonce(), Aad::from(place), &mut plain);
        let length = opened.ok()?.len();
        plain.truncate(length);
        Some(plain)
    }

    fn cipher(&self, salt: &[u8; SALT_BYTES]) -> LessSafeKey {
        match UnboundKey::new(&AES_256_GCM, &self.hash(Derived::Cipher, salt)) {
            Ok(key) => LessSafeKey::new(key),
            Err(_) => unreachable!("a hash has the length of a key"),
        }
    }

    fn hash(&self, derived: Derived, input: &[u8]) -> [u8; 32] {
        blake3::Hasher::new_keyed(&self.0).update(&[derived as u8]).update(input).finalize().into()
    }
}

/// The key of a value is used once, so its nonce may be constant.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

impl From<[u8; 32]> for Key {
    fn from(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_decrypts_only_unchanged_with_its_key_and_at_its_place() {
        let key = Key::random();
        let encrypted = key.encrypt(b"here", b"marzipan");
        assert_eq!(key.decrypt(b"here", &encrypted).unwrap(), b"marzipan");
        assert_ne!(encrypted, key.encrypt(b"here", b"marzipan"));
        assert_eq!(key.decrypt(b"there", &encrypted), None);
        assert_eq!(key.derive(b"other").decrypt(b"here", &encrypted), None);
        for at in 0..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert_eq!(key.decrypt(b"here", &changed), None);
            assert_eq!(key.decrypt(b"here", &encrypted[..at]), None);
        }
    }

    /// The value is from the Python packages `blake3` and `cryptography`.
    #[test]
    fn stored_values_stay_readable() {
        let hex =
            "000102030405060708090a0b0c0d0e0f73d0032ec125798d1e1560c8cdcd58f81426b13f6027b711";
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let stored: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let key = Key::from([7; 32]);
        assert_eq!(key.derive(b"tenant").decrypt(b"here", &stored).unwrap(), b"marzipan");
        assert_eq!(key.id(), KeyId([59, 220, 182, 218]));
    }
}

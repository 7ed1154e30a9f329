//! Several keys, of which the newest encrypts. A value begins with a mark and the id of its key, so it can be told
//! from one that an earlier release has stored in the clear, and stays readable after a rotation.

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use crate::{Key, KeyId};

/// No frame of the codec and no text in UTF-8 begins like this.
const MARK: [u8; 4] = [0xF5, b's', b'k', 1];

/// Keys that clones share. Without any, nothing is encrypted.
#[derive(Clone, Debug, Default)]
pub struct Keyring(Arc<RwLock<Vec<(KeyId, Key)>>>);

/// A value was changed, is at the wrong place, or has an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undecryptable;

impl Keyring {
    /// Bytes of the mark and the key id.
    pub const HEAD_BYTES: usize = MARK.len() + size_of::<KeyId>();
    /// Bytes that encryption adds to a value.
    pub const OVERHEAD: usize = Self::HEAD_BYTES + Key::OVERHEAD;

    /// One new key, for files that do not outlive the process.
    #[must_use]
    pub fn random() -> Self {
        Self::from_iter([Key::random()])
    }

    /// A random key whose id this keyring does not have.
    #[must_use]
    pub fn unused_key(&self) -> Key {
        loop {
            let key = Key::random();
            if self.get(key.id()).is_none() {
                return key;
            }
        }
    }

    /// Makes a key the newest. It must be durable before, because values depend on it from now on.
    pub fn push(&self, key: Key) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).push((key.id(), key));
    }

    /// All keys, the oldest first.
    #[must_use]
    pub fn all(&self) -> Vec<Key> {
        self.keys().iter().map(|(_, key)| key.clone()).collect()
    }

    #[must_use]
    pub fn newest(&self) -> Option<KeyId> {
        self.keys().last().map(|&(id, _)| id)
    }

    #[must_use]
    pub fn get(&self, id: KeyId) -> Option<Key> {
        self.keys().iter().rfind(|(known, _)| *known == id).map(|(_, key)| key.clone())
    }

    /// Encrypts with the key that the newest one derives for a purpose. `None` without a key.
    #[must_use]
    pub fn encrypt(&self, purpose: &[u8], place: &[u8], plain: &[u8]) -> Option<Vec<u8>> {
        let (id, key) = self.keys().last().cloned()?;
        let mut encrypted = Vec::with_capacity(plain.len() + Self::OVERHEAD);
        encrypted.extend_from_slice(&MARK);
        encrypted.extend_from_slice(&id.0);
        key.derive(purpose).encrypt_into(&mut encrypted, place, plain);
        Some(encrypted)
    }

    pub fn decrypt(
        &self,
        purpose: &[u8],
        place: &[u8],
        encrypted: &[u8],
    ) -> Result<Vec<u8>, Undecryptable> {
        let key = Self::key_of(encrypted).and_then(|id| self.get(id)).ok_or(Undecryptable)?;
        key.derive(purpose).decrypt(place, &encrypted[Self::HEAD_BYTES..]).ok_or(Undecryptable)
    }

    /// The key that a value names; `None` if it is not encrypted.
    #[must_use]
    pub fn key_of(value: &[u8]) -> Option<KeyId> {
        value.strip_prefix(&MARK)?.first_chunk().copied().map(KeyId)
    }

    fn keys(&self) -> RwLockReadGuard<'_, Vec<(KeyId, Key)>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FromIterator<Key> for Keyring {
    fn from_iter<I: IntoIterator<Item = Key>>(keys: I) -> Self {
        Self(Arc::new(RwLock::new(keys.into_iter().map(|key| (key.id(), key)).collect())))
    }
}

impl std::fmt::Display for Undecryptable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an encrypted part was changed, or its key is unknown")
    }
}

impl std::error::Error for Undecryptable {}

impl From<Undecryptable> for std::io::Error {
    fn from(error: Undecryptable) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_key_encrypts_and_older_ones_still_decrypt() {
        let keys = Keyring::default();
        assert_eq!(keys.encrypt(b"log", b"1", b"a"), None);
        keys.push(Key::random());
        let old = keys.encrypt(b"log", b"1", b"a").unwrap();
        keys.push(keys.unused_key());
        let new = keys.encrypt(b"log", b"1", b"a").unwrap();
        assert_eq!(Keyring::key_of(&new), keys.newest());
        assert_ne!(Keyring::key_of(&old), keys.newest());
        assert_eq!(keys.decrypt(b"log", b"1", &old).unwrap(), b"a");
        assert_eq!(keys.decrypt(b"cache", b"1", &new), Err(Undecryptable));
        assert_eq!(Keyring::random().decrypt(b"log", b"1", &new), Err(Undecryptable));
    }
}

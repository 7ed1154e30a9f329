//! Texts in keys of rows. They are encoded with a zero byte at the end instead of a length in front, so that the
//! bytes on disk sort as the texts do.

use std::fmt;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::ser::SerializeTuple as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Longest key. An index entry has four of them, and the key of a row is limited to 1 KiB.
pub const KEY_BYTES_MAX: usize = 200;

/// The text cannot be a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must have 1 to {KEY_BYTES_MAX} bytes, no control characters and no space at either end")]
pub struct BadKey;

/// A key of a record, a value in an index, or the name of a collection or index. The default sorts first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RecordKey(String);

impl RecordKey {
    /// Checks a text of a user.
    pub fn parse(text: &str) -> Result<Self, BadKey> {
        let is_valid = (1..=KEY_BYTES_MAX).contains(&text.len())
            && text.trim() == text
            && !text.contains(char::is_control);
        is_valid.then(|| Self(text.to_owned())).ok_or(BadKey)
    }

    /// A name in the source code.
    #[must_use]
    pub fn constant(text: &'static str) -> Self {
        Self::parse(text).unwrap_or_else(|error| unreachable!("{text:?} {error}"))
    }

    /// The key of an id or a number that skep has made.
    #[must_use]
    pub fn of_id(id: impl fmt::Display) -> Self {
        Self::parse(&id.to_string()).unwrap_or_else(|error| unreachable!("{id} {error}"))
    }

    /// A bound that sorts after every key.
    #[must_use]
    pub fn end() -> Self {
        Self(char::MAX.to_string().repeat(KEY_BYTES_MAX / char::MAX.len_utf8()))
    }

    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Serialize for RecordKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.serialize_str(&self.0);
        }
        let mut bytes = serializer.serialize_tuple(self.0.len() + 1)?;
        for byte in self.0.bytes().chain([0]) {
            bytes.serialize_element(&byte)?;
        }
        bytes.end()
    }
}

impl<'de> Deserialize<'de> for RecordKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Self::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom);
        }
        deserializer.deserialize_tuple(KEY_BYTES_MAX + 1, KeyVisitor)
    }
}

struct KeyVisitor;

impl<'de> Visitor<'de> for KeyVisitor {
    type Value = RecordKey;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text and a zero byte")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<RecordKey, A::Error> {
        let mut text = Vec::new();
        loop {
            match bytes.next_element::<u8>()?.ok_or_else(|| A::Error::custom(BadKey))? {
                0 => return String::from_utf8(text).map(RecordKey).map_err(A::Error::custom),
                byte => text.push(byte),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::{decode_key, encode_key};

    fn pair() -> impl Strategy<Value = (RecordKey, RecordKey)> {
        let key = || "[abä😀]{1,3}".prop_map(|text| RecordKey::parse(&text).unwrap());
        (key(), prop_oneof![key(), Just(RecordKey::end())])
    }

    proptest! {
        #[test]
        fn encoded_keys_sort_as_their_texts_and_are_read_back(a in pair(), b in pair()) {
            let bytes = encode_key(&a).unwrap();
            prop_assert_eq!(bytes.cmp(&encode_key(&b).unwrap()), a.cmp(&b));
            prop_assert_eq!(decode_key(&bytes), Ok(a));
        }
    }

    #[test]
    fn texts_that_would_break_the_encoding_are_refused() {
        for text in ["", " a", "a\0b", "a\nb", &"a".repeat(KEY_BYTES_MAX + 1)] {
            assert_eq!(RecordKey::parse(text), Err(BadKey), "{text:?}");
        }
    }
}

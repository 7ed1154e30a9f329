//! Parses bytes to a JSON tree, strictly: duplicate keys, deep nesting and too many values are refused.
//!
//! The tree borrows from the body: a scan of 64 MiB needs no second copy of its documents, except for strings with
//! escapes.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::fmt;

use protocol::hash::Blake3;
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

/// Most values in one body: enough for ten thousand documents with metadata, too few for an attack with small
/// numbers.
pub const VALUES_MAX: usize = 510_000;
/// Objects with more keys look for duplicates by hash instead of by comparing.
const SMALL_OBJECT_KEYS: usize = 16;
/// Memory of a value, and further memory of an object, in this tree and in one of `serde_json` together.
const VALUE_BYTES: usize = 160;
const OBJECT_BYTES: usize = 800;

/// A JSON value. Objects keep their keys in the order sent, each once.
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'v> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number without fraction or exponent that fits 64 bits.
    Integer(i128),
    /// One that does not fit, rounded.
    LongInteger(f64),
    /// Any other number.
    Float(f64),
    /// Text, unescaped.
    Text(Cow<'v, str>),
    /// `[…]`
    List(Vec<Value<'v>>),
    /// `{…}`
    Object(Vec<(Cow<'v, str>, Value<'v>)>),
}

/// Why the bytes have no tree.
#[derive(Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// Not JSON, or JSON that is not accepted.
    Syntax {
        /// What is wrong.
        detail: String,
        /// Where reading stopped.
        offset: usize,
    },
    /// More than [`VALUES_MAX`].
    TooManyValues,
    /// A number outside of every type, such as 1e400.
    Number {
        /// Where it is.
        pointer: String,
    },
}

impl Value<'_> {
    /// The type of the value, for "must be … but is …".
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Integer(_) | Self::LongInteger(_) | Self::Float(_) => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "an array",
            Self::Object(_) => "an object",
        }
    }

    /// Whether an integer in it was rounded.
    pub fn has_long_integer(&self) -> bool {
        match self {
            Self::LongInteger(_) => true,
            Self::List(items) => items.iter().any(Self::has_long_integer),
            Self::Object(fields) => fields.iter().any(|(_, value)| value.has_long_integer()),
            Self::Null | Self::Bool(_) | Self::Integer(_) | Self::Float(_) | Self::Text(_) => false,
        }
    }

    /// The same value for `serde_json`, if it is only passed on.
    pub fn into_json(self) -> serde_json::Value {
        match self {
            Self::Null => serde_json::Value::Null,
            Self::Bool(flag) => flag.into(),
            Self::Integer(number) => match u64::try_from(number) {
                Ok(number) => number.into(),
                Err(_) => (number as i64).into(),
            },
            Self::LongInteger(number) | Self::Float(number) => number.into(),
            Self::Text(text) => text.into_owned().into(),
            Self::List(items) => items.into_iter().map(Value::into_json).collect(),
            Self::Object(fields) => {
                let fields = fields.into_iter();
                fields.map(|(key, value)| (key.into_owned(), value.into_json())).collect()
            }
        }
    }

    /// Hashes the content: spaces, escapes and the order of keys do not count. Each value has a tag and a length,
    /// so that different trees never hash the same bytes.
    pub fn hash_into(&self, hasher: &mut Blake3) {
        match self {
            Self::Null => hasher.update(b"n"),
            Self::Bool(flag) => hasher.update([b'b', u8::from(*flag)]),
            Self::Integer(number) => {
                hasher.update(b"i");
                hasher.update(number.to_be_bytes());
            }
            Self::LongInteger(number) | Self::Float(number) => {
                hasher.update(b"f");
                hasher.update(number.to_bits().to_be_bytes());
            }
            Self::Text(text) => hash_text(hasher, text),
            Self::List(items) => {
                hasher.update(b"l");
                hasher.update((items.len() as u64).to_be_bytes());
                items.iter().for_each(|item| item.hash_into(hasher));
            }
            Self::Object(fields) => {
                hasher.update(b"o");
                hasher.update((fields.len() as u64).to_be_bytes());
                let mut sorted: Vec<_> = fields.iter().collect();
                sorted.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
                for (key, value) in sorted {
                    hash_text(hasher, key);
                    value.hash_into(hasher);
                }
            }
        }
    }
}

fn hash_text(hasher: &mut Blake3, text: &str) {
    hasher.update(b"t");
    hasher.update((text.len() as u64).to_be_bytes());
    hasher.update(text.as_bytes());
}

/// About the most memory that the tree of a body takes beside its texts. Signs within texts count, too.
pub fn memory_bound(bytes: &[u8]) -> usize {
    let objects = memchr::memchr_iter(b'{', bytes).count();
    let others =
        memchr::memchr_iter(b',', bytes).count() + memchr::memchr_iter(b'[', bytes).count();
    (objects + others).min(VALUES_MAX) * VALUE_BYTES + objects.min(VALUES_MAX) * OBJECT_BYTES
}

/// Parses exactly one value. `serde_json` checks UTF-8, surrogates, numbers and the maximum depth of 127.
pub fn parse(bytes: &[u8]) -> Result<Value<'_>, Unreadable> {
    let progress = Progress { unread: Cell::new(bytes), ..Progress::default() };
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let parsed = Seed(&progress).deserialize(&mut deserializer);
    let parsed = parsed.and_then(|value| deserializer.end().map(|()| value));
    parsed.map_err(|cause| {
        if progress.values.get() > VALUES_MAX {
            return Unreadable::TooManyValues;
        }
        let message = cause.to_string();
        let detail = message.rsplit_once(" at line ").map_or(message.as_str(), |(what, _)| what);
        if detail == "number out of range" {
            return Unreadable::Number { pointer: progress.pointer() };
        }
        let offset = offset(bytes, cause.line(), cause.column());
        Unreadable::Syntax { detail: detail.to_owned(), offset }
    })
}

fn offset(bytes: &[u8], line: usize, column: usize) -> usize {
    let mut starts =
        bytes.iter().enumerate().filter(|(_, byte)| **byte == b'\n').map(|(at, _)| at + 1);
    let start = match line.checked_sub(2) {
        Some(newlines) => starts.nth(newlines).unwrap_or(0),
        None => 0,
    };
    (start + column).saturating_sub(1).min(bytes.len())
}

/// Position of the parser. The path locates a number that is out of range; it is collected innermost first, while
/// the error returns.
#[derive(Default)]
struct Progress<'b> {
    values: Cell<usize>,
    /// The body from the last number whose digits were looked at, and the numbers that were parsed since.
    unread: Cell<&'b [u8]>,
    numbers: Cell<usize>,
    path: RefCell<Vec<Step>>,
}

/// One segment of the path to a JSON value.
enum Step {
    Key(String),
    Index(usize),
}

impl Progress<'_> {
    fn count_number(&self) {
        self.numbers.set(self.numbers.get() + 1);
    }

    /// Whether the last number has neither fraction nor exponent. `serde_json` gives a long one as a float.
    fn is_written_as_integer(&self) -> bool {
        let mut rest = self.unread.get();
        let mut number: &[u8] = &[];
        for _ in 0..self.numbers.take() {
            let mut is_text = false;
            while let [first, after @ ..] = rest
                && (is_text || !first.is_ascii_digit())
            {
                is_text ^= *first == b'"';
                rest = if *first == b'\\' { after.get(1..).unwrap_or_default() } else { after };
            }
            let length = rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
            (number, rest) = rest.split_at(length);
        }
        self.unread.set(rest);
        number.iter().all(u8::is_ascii_digit)
    }

    fn pointer(&self) -> String {
        let mut pointer = String::new();
        for step in self.path.borrow().iter().rev() {
            pointer.push('/');
            match step {
                Step::Key(key) => pointer.push_str(&super::shape::escape(key)),
                Step::Index(index) => pointer.push_str(&index.to_string()),
            }
        }
        pointer
    }
}

/// The serde visitor that builds a [`Value`].
struct Seed<'p, 'b>(&'p Progress<'b>);

impl<'de> DeserializeSeed<'de> for Seed<'_, '_> {
    type Value = Value<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value<'de>, D::Error> {
        let values = &self.0.values;
        values.set(values.get() + 1);
        if values.get() > VALUES_MAX {
            return Err(D::Error::custom("too many values"));
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_, '_> {
    type Value = Value<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value<'de>, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value<'de>, E> {
        Ok(Value::Bool(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value<'de>, E> {
        self.0.count_number();
        Ok(Value::Integer(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value<'de>, E> {
        self.0.count_number();
        Ok(Value::Integer(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value<'de>, E> {
        self.0.count_number();
        let is_long = number.abs() >= i64::MAX as f64 && self.0.is_written_as_integer();
        Ok(if is_long { Value::LongInteger(number) } else { Value::Float(number) })
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Value<'de>, E> {
        Ok(Value::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value<'de>, E> {
        Ok(Value::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value<'de>, A::Error> {
        let mut list = Vec::new();
        loop {
            match items.next_element_seed(Seed(self.0)) {
                Ok(Some(item)) => list.push(item),
                Ok(None) => return Ok(Value::List(list)),
                Err(error) => {
                    self.0.path.borrow_mut().push(Step::Index(list.len()));
                    return Err(error);
                }
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value<'de>, A::Error> {
        let mut fields: Vec<(Cow<'de, str>, Value<'de>)> = Vec::new();
        let mut seen: HashSet<Cow<'de, str>> = HashSet::new();
        while let Some(key) = entries.next_key_seed(Key)? {
            let duplicate = if fields.len() < SMALL_OBJECT_KEYS {
                fields.iter().any(|(known, _)| *known == key)
            } else {
                if seen.is_empty() {
                    seen.extend(fields.iter().map(|(known, _)| known.clone()));
                }
                !seen.insert(key.clone())
            };
            if duplicate {
                return Err(A::Error::custom("duplicate key"));
            }
            let value = entries.next_value_seed(Seed(self.0)).inspect_err(|_| {
                self.0.path.borrow_mut().push(Step::Key(key.chars().take(40).collect()));
            })?;
            fields.push((key, value));
        }
        Ok(Value::Object(fields))
    }
}

/// The serde visitor for the key of an object member.
struct Key;

impl<'de> DeserializeSeed<'de> for Key {
    type Value = Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for Key {
    type Value = Cow<'de, str>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a key")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Self::Value, E> {
        Ok(Cow::Borrowed(text))
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Cow::Owned(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset_of(bytes: &[u8]) -> String {
        match parse(bytes) {
            Ok(value) => format!("{value:?}"),
            Err(Unreadable::Syntax { detail, offset }) => format!("{detail} @{offset}"),
            Err(other) => format!("{other:?}"),
        }
    }

    #[test]
    fn invalid_json_is_refused_with_its_offset() {
        assert_eq!(offset_of(b"{\"a\":1}x"), "trailing characters @7");
        assert_eq!(offset_of(b"\xef\xbb\xbf{}"), "expected value @0");
        assert_eq!(offset_of(b"{\"a\":NaN}"), "expected value @5");
        assert_eq!(offset_of(b"{\n\n\"a\":\n nope}"), "expected ident @10");
        assert!(offset_of(b"{\"a\":\"\\ud800\"}").contains('@'));
        assert!(offset_of(b"{\"a\":\"\xff\"}").starts_with("invalid unicode code point @"));
        assert!(offset_of(b"{\"a\":01}").contains("@"));
        assert!(offset_of(b"{\"a\":1,\"\\u0061\":2}").starts_with("duplicate key @"));
        assert!(
            offset_of("{}".as_bytes().iter().flat_map(|b| [*b, 0]).collect::<Vec<_>>().as_slice())
                .contains('@')
        );
    }

    #[test]
    fn duplicate_keys_are_found_in_large_objects_too() {
        let mut fields: Vec<String> = (0..100).map(|n| format!("\"k{n}\":{n}")).collect();
        assert!(parse(format!("{{{}}}", fields.join(",")).as_bytes()).is_ok());
        fields.push("\"k3\":0".to_owned());
        let text = format!("{{{}}}", fields.join(","));
        assert!(offset_of(text.as_bytes()).starts_with("duplicate key"));
    }

    #[test]
    fn depth_127_is_read_and_128_is_not() {
        let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(parse(nested(127).as_bytes()).is_ok());
        assert!(offset_of(nested(128).as_bytes()).starts_with("recursion limit exceeded"));
        assert!(parse("[".repeat(100_000).as_bytes()).is_err());
    }

    #[test]
    fn too_many_values_stop_the_parser() {
        let bomb = format!("[{}0]", "0,".repeat(VALUES_MAX));
        assert_eq!(parse(bomb.as_bytes()), Err(Unreadable::TooManyValues));
    }

    #[test]
    fn a_number_beyond_every_type_is_named_by_its_pointer() {
        let pointer = "/a/2/b~1c".to_owned();
        assert_eq!(parse(b"{\"a\":[1,2,{\"b/c\":1e400}]}"), Err(Unreadable::Number { pointer }));
    }

    #[test]
    fn a_long_integer_differs_from_a_large_float() {
        let is_long = |number: &str| {
            let text = format!(r#"{{"7\"8":[-1,2.5e3,true,1e30,"9\\"],"n":{number}}}"#);
            parse(text.as_bytes()).unwrap().has_long_integer()
        };
        assert!(["18446744073709551616", "-9223372036854775809"].into_iter().all(is_long));
        assert!(
            !["18446744073709551615", "1e30", "99999999999999999999.5"].into_iter().any(is_long)
        );
    }

    #[test]
    fn the_digest_sees_meaning_only() {
        let digest = |text: &str| {
            let mut hasher = Blake3::default();
            parse(text.as_bytes()).unwrap().hash_into(&mut hasher);
            hasher.finish()
        };
        assert_eq!(digest(r#"{"a":1,"b":["x"]}"#), digest(r#" {"b": ["\u0078"], "a": 1} "#));
        assert_ne!(digest(r#"{"a":1}"#), digest(r#"{"a":"1"}"#));
        assert_ne!(digest(r#"["a",["b"]]"#), digest(r#"["a","b"]"#));
    }
}

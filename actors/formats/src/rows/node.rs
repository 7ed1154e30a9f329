//! The values of a row as a tree. Unlike [`Value`], it keeps the order of keys and their duplicates.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use crate::error::ReadError;

/// Longest line or row. It has room for 5,000,000 characters that are each written as `\u0000`.
const ROW_MIB_MAX: u64 = 32;
pub(super) const ROW_BYTES_MAX: usize = (ROW_MIB_MAX << 20) as usize;

pub(super) fn row_too_large() -> ReadError {
    ReadError::too_large(ROW_MIB_MAX, "MiB in one row")
}

/// A row, or a value in it.
#[derive(Debug)]
pub(super) enum Node {
    Text(String),
    /// Null, a truth value, a number, or a date as a string.
    Plain(Value),
    /// Bytes that are not text.
    Binary,
    List(Vec<Node>),
    Fields(Vec<Field>),
}

/// A key or a column, with its value.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) value: Node,
}

impl Node {
    /// Parses JSON. Takes `NaN` and `Infinity`, which Python writes, as null.
    pub(super) fn parse(json: &str) -> serde_json::Result<Self> {
        serde_json::from_str(json).or_else(|error| {
            let mut finite = String::new();
            let mut is_string = false;
            for piece in json.split_inclusive('"') {
                if is_string {
                    finite.push_str(piece);
                } else {
                    let unsigned = piece.replace("-Infinity", "Infinity");
                    finite.push_str(&unsigned.replace("NaN", "null").replace("Infinity", "null"));
                }
                let backslashes = piece.bytes().rev().skip(1).take_while(|&byte| byte == b'\\');
                is_string ^= backslashes.count() % 2 == 0;
            }
            serde_json::from_str(&finite).map_err(|_| error)
        })
    }

    /// Parses a text if it is JSON with escapes, behind which words may hide.
    pub(super) fn with_escapes(text: &str) -> Option<Self> {
        let may_be = text.trim_start().starts_with(['{', '[', '"']) && text.contains('\\');
        may_be.then(|| Self::parse(text).ok())?
    }

    /// Whether it has any value but null and blank strings.
    pub(super) fn has_value(&self) -> bool {
        match self {
            Self::Text(text) => !text.trim().is_empty(),
            Self::Plain(value) => !value.is_null(),
            Self::Binary => true,
            Self::List(nodes) => nodes.iter().any(Self::has_value),
            Self::Fields(fields) => fields.iter().any(|field| field.value.has_value()),
        }
    }

    pub(super) fn fields(&self) -> &[Field] {
        if let Self::Fields(fields) = self { fields } else { &[] }
    }

    /// Visits its strings at any depth.
    pub(super) fn each_text(&self, each: &mut impl FnMut(&str)) {
        match self {
            Self::Text(text) => each(text),
            Self::Plain(_) | Self::Binary => {}
            Self::List(nodes) => nodes.iter().for_each(|node| node.each_text(each)),
            Self::Fields(fields) => fields.iter().for_each(|field| field.value.each_text(each)),
        }
    }

    /// About the bytes that it has as JSON.
    pub(super) fn bytes(&self) -> usize {
        1 + match self {
            Self::Text(text) => text.len(),
            Self::Plain(_) | Self::Binary => 1,
            Self::List(nodes) => nodes.iter().map(Self::bytes).sum(),
            Self::Fields(fields) => {
                fields.iter().map(|field| field.name.len() + field.value.bytes()).sum()
            }
        }
    }

    pub(super) fn to_value(&self) -> Value {
        match self {
            Self::Text(text) => text.as_str().into(),
            Self::Plain(value) => value.clone(),
            Self::Binary => Value::Null,
            Self::List(nodes) => nodes.iter().map(Self::to_value).collect(),
            Self::Fields(fields) => {
                fields.iter().map(|field| (field.name.clone(), field.value.to_value())).collect()
            }
        }
    }
}

/// A string without quotes, or any other value as JSON. `None` for null.
pub(super) fn written(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Plain(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Plain(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Plain(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Plain(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        Ok(Node::Plain(value.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Node, E> {
        Ok(Node::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let mut nodes = Vec::new();
        while let Some(node) = list.next_element()? {
            nodes.push(node);
        }
        Ok(Node::List(nodes))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut fields = Vec::new();
        while let Some((name, value)) = map.next_entry()? {
            fields.push(Field { name, value });
        }
        Ok(Node::Fields(fields))
    }
}

//! The arguments of tool calls as texts. Their values are masked one by one, so that they stay JSON.

use serde_json::Value;
use web::json::{Item, Object};

use crate::messages::MESSAGES_MAX;

/// Arguments up to this size are masked value by value. Larger ones are masked as one text, which may break their JSON.
const ARGUMENT_BYTES_MAX: usize = 64 << 10;

/// The function of a tool call.
#[derive(Debug)]
pub(super) struct ToolCall {
    name: String,
    arguments: String,
}

impl ToolCall {
    /// Reads a list of calls.
    pub(super) fn list(item: Item<'_, '_>) -> Option<Vec<Self>> {
        let call = |call: &mut Object<'_, '_>| {
            let function = call.optional("function", |function| function.object(Self::read));
            Some(function.unwrap_or(Self { name: String::new(), arguments: String::new() }))
        };
        item.excess_is_413().list(0..=MESSAGES_MAX, |one| one.object(call))
    }

    fn read(function: &mut Object<'_, '_>) -> Option<Self> {
        let name = function.optional("name", |name| name.text(0..=1_000));
        let arguments = function.optional("arguments", |arguments| {
            arguments.excess_is_413().text(0..=api::anonymize::CHARACTERS_MAX)
        });
        Some(Self { name: name.unwrap_or_default(), arguments: arguments.unwrap_or_default() })
    }

    /// The arguments as they were sent, with the names of their fields.
    pub(super) fn arguments(&self) -> &str {
        &self.arguments
    }

    /// The strings and numbers in the arguments.
    pub(super) fn values(&self) -> Vec<String> {
        let mut values = Vec::new();
        visit(&mut self.parsed().unwrap_or_else(|| self.arguments.as_str().into()), &mut |leaf| {
            values.push(text_of(leaf));
        });
        values
    }

    /// The call as `LiteLLM` takes it back. `masked` gives the replacement of each of [`Self::values`].
    pub(super) fn with_values(&self, masked: &mut impl Iterator<Item = String>) -> Value {
        let arguments = match self.parsed() {
            None => masked.next().unwrap_or_default(),
            Some(mut arguments) => {
                let mut has_changed = false;
                visit(&mut arguments, &mut |leaf| {
                    if let Some(text) = masked.next().filter(|text| *text != text_of(leaf)) {
                        *leaf = text.into();
                        has_changed = true;
                    }
                });
                if has_changed { arguments.to_string() } else { self.arguments.clone() }
            }
        };
        serde_json::json!({"function": {"name": self.name, "arguments": arguments}})
    }

    fn parsed(&self) -> Option<Value> {
        let is_short = self.arguments.len() <= ARGUMENT_BYTES_MAX;
        is_short.then(|| serde_json::from_str(&self.arguments).ok()).flatten()
    }
}

fn text_of(leaf: &Value) -> String {
    leaf.as_str().map_or_else(|| leaf.to_string(), str::to_owned)
}

/// The parser of JSON limits the depth.
fn visit(value: &mut Value, leaf: &mut impl FnMut(&mut Value)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, leaf)),
        Value::Object(fields) => fields.values_mut().for_each(|field| visit(field, leaf)),
        Value::String(_) | Value::Number(_) => leaf(value),
        Value::Null | Value::Bool(_) => {}
    }
}

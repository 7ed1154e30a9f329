//! Removes the empty strings that models send for arguments which they mean to leave out.

use rmcp::model::JsonObject;
use serde_json::Value;

/// Fields in which an empty string has a meaning, such as a deletion.
const MAY_BE_EMPTY: [&str; 4] = ["content", "old", "replacement", "text"];
/// Fields with the caller's own data, which stays as it is.
const OPAQUE: [&str; 2] = ["filter", "metadata"];

pub(super) fn remove(fields: &mut JsonObject) {
    fields.retain(|name, value| *value != "" || MAY_BE_EMPTY.contains(&name.as_str()));
    // A file stands in for the text.
    if fields.get("file_id").is_some_and(Value::is_string) {
        fields.retain(|_, value| *value != "");
    }
    for (_, value) in fields.iter_mut().filter(|(name, _)| !OPAQUE.contains(&name.as_str())) {
        match value {
            Value::Object(inner) => remove(inner),
            Value::Array(all) => all.iter_mut().filter_map(Value::as_object_mut).for_each(remove),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}

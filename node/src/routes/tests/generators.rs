//! Tests that the API document avoids the forms on which generators of clients fail.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{document, operations};

#[test]
fn names_stay_distinct_as_identifiers() {
    let document = document();
    assert_eq!(clashes_below(&document), Vec::<&str>::new());
    let operations = operations(&document).into_values();
    let ids = operations.filter_map(|operation| operation["operationId"].as_str());
    assert_eq!(clashes(ids), Vec::<&str>::new());
}

#[test]
fn names_that_differ_only_in_case_or_punctuation_clash() {
    let currency = json!({"oneOf": [{"enum": ["EUR", "USD", "usd"]}]});
    let schema = json!({"properties": {"docId": currency, "doc_id": {}}});
    assert_eq!(clashes_below(&schema), ["doc_id", "usd"]);
}

#[test]
fn every_parameter_is_declared_once() {
    let document = document();
    for (route, operation) in operations(&document) {
        for place in ["path", "query", "header"] {
            assert_eq!(clashes(parameters(operation, place)), Vec::<&str>::new(), "{route}");
        }
        let in_route: BTreeSet<&str> = route.split(['{', '}']).skip(1).step_by(2).collect();
        assert_eq!(BTreeSet::from_iter(parameters(operation, "path")), in_route, "{route}");
    }
}

#[test]
fn no_schema_is_only_a_reference_to_another() {
    let document = document();
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        assert!(schema["$ref"].is_null(), "{name}");
    }
}

fn parameters<'a>(operation: &'a Value, place: &str) -> Vec<&'a str> {
    let all = operation["parameters"].as_array().into_iter().flatten();
    all.filter(|it| it["in"] == place).filter_map(|it| it["name"].as_str()).collect()
}

/// The clashes among schemas, among the fields of each object, and among the values of each enum.
fn clashes_below(part: &Value) -> Vec<&str> {
    if let Some(items) = part.as_array() {
        return items.iter().flat_map(clashes_below).collect();
    }
    let Some(fields) = part.as_object() else { return Vec::new() };
    let values = part["enum"].as_array().into_iter().flatten();
    let mut found = clashes(values.filter_map(Value::as_str));
    for keyword in ["schemas", "properties"] {
        let named = part[keyword].as_object().into_iter().flatten();
        found.extend(clashes(named.map(|(name, _)| name.as_str())));
    }
    found.extend(fields.values().flat_map(clashes_below));
    found
}

/// The names that equal an earlier one once a generator has changed their case and punctuation.
fn clashes<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    let identifier = |name: &str| name.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "");
    names.into_iter().filter(|name| !seen.insert(identifier(name))).collect()
}

//! Tests that the API document is valid and complete, keeps its operation ids, and matches the SDKs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::process::Command;

use serde_json::Value;
use web::docs;

mod bodies;
mod generators;
mod guards;
mod media;

// The program of the package openapi-spec-validator from PyPI, if it is not in PATH.
const VALIDATOR: &str = "SKEP_OPENAPI_VALIDATOR";

/// The API document of all routes.
fn document() -> Value {
    let (_, described) =
        docs::publish(crate::features::all().operations(), compat::INTERFACES).unwrap();
    serde_json::to_value(described).unwrap()
}

/// Every operation, by method and path.
fn operations(document: &Value) -> BTreeMap<String, &Value> {
    let mut found = BTreeMap::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            found.insert(format!("{} {path}", method.to_uppercase()), operation);
        }
    }
    found
}

/// The ids are the names of functions in generated clients: lines may be added, but never changed.
#[test]
fn every_operation_keeps_its_id_and_shares_it_with_none() {
    let document = document();
    let id = |operation: &Value| operation["operationId"].as_str().unwrap_or("none").to_owned();
    let operations = operations(&document);
    let ids: BTreeSet<String> = operations.values().map(|operation| id(operation)).collect();
    assert_eq!(ids.len(), operations.len(), "an id is that of two operations");
    let found = operations.iter().map(|(route, operation)| format!("{} {route}", id(operation)));
    let found: BTreeSet<String> = found.collect();
    let known: BTreeSet<String> = include_str!("ids.txt").lines().map(str::to_owned).collect();
    let lost: Vec<_> = known.difference(&found).collect();
    assert!(lost.is_empty(), "changed or gone: {lost:#?}");
    if std::env::var_os("UPDATE_SDKS").is_some() {
        let lines: String = found.iter().flat_map(|line| [line, "\n"]).collect();
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/routes/ids.txt");
        return std::fs::write(path, lines).unwrap();
    }
    let new: Vec<_> = found.difference(&known).collect();
    assert!(new.is_empty(), "`just sdks` adds them to ids.txt: {new:#?}");
}

#[test]
fn the_reference_begins_with_documents_and_has_a_section_for_each_tag() {
    let document = document();
    let sections = document["tags"].as_array().unwrap();
    assert_eq!(sections[0]["name"], "documents");
    let listed: BTreeSet<_> = sections.iter().map(|section| section["name"].as_str()).collect();
    let operations = operations(&document).into_values();
    let used: BTreeSet<_> = operations.map(|operation| operation["tags"][0].as_str()).collect();
    let odd: Vec<_> = listed.symmetric_difference(&used).collect();
    assert!(odd.is_empty(), "missing or unused in openapi/sections.rs: {odd:?}");
}

#[test]
fn every_operation_says_which_credentials_it_takes() {
    let document = document();
    let schemes = document["components"]["securitySchemes"].as_object().unwrap();
    for (route, operation) in operations(&document) {
        let security = operation["security"].as_array();
        let security = security.unwrap_or_else(|| panic!("{route} has no security"));
        let (_, path) = route.split_once(' ').unwrap();
        let guarded = [
            "/v1/",
            "/admin/",
            "/anno/",
            "/apfa/",
            "/lakera/",
            "/litellm/",
            "/mcp",
            "/openai/",
            "/redline/",
            "/report/",
            "/smartcompute/",
        ];
        let signs_in = [
            "/v1/sign-in",
            "/v1/signup",
            "/v1/password-resets",
            "/v1/sso/",
            "/v1/second-factor",
            "/v1/email-verifications",
        ];
        let open_in_apfa = ["agents/", "auth/", "health", "metrics", "register", "token"]
            .map(|it| format!("/apfa/{it}"));
        let path = path.strip_prefix("/sentineldf").unwrap_or(path);
        let is_open = !guarded.iter().any(|prefix| path.starts_with(prefix))
            || open_in_apfa.iter().any(|prefix| path.starts_with(prefix))
            || ["/v1/keys/users", "/redline/", "/smartcompute/health", "/smartcompute/metrics"]
                .contains(&path)
            || path.ends_with("/webhook")
            || ["/v1/billing/pricing", "/v1/signed/pay"].contains(&path)
            || path != "/v1/sign-in-rules"
                && signs_in.iter().any(|prefix| path.starts_with(prefix))
            || ["POST /v1/sessions", "POST /v1/sessions/refresh"].contains(&route.as_str());
        let wanted =
            if is_open || ["/admin/v1/init", "/anno/health", "/anno/metrics"].contains(&path) {
                0
            } else {
                schemes.len()
            };
        assert_eq!(security.len(), wanted, "{route}");
        let mut names = security.iter().flat_map(|one| one.as_object().unwrap().keys());
        assert!(names.all(|name| schemes.contains_key(name)), "{route}");
    }
}

#[test]
fn the_whole_table_is_described_without_a_reference_to_nowhere() {
    let document = document();
    assert_eq!(undescribed(&document), Vec::<String>::new());
    assert_eq!(dangling(&document, &document), Vec::<String>::new());
}

#[test]
fn the_document_passes_a_validator() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("openapi.json");
    std::fs::write(&file, document().to_string()).unwrap();
    let program = std::env::var(VALIDATOR).unwrap_or_else(|_| "openapi-spec-validator".to_owned());
    match Command::new(&program).arg(&file).output() {
        Ok(said) => {
            let description = [said.stdout, said.stderr].concat();
            assert!(said.status.success(), "{}", String::from_utf8_lossy(&description));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            skip::skipped(
                "the validation of the API document",
                &format!("{program} is not installed; set {VALIDATOR}"),
            );
        }
        Err(error) => panic!("{program}: {error}"),
    }
}

/// `UPDATE_SDKS=1` writes the files instead of comparing them; `just sdks` sets it.
#[test]
fn the_sdks_have_the_operations_and_types_of_the_document() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("openapi.json");
    std::fs::write(&file, document().to_string()).unwrap();
    let mut generate = Command::new("python3");
    generate.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/sdk/generate"));
    if std::env::var_os("UPDATE_SDKS").is_none() {
        generate.arg("--check");
    }
    match generate.env("PYTHONDONTWRITEBYTECODE", "1").arg(&file).output() {
        Ok(output) => {
            let reason = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "run `just sdks`: {reason}");
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            skip::skipped("the comparison of the SDKs", "python3 is not installed");
        }
        Err(error) => panic!("python3: {error}"),
    }
}

/// Responses without a description.
fn undescribed(document: &Value) -> Vec<String> {
    let mut bare = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            for (status, response) in operation["responses"].as_object().unwrap() {
                let text = response["description"].as_str().unwrap_or_default();
                if response["$ref"].is_null() && text.is_empty() {
                    bare.push(format!("{method} {path} {status}"));
                }
            }
        }
    }
    bare
}

/// References without a target.
fn dangling(document: &Value, part: &Value) -> Vec<String> {
    match part {
        Value::Object(fields) => {
            let to = fields.get("$ref").and_then(Value::as_str);
            let lost = to.filter(|to| document.pointer(&to[1..]).is_none()).map(str::to_owned);
            let below = fields.values().flat_map(|part| dangling(document, part));
            lost.into_iter().chain(below).collect()
        }
        Value::Array(items) => items.iter().flat_map(|part| dangling(document, part)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

//! Compares the media types in the code of the handlers with those that the API document declares for them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{document, operations};

const TOP_LEVEL_TYPES: [&str; 7] =
    ["application/", "audio/", "font/", "image/", "multipart/", "text/", "video/"];
/// A file with one of these sets or reads the media type of a body.
const SIGNS: [&str; 3] = ["CONTENT_TYPE", ".media_type(", "event_stream::"];
/// The assets of the console are no operations.
const CONSOLE: &str = "features/cluster/src/console.rs";

#[test]
fn every_media_type_of_a_handler_is_declared() {
    let document = document();
    let node = Path::new(env!("CARGO_MANIFEST_DIR"));
    let files = ["features", "compat"].into_iter().flat_map(|name| sources(&node.join(name)));
    let mut seen = BTreeSet::new();
    let mut missing = Vec::new();
    for file in files.filter(|file| !file.ends_with(CONSOLE)) {
        let used = media_types(&code(&file));
        if used.is_empty() {
            continue;
        }
        let declared = declared(&document, &file);
        missing
            .extend(used.difference(&declared).map(|media| format!("{}: {media}", file.display())));
        seen.extend(used);
    }
    assert!(missing.is_empty(), "`utoipa::path` does not name: {missing:#?}");
    assert!(seen.contains("text/event-stream") && seen.contains("application/x-tar"), "{seen:?}");
}

/// The media types that a file sends or takes, without their parameters.
fn media_types(code: &str) -> BTreeSet<String> {
    if !SIGNS.iter().any(|sign| code.contains(sign)) {
        return BTreeSet::new();
    }
    let texts = code.split('"').filter_map(|text| text.split([';', ',', ' ']).next());
    let mut found: BTreeSet<String> = texts
        .filter(|text| TOP_LEVEL_TYPES.iter().any(|top| text.starts_with(top)))
        .map(str::to_owned)
        .collect();
    if code.contains("event_stream::of(") || code.contains("event_stream::respond(") {
        found.insert("text/event-stream".to_owned());
    }
    found
}

/// The media types of the operations in a file, or else in the nearest parent module that has some, or else in its
/// importers.
fn declared(document: &Value, file: &Path) -> BTreeSet<String> {
    let mut modules = file.ancestors().map(|path| code(&path.with_extension("rs")));
    let code =
        modules.find(|code| code.contains("operation_id")).unwrap_or_else(|| importers(file));
    let mut declared = BTreeSet::new();
    for operation in operations(document).into_values() {
        if !code.contains(&operation["operationId"].to_string()) {
            continue;
        }
        let responses = operation["responses"].as_object().unwrap().values();
        for body in responses.chain([&operation["requestBody"]]) {
            let types = body["content"].as_object().into_iter().flatten();
            declared
                .extend(types.filter_map(|(media, _)| media.split(';').next()).map(str::to_owned));
        }
    }
    declared
}

/// The code of the siblings that import a file.
fn importers(file: &Path) -> String {
    let import = format!("use super::{}::", file.file_stem().unwrap().display());
    sources(file.parent().unwrap())
        .iter()
        .map(|it| code(it))
        .filter(|it| it.contains(&import))
        .collect()
}

/// The text of a file without its tests; nothing if there is no such file.
fn code(file: &Path) -> String {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned()
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            found.push(path);
        }
    }
    found
}

//! Every route, parameter, field, command and flag of a released build is still offered.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::raw::Request;

use crate::stage::shared_nodes;

const SURFACES: [&str; 3] = [
    include_str!("../../fixtures/released/1b3cb46.surface.txt"),
    include_str!("../../fixtures/released/95f610c4.surface.txt"),
    include_str!("../../fixtures/released/f48c0cdb.surface.txt"),
];

/// The lines of all releases, each once.
fn surface() -> impl Iterator<Item = &'static str> {
    BTreeSet::from_iter(SURFACES.into_iter().flat_map(str::lines)).into_iter()
}

#[tier::api]
async fn every_released_route_parameter_and_field_is_in_the_api_document() -> Result<()> {
    let cluster = shared_nodes().await?;
    let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
    let mut paths = BTreeMap::new();
    for (path, item) in document["paths"].as_object().context("no paths")? {
        let segments = path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part });
        paths.insert(segments.collect::<Vec<_>>().join("/"), item);
    }
    let is_offered = |line: &str| {
        let mut words = line.split(' ');
        let method = words.next()?.to_lowercase();
        let operation = paths.get(words.next()?)?.get(method)?;
        Some(words.next().is_none_or(|part| has_part(&document, operation, part)))
    };
    let routes = surface().filter(|line| !line.starts_with("skep"));
    let gone: Vec<&str> = routes.filter(|line| is_offered(line) != Some(true)).collect();
    ensure!(gone.is_empty(), "no longer offered: {gone:#?}");
    Ok(())
}

/// Whether an operation has `?parameter`, `request.field` or `response.field`.
fn has_part(document: &Value, operation: &Value, part: &str) -> bool {
    if let Some(name) = part.strip_prefix('?') {
        let mut parameters = operation["parameters"].as_array().into_iter().flatten();
        return parameters.any(|parameter| parameter["in"] == "query" && parameter["name"] == name);
    }
    let path = part.replace("[]", ".[]");
    let path: Vec<&str> = path.split('.').collect();
    let responses = operation["responses"].as_object().into_iter().flatten();
    let successes = responses.filter(|(status, _)| status.starts_with('2')).map(|(_, body)| body);
    let bodies: Vec<&Value> =
        if path[0] == "request" { vec![&operation["requestBody"]] } else { successes.collect() };
    let mut contents = bodies.into_iter().filter_map(|body| body["content"].as_object()).flatten();
    contents.any(|(_, content)| has_field(document, &content["schema"], &path[1..]))
}

fn has_field(document: &Value, schema: &Value, path: &[&str]) -> bool {
    let Some((&name, rest)) = path.split_first() else { return true };
    let named = schema["$ref"].as_str().and_then(|to| document.pointer(&to[1..]));
    let listed = ["allOf", "oneOf", "anyOf"].into_iter().filter_map(|kind| schema[kind].as_array());
    let inner = if name == "[]" { schema.get("items") } else { schema["properties"].get(name) };
    // The names of settings contain dots.
    schema["properties"].get(path.join(".")).is_some()
        || inner.is_some_and(|inner| has_field(document, inner, rest))
        || listed.flatten().chain(named).any(|other| has_field(document, other, path))
}

#[tier::api]
fn every_released_command_and_flag_is_in_the_help() -> Result<()> {
    let mut commands: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in surface().filter(|line| line.starts_with("skep")) {
        let (command, flag) =
            line.split_once(" --").map_or((line, None), |(to, flag)| (to, Some(flag)));
        commands.entry(command).or_default().extend(flag);
    }
    let mut gone = Vec::new();
    for (command, flags) in commands {
        let help = Command::new(tests::binary()?)
            .args(command.split(' ').skip(1))
            .arg("--help")
            .output()?;
        ensure!(help.status.success(), "no longer offered: {command}");
        let help = String::from_utf8(help.stdout)?;
        let words = help.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
        let offered: BTreeSet<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
        let missing = flags.into_iter().filter(|flag| !offered.contains(flag));
        gone.extend(missing.map(|flag| format!("{command} --{flag}")));
    }
    ensure!(gone.is_empty(), "no longer offered: {gone:#?}");
    Ok(())
}

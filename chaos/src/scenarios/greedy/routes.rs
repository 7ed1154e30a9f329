//! The routes of tenants in the API document, and requests for them of any size.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tests::raw::Request;

use super::samples::sample;

/// Stands in every grown text for a number that differs between requests, so that no two store the same blob.
const NONCE: &str = "0n0n0n0n0n";
const FILLER: &str = " The rent of the flat is due on the first day of each month.";
/// Least bytes for each item of a grown list.
const ITEM_BYTES: usize = 96;
/// The route that takes the content of a file. Its target is signed.
pub(super) const PUT_FILE: &str = "PUT /signed/files/{id}";

/// The ids of what the tenant has, by the segment of a path before them, and other values for `$NAME`.
pub(super) type Ids = BTreeMap<&'static str, String>;

/// An operation of the API document.
pub(super) struct Route<'a> {
    pub(super) method: String,
    pub(super) path: &'a str,
    operation: &'a Value,
    document: &'a Value,
}

/// A request of some size, without its key.
pub(super) struct Input {
    method: String,
    target: String,
    /// The media type, and the content between its nonces.
    body: Option<(&'static str, Vec<String>)>,
}

/// The routes that a tenant can call.
pub(super) fn all(document: &Value) -> Result<Vec<Route<'_>>> {
    let mut routes = Vec::new();
    for (path, item) in document["paths"].as_object().context("no paths")? {
        for (method, operation) in item.as_object().into_iter().flatten() {
            let route = Route { method: method.to_uppercase(), path, operation, document };
            if route.parameter("X-Tenant-Id").is_some() || route.name() == PUT_FILE {
                routes.push(route);
            }
        }
    }
    Ok(routes)
}

impl Route<'_> {
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// Whether its response is a stream that may never end.
    pub(super) fn is_endless(&self) -> bool {
        self.operation["responses"]["200"]["content"].get("text/event-stream").is_some()
            && self.method == "GET"
    }

    /// The largest request that the schema allows in about this many bytes.
    pub(super) fn input(&self, ids: &Ids, bytes: usize) -> Input {
        let content = &self.operation["requestBody"]["content"];
        let body = if let Some(json) = content.get("application/json") {
            let sample = sample(&self.name()).unwrap_or_else(|| json!({}));
            let mut text = self.grow(&sample, &json["schema"], bytes).to_string();
            // Backwards, because `$uploads` begins with `$upload`.
            for (name, id) in ids.iter().rev() {
                text = text.replace(&format!("${name}"), id);
            }
            Some(("application/json", text))
        } else if content.get("multipart/form-data").is_some() {
            let field = if self.path.ends_with("/batch") { "files" } else { "file" };
            let head =
                format!("Content-Disposition: form-data; name=\"{field}\"; filename=\"a.txt\"");
            let file = filled("A file", bytes);
            let form =
                format!("--cut\r\n{head}\r\nContent-Type: text/plain\r\n\r\n{file}\r\n--cut--\r\n");
            Some(("multipart/form-data; boundary=cut", form))
        } else {
            content.is_object().then(|| ("application/octet-stream", filled("A file", bytes)))
        };
        let body = body.map(|(kind, text)| (kind, text.split(NONCE).map(str::to_owned).collect()));
        Input { method: self.method.clone(), target: self.target(ids), body }
    }

    /// Deletions name nothing that exists: the other routes need it. The scenario deletes what those create.
    fn target(&self, ids: &Ids) -> String {
        if self.name() == PUT_FILE {
            return ids.get("signed").cloned().unwrap_or_default();
        }
        let mut segments: Vec<&str> = Vec::new();
        for segment in self.path.split('/') {
            let known = segments.last().and_then(|before| ids.get(before));
            segments.push(match known.filter(|_| self.method != "DELETE") {
                _ if !segment.starts_with('{') => segment,
                _ if segment == "{doc_id}" => "d0",
                Some(id) => id,
                None => "999999",
            });
        }
        let mut query = Vec::new();
        for name in ["limit", "page_size"] {
            let most = self.parameter(name).and_then(|it| it["schema"]["maximum"].as_f64());
            query.extend(most.map(|most| format!("{name}={most}")));
        }
        for (name, value) in [("q", "rent"), ("query", "rent"), ("name", "key"), ("from", "1")] {
            let is_needed = self
                .parameter(name)
                .is_some_and(|it| it["in"] == "query" && it["required"] == true);
            query.extend(is_needed.then(|| format!("{name}={value}")));
        }
        let joint = if query.is_empty() { "" } else { "?" };
        format!("{}{joint}{}", segments.join("/"), query.join("&"))
    }

    fn parameter(&self, name: &str) -> Option<&Value> {
        self.operation["parameters"].as_array()?.iter().find(|parameter| parameter["name"] == name)
    }

    fn grow(&self, sample: &Value, schema: &Value, bytes: usize) -> Value {
        let schema = self.resolve(schema);
        let most = |name: &str| schema[name].as_u64().map_or(usize::MAX, |most| most as usize);
        match sample {
            Value::String(text) => match text.strip_suffix('…') {
                Some(start) => filled(start, bytes.min(most("maxLength"))).into(),
                None => sample.clone(),
            },
            Value::Array(items) => {
                let is_numbered = items[0].to_string().contains('#');
                let count =
                    if is_numbered { (bytes / ITEM_BYTES).clamp(1, most("maxItems")) } else { 1 };
                let item = self.grow(&items[0], &schema["items"], bytes / count).to_string();
                let numbered =
                    |number: usize| item.replace('#', &number.to_string()).parse::<Value>();
                (0..count).flat_map(numbered).collect()
            }
            Value::Object(members) => {
                let grown = |(name, member): (&String, &Value)| {
                    (name.clone(), self.grow(member, &schema["properties"][name], bytes))
                };
                Value::Object(members.iter().map(grown).collect())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => sample.clone(),
        }
    }

    fn resolve<'s>(&'s self, schema: &'s Value) -> &'s Value {
        let named = schema["$ref"].as_str().and_then(|to| self.document.pointer(&to[1..]));
        named.unwrap_or(schema)
    }
}

/// A text of this length that begins with `start`, or only `start` if that is too short.
fn filled(start: &str, bytes: usize) -> String {
    let mut text = format!("{start} {NONCE}");
    if bytes < text.len() {
        return start.to_owned();
    }
    text.push_str(&FILLER.repeat(bytes / FILLER.len() + 1));
    text.truncate(bytes);
    text.trim_end().to_owned()
}

impl Input {
    pub(super) fn bytes(&self) -> usize {
        self.body.as_ref().map_or(0, |(_, parts)| parts.join(NONCE).len())
    }

    pub(super) fn request(&self, key: &str) -> Request {
        let request = Request::new(&self.method, &self.target).bearer(key);
        let Some((media_type, parts)) = &self.body else { return request };
        let content = parts.join(&format!("{:010}", rand::random::<u32>()));
        request.header("Content-Type", media_type).body(content)
    }
}

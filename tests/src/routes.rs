//! The routes of tenants in the API document, and requests for them of any size.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::raw::Request;

mod samples;

pub use samples::SAMPLE_PASSWORD;
use samples::sample;

/// Stands in every grown text for a number that differs between requests, so that no two store the same blob.
const NONCE: &str = "0n0n0n0n0n";
const FILLER: &str = " The rent of the flat is due on the first day of each month.";
/// Least bytes for each item of a grown list.
const ITEM_BYTES: usize = 96;
/// The size of a request in which nothing has grown.
pub const SMALL_BYTES: usize = 64;
/// The route that takes the content of a file. Its target is signed.
const PUT_FILE: &str = "PUT /signed/files/{id}";
const DOCX: &[u8] = include_bytes!("../../node/docs/guides/contract/theirs.docx");

/// The ids of what the tenant has, by the segment of a path before them, and other values for `$NAME`.
pub type Ids = BTreeMap<&'static str, String>;

/// An operation of the API document.
#[derive(Debug)]
pub struct Route<'a> {
    pub method: String,
    pub path: &'a str,
    operation: &'a Value,
    document: &'a Value,
}

/// A request of some size, without its key.
#[derive(Debug)]
pub struct Input {
    method: String,
    target: String,
    /// The media type, and the content between its nonces.
    body: Option<(&'static str, Vec<String>)>,
}

/// The routes that a tenant can call.
pub fn all(document: &Value) -> Result<Vec<Route<'_>>> {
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

/// Creates one small thing of each kind, for the routes that name one.
pub async fn fixtures(routes: &[Route<'_>], url: &str, key: &str, site: &str) -> Result<Ids> {
    let mut ids = Ids::from([("site", format!("http://{site}"))]);
    ids.extend(
        ["users", "roles", "groups", "datasets", "sources", "collections"]
            .map(|kind| (kind, "web".to_owned())),
    );
    let create = async |name: &str, ids: &Ids| {
        let route = routes.iter().find(|route| route.name() == name).context("no route")?;
        let response = route.input(ids, SMALL_BYTES).request(key).send(url).await?;
        ensure!(response.status < 300, "{name}: {}", response.text());
        response.json()
    };
    for user in ["/v1/users/former", "/v1/users/successor"] {
        Request::new("PUT", user)
            .json(r#"{"role": "viewer"}"#)
            .bearer(key)
            .send(url)
            .await?
            .ok(200)?;
    }
    for (kind, name) in samples::FIXTURES {
        let id = id_of(&create(name, &ids).await?);
        ids.entry(kind).or_insert_with(|| id.unwrap_or_default());
    }
    ids.insert("incidents", open_incident(url, key, "gate").await?);
    let text = |upload: &Value, pointer| {
        upload.pointer(pointer).and_then(Value::as_str).map(str::to_owned).context("no upload")
    };
    let target = |upload: &Value| {
        let url = text(upload, "/upload_urls/0/upload_url")?;
        anyhow::Ok(url[url.find("/signed/").context("another URL")?..].to_owned())
    };
    let upload = create("POST /v1/uploads", &ids).await?;
    ids.insert("signed", target(&upload)?);
    create(PUT_FILE, &ids).await?;
    ids.insert("uploads", text(&upload, "/upload_urls/0/file_id")?);
    ids.insert("upload", text(&upload, "/job_id")?);
    let docx = Request::post("/v1/uploads").json(r#"{"file_count": 1, "file_names": ["a.docx"]}"#);
    let docx = docx.bearer(key).send(url).await?.json()?;
    Request::new("PUT", &target(&docx)?).body(DOCX).send(url).await?.ok(200)?;
    ids.insert("docx", text(&docx, "/upload_urls/0/file_id")?);
    // Other routes complete the first file, after which it takes no content.
    ids.insert("signed", target(&create("POST /v1/uploads", &ids).await?)?);
    Ok(ids)
}

/// Opens an incident whose line has the name of its source, and returns its id.
pub async fn open_incident(url: &str, key: &str, source: &str) -> Result<String> {
    let event = json!({"src_ip": "203.0.113.7", "payload": format!("<script>{source}()</script>")});
    let threat = json!({"type": "threat", "source": source, "data": event});
    let request = Request::post("/v1/analyses").json(threat.to_string()).bearer(key);
    let analysis = request.send(url).await?.json()?;
    let id = analysis["incidents"][0].as_str().map(str::to_owned);
    id.with_context(|| format!("no incident: {analysis}"))
}

pub fn id_of(created: &Value) -> Option<String> {
    let id = created.get("id").or_else(|| created.get("key_id"))?;
    Some(id.as_str().map_or_else(|| id.to_string(), str::to_owned))
}

impl Route<'_> {
    /// The `operationId`.
    pub fn id(&self) -> &str {
        self.operation["operationId"].as_str().unwrap_or_default()
    }

    pub fn name(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// Whether its response is a stream that may never end.
    pub fn is_endless(&self) -> bool {
        self.operation["responses"]["200"]["content"].get("text/event-stream").is_some()
            && self.method == "GET"
    }

    /// The largest request that the schema allows in about this many bytes.
    pub fn input(&self, ids: &Ids, bytes: usize) -> Input {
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

    fn target(&self, ids: &Ids) -> String {
        if self.name() == PUT_FILE {
            return ids.get("signed").cloned().unwrap_or_default();
        }
        let mut segments: Vec<&str> = Vec::new();
        for segment in self.path.split('/') {
            let known = segments.last().and_then(|before| ids.get(before));
            segments.push(match known {
                _ if !segment.starts_with('{') => segment,
                _ if segment == "{doc_id}" => "d0",
                _ if segment == "{page}" => "1",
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
    /// The body, if it is JSON.
    pub fn json(&self) -> Option<Value> {
        self.body.as_ref()?.1.join(NONCE).parse().ok()
    }

    pub fn bytes(&self) -> usize {
        self.body.as_ref().map_or(0, |(_, parts)| parts.join(NONCE).len())
    }

    pub fn request(&self, key: &str) -> Request {
        let request = Request::new(&self.method, &self.target).bearer(key);
        let Some((media_type, parts)) = &self.body else { return request };
        let content = parts.join(&format!("{:010}", rand::random::<u32>()));
        request.header("Content-Type", media_type).body(content)
    }
}

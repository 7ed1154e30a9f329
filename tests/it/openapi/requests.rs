//! Builds requests for an operation from the API document, with planted values wherever a name asks for one.

use anyhow::{Context, Result, bail};
use serde_json::{Map, Value, json};
use tests::raw::Request;

use super::Operation;

/// One request, without its credential.
#[derive(Debug, Clone)]
pub(crate) struct Probe {
    method: String,
    target: String,
    body: Body,
}

#[derive(Debug, Clone)]
enum Body {
    None,
    Json(String),
    /// A file with this name and content.
    Form(&'static str),
}

impl Probe {
    pub(crate) fn request(&self) -> Request {
        let request = Request::new(&self.method, &self.target);
        match &self.body {
            Body::None => request,
            Body::Json(json) => request.json(json),
            Body::Form(word) => {
                let disposition = format!(r#"form-data; name="file"; filename="{word}.txt""#);
                let form =
                    format!("--b\r\nContent-Disposition: {disposition}\r\n\r\n{word}\r\n--b--\r\n");
                request.header("Content-Type", "multipart/form-data; boundary=b").body(form)
            }
        }
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        let body = match &self.body {
            Body::None => "",
            Body::Json(json) => json,
            Body::Form(word) => word,
        };
        self.target.contains(text) || body.contains(text)
    }

    pub(crate) fn replace(mut self, old: &str, new: &str) -> Self {
        self.target = self.target.replace(old, new);
        if let Body::Json(json) = &mut self.body {
            *json = json.replace(old, new);
        }
        self
    }
}

/// Makes the requests.
pub(crate) struct Builder {
    /// The API document.
    pub(crate) document: Value,
    /// The values of fields and parameters, by their names. They serve if their types fit.
    pub(crate) planted: Value,
    /// The values of `{id}` in a path. The first one gets all queries and bodies.
    pub(crate) ids: Vec<String>,
    /// For operations whose schemas do not say all that a body needs: the members to add, by method and path.
    pub(crate) additions: Value,
    /// Takes the place of each URL in an example, so that no request names another host.
    pub(crate) url: String,
    /// Fills every other text and map, also the optional ones, each in a request of its own.
    pub(crate) word: Option<&'static str>,
}

impl Builder {
    pub(crate) fn probes(&self, operation: &Operation) -> Result<Vec<Probe>> {
        let queries = self.queries(operation)?;
        let bodies = self.bodies(operation)?;
        let probe = |id: &str, query: &str, body: &Body| {
            let target = self.path(operation, id)? + query;
            anyhow::Ok(Probe { method: operation.method.clone(), target, body: body.clone() })
        };
        let mut probes = Vec::new();
        for query in &queries {
            probes.push(probe(&self.ids[0], query, &bodies[0])?);
        }
        for body in &bodies[1..] {
            probes.push(probe(&self.ids[0], &queries[0], body)?);
        }
        for id in self.ids[1..].iter().filter(|_| operation.path.contains("{id}")) {
            probes.push(probe(id, &queries[0], &bodies[0])?);
        }
        Ok(probes)
    }

    fn path(&self, operation: &Operation, id: &str) -> Result<String> {
        let mut path = operation.path.replace("{id}", id);
        for name in operation.parameters("path").into_iter().filter(|&name| name != "id") {
            let value = self.planted[format!("{{{name}}}")].as_str();
            let value = value.with_context(|| format!("no value for {{{name}}}"))?;
            path = path.replace(&format!("{{{name}}}"), value);
        }
        Ok(path)
    }

    /// The parameters of the query count as the members of an object.
    fn queries(&self, operation: &Operation) -> Result<Vec<String>> {
        let mut properties = Map::new();
        let mut required = Vec::new();
        let all = operation.described["parameters"].as_array().into_iter().flatten();
        for parameter in all.filter(|parameter| parameter["in"] == "query") {
            let name = parameter["name"].as_str().context("a parameter without a name")?;
            properties.insert(name.to_owned(), parameter["schema"].clone());
            required.extend((parameter["required"] == true).then_some(name));
        }
        let query = |object: Value| {
            let pairs = object.as_object().into_iter().flatten().map(|(name, value)| {
                format!(
                    "{name}={}",
                    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
                )
            });
            let pairs: Vec<_> = pairs.collect();
            if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
        };
        let schema = json!({"properties": properties, "required": required});
        Ok(self.objects(&schema)?.into_iter().map(query).collect())
    }

    fn bodies(&self, operation: &Operation) -> Result<Vec<Body>> {
        let content = &operation.described["requestBody"]["content"];
        if content["multipart/form-data"].is_object() {
            return Ok(vec![Body::Form(self.word.unwrap_or("a"))]);
        }
        let schema = &content["application/json"]["schema"];
        if schema.is_null() {
            return Ok(vec![Body::None]);
        }
        let mut bodies = self.values("", schema)?;
        if let Some(added) = self.additions[operation.line()].as_object() {
            for mut body in bodies.clone() {
                body.as_object_mut().context("no object")?.extend(added.clone());
                bodies.push(body);
            }
        }
        Ok(bodies.iter().map(|body| Body::Json(body.to_string())).collect())
    }

    fn resolved<'s>(&'s self, schema: &'s Value) -> &'s Value {
        let mut choices = schema["oneOf"].as_array().into_iter().flatten();
        let schema = choices.find(|one| one["type"] != "null").unwrap_or(schema);
        let target = schema["$ref"].as_str().and_then(|name| self.document.pointer(&name[1..]));
        target.unwrap_or(schema)
    }

    /// The values that are worth a request of their own: a planted one, each word of a set, or `true`.
    fn telling(&self, name: &str, schema: &Value) -> Vec<Value> {
        let schema = self.resolved(schema);
        match (kind(schema), &self.planted[name], schema["enum"].as_array()) {
            (_, _, Some(words)) => words.clone(),
            ("string", planted @ Value::String(_), _) => vec![planted.clone()],
            ("array", planted @ Value::String(_), _) => vec![json!([planted])],
            ("boolean", ..) => vec![true.into()],
            _ => Vec::new(),
        }
    }

    /// At least one value of a schema, the smallest first.
    fn values(&self, name: &str, schema: &Value) -> Result<Vec<Value>> {
        let telling = self.telling(name, schema);
        if !telling.is_empty() {
            return Ok(telling);
        }
        let schema = self.resolved(schema);
        if let Some(word) = self.word {
            match (kind(schema), &schema["examples"][0]) {
                ("string", Value::String(example)) if !example.contains("://") => {
                    return Ok(vec![json!(example), json!(word)]);
                }
                ("string", Value::Null) => return Ok(vec![json!(word)]),
                ("object" | "", _) if schema["properties"].is_null() => {
                    return Ok(vec![json!({word: word}), json!(word)]);
                }
                _ => {}
            }
        }
        Ok(match (kind(schema), &schema["examples"][0]) {
            ("string", Value::String(url)) if url.contains("://") => vec![json!(self.url)],
            ("string", Value::String(example)) => vec![json!(example)],
            ("string", _) => {
                vec![json!("a".repeat(schema["minLength"].as_u64().unwrap_or(1).max(1) as usize))]
            }
            ("integer" | "number", _) => {
                vec![json!(schema["minimum"].as_i64().unwrap_or(0).max(0))]
            }
            ("array", _) => {
                self.values("", &schema["items"])?.iter().map(|one| json!([one])).collect()
            }
            ("object" | "", _) => self.objects(schema)?,
            (other, _) => bail!("no value of the type {other}"),
        })
    }

    /// The smallest object, and those that differ from it in one member.
    fn objects(&self, schema: &Value) -> Result<Vec<Value>> {
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        let mut least = Map::new();
        let mut others = Vec::new();
        for (name, member) in schema["properties"].as_object().into_iter().flatten() {
            let values = if required.contains(&json!(name)) {
                let mut values = self.values(name, member)?;
                least.insert(name.clone(), values.remove(0));
                values
            } else if self.word.is_some() {
                self.values(name, member)?
            } else {
                self.telling(name, member)
            };
            others.extend(values.into_iter().map(|value| (name.clone(), value)));
        }
        let mut objects = vec![Value::Object(least.clone())];
        for (name, value) in others {
            let mut object = least.clone();
            object.insert(name, value);
            objects.push(Value::Object(object));
        }
        Ok(objects)
    }
}

/// The type of a schema, apart from `null`.
fn kind(schema: &Value) -> &str {
    schema["type"].as_str().or_else(|| schema["type"][0].as_str()).unwrap_or_default()
}

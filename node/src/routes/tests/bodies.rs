//! Makes bodies from the API document and gives them to the parser: those that the schema allows are accepted, and
//! those that break it in one place are refused with the pointer of this place.

use bytes::Bytes;
use serde_json::{Map, Value, json};
use web::json::readers::{self, Reader};

use super::document;

/// The pointers of all mistakes in a body.
fn mistakes(reader: Reader, body: &Value) -> Vec<String> {
    let Err(problem) = reader(&Bytes::from(body.to_string())) else { return Vec::new() };
    let problem: Value = serde_json::from_slice(&problem.render("/", "r")).unwrap();
    let mistakes = problem["errors"].as_array().unwrap().iter();
    mistakes.map(|mistake| mistake["pointer"].as_str().unwrap().to_owned()).collect()
}

/// An object with all fields of such a set needs exactly one of them. Its schema says so only in words.
const ALTERNATIVES: [&[&str]; 4] = [
    &["search_terms", "query"],
    &["job", "pipeline"],
    &["documents", "inputs"],
    &["url", "html", "file_id"],
];

/// Begins the description of a flag that must not be `true`. Its schema says so only in words.
const ONLY_FALSE: &str = "Only `false`";

fn alternatives(schema: &Value) -> &'static [&'static str] {
    let has_all = |names: &&[&str]| names.iter().all(|name| !schema["properties"][name].is_null());
    // A run needs no input, and takes at most one.
    let is_run = has_all(&["documents", "inputs", "urls"].as_slice());
    ALTERNATIVES.into_iter().find(has_all).filter(|_| !is_run).unwrap_or_default()
}

/// Schemas, with what is behind their references.
struct Schemas(Value);

impl Schemas {
    fn target<'s>(&'s self, schema: &'s Value) -> &'s Value {
        let alternatives = schema["oneOf"].as_array().into_iter().flatten();
        let schema = alternatives.into_iter().find(|one| one["type"] != "null").unwrap_or(schema);
        match schema["$ref"].as_str() {
            Some(reference) => self.0.pointer(&reference[1..]).unwrap(),
            None => schema,
        }
    }

    /// The smallest value that a schema allows.
    fn least(&self, schema: &Value) -> Value {
        let schema = self.target(schema);
        if let Some(value) =
            [&schema["examples"][0], &schema["enum"][0]].into_iter().find(|v| !v.is_null())
        {
            return value.clone();
        }
        let size = |key: &str| schema[key].as_u64().unwrap_or_default() as usize;
        match kind(schema) {
            "object" => {
                let required = schema["required"].as_array().into_iter().flatten();
                let names = required
                    .map(|name| name.as_str().unwrap())
                    .chain(alternatives(schema).first().copied());
                let field = |name: &str| (name.to_owned(), self.least(&schema["properties"][name]));
                Value::Object(names.map(field).collect())
            }
            "array" => Value::Array(vec![self.least(&schema["items"]); size("minItems")]),
            "integer" | "number" => schema["minimum"].clone(),
            "boolean" => {
                let about = schema["description"].as_str().unwrap_or_default();
                (!about.starts_with(ONLY_FALSE)).into()
            }
            "string" if schema["format"] == "date-time" => {
                let soon = base::clock::wall().plus_ms(3_600_000);
                soon.to_string().into()
            }
            "string" => "a".repeat(size("minLength")).into(),
            "" => Value::Null,
            other => panic!("type {other}"),
        }
    }

    /// Values that break a schema in one place each, and the pointers of these places.
    fn broken(&self, schema: &Value) -> Vec<(Value, String)> {
        let schema = self.target(schema);
        let own = |value: Value| (value, String::new());
        let limit = |key: &str| schema[key].as_i64();
        let mut broken = match kind(schema) {
            "object" => self.broken_objects(schema),
            "array" => self.broken_arrays(schema),
            "integer" => {
                let outside =
                    [limit("minimum").map(|low| low - 1), limit("maximum").map(|high| high + 1)];
                let outside = outside.into_iter().flatten().map(|number| own(number.into()));
                outside.chain([own(json!(0.5))]).collect()
            }
            "string" => {
                let long = limit("maxLength").map(|high| "a".repeat(high as usize + 1));
                let short = limit("minLength").filter(|low| *low > 0).map(|_| String::new());
                let checked =
                    ["enum", "pattern", "format"].iter().any(|key| !schema[key].is_null());
                let odd = checked.then(|| " ?".to_owned());
                [long, short, odd].into_iter().flatten().map(|text| own(text.into())).collect()
            }
            // Any value.
            "" => return Vec::new(),
            _ => Vec::new(),
        };
        let wrong = if kind(schema) == "boolean" { json!(1) } else { json!(false) };
        broken.push(own(wrong));
        broken
    }

    fn broken_objects(&self, schema: &Value) -> Vec<(Value, String)> {
        let least = self.least(schema).as_object().unwrap().clone();
        let with = |name: &str, value: Value| self.least_with(schema, name, value);
        let without = |name: &str| -> Map<String, Value> {
            least.clone().into_iter().filter(|(key, _)| key != name).collect()
        };
        let mut broken = Vec::new();
        if schema["additionalProperties"] == false {
            broken.push((with("no-field", json!(1)), "/no-field".to_owned()));
        }
        broken.extend(least.keys().map(|name| (without(name).into(), format!("/{name}"))));
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let of_field = self.broken(field).into_iter();
            broken.extend(
                of_field.map(|(value, below)| (with(name, value), format!("/{name}{below}"))),
            );
        }
        broken
    }

    fn broken_arrays(&self, schema: &Value) -> Vec<(Value, String)> {
        let item = self.least(&schema["items"]);
        let of_length = |length: usize| (json!(vec![&item; length]), String::new());
        let long = schema["maxItems"].as_u64().map(|most| of_length(most as usize + 1));
        let short = schema["minItems"].as_u64().filter(|least| *least > 0).map(|_| of_length(0));
        let of_items = self.broken(&schema["items"]).into_iter();
        let of_items = of_items.map(|(value, below)| (json!([value]), format!("/0{below}")));
        long.into_iter().chain(short).chain(of_items).collect()
    }

    /// Values that a schema allows, with a value of each kind in each place that has no type.
    fn untyped(&self, schema: &Value) -> Vec<Value> {
        let schema = self.target(schema);
        match kind(schema) {
            "" => vec![json!(3), json!("a"), json!(true), json!([]), json!({})],
            "array" => self.untyped(&schema["items"]).iter().map(|item| json!([item])).collect(),
            "object" => {
                let mut values = Vec::new();
                for (name, field) in schema["properties"].as_object().into_iter().flatten() {
                    let of_field = self.untyped(field).into_iter();
                    values.extend(of_field.map(|value| self.least_with(schema, name, value)));
                }
                if schema["additionalProperties"].is_object() {
                    let of_any = self.untyped(&schema["additionalProperties"]).into_iter();
                    values.extend(of_any.map(|value| self.least_with(schema, "a", value)));
                }
                values
            }
            _ => Vec::new(),
        }
    }

    /// The smallest object, once with each other field.
    fn each_field(&self, schema: &Value) -> Vec<Value> {
        let fields = schema["properties"].as_object().unwrap().iter();
        fields.map(|(name, field)| self.least_with(schema, name, self.least(field))).collect()
    }

    fn least_with(&self, schema: &Value, name: &str, value: Value) -> Value {
        let mut object = self.least(schema);
        if alternatives(schema).contains(&name) {
            object.as_object_mut().unwrap().remove(alternatives(schema)[0]);
        }
        object[name] = value;
        object
    }
}

/// The type of a schema; `null` beside it does not count.
fn kind(schema: &Value) -> &str {
    let kind = &schema["type"];
    kind.as_str().or_else(|| kind[0].as_str()).unwrap_or_default()
}

#[test]
fn request_bodies_are_accepted_and_refused_as_the_document_says() {
    let (document, readers) = readers::collect(document);
    let schemas = Schemas(document);
    let (mut bodies, mut refused, mut wrong) = (0, 0, Vec::new());
    for (path, item) in schemas.0["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let Some(schema) = operation.pointer("/requestBody/content/application~1json/schema")
            else {
                continue;
            };
            let name = schema["$ref"].as_str().unwrap_or_default().rsplit('/').next().unwrap();
            let Some(&reader) = readers.get(name) else {
                panic!("{method} {path}: describe the body with `request_schemas!`, not {schema}");
            };
            bodies += 1;
            let target = schemas.target(schema);
            for body in [schemas.least(schema)].into_iter().chain(schemas.each_field(target)) {
                wrong.extend(
                    mistakes(reader, &body)
                        .iter()
                        .map(|at| format!("{name}: {body} is refused at {at}")),
                );
            }
            for (body, pointer) in schemas.broken(schema) {
                // An update keeps its work without either alternative.
                if name == "UpdateSchedule" && body == serde_json::json!({}) {
                    assert_eq!(mistakes(reader, &body), [""; 0]);
                    continue;
                }
                refused += 1;
                let found = mistakes(reader, &body);
                if found != [pointer.as_str()] {
                    wrong.push(format!(
                        "{name}: {:.200} is refused at {found:?}, not {pointer}",
                        body.to_string()
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(readers.len() >= 40, "{} request types", readers.len());
    assert!(bodies >= 15 && refused > 200, "{bodies} bodies, {refused} refused");
}

/// A field that must be an object, or of any other kind, has to say so in its schema.
#[test]
fn a_field_without_a_type_takes_every_kind_of_value() {
    let (document, readers) = readers::collect(document);
    let schemas = Schemas(document);
    let mut tried = 0;
    let mut wrong = Vec::new();
    for (name, &reader) in &readers {
        let Some(schema) = schemas.0["components"]["schemas"].get(name) else { continue };
        for body in schemas.untyped(schema) {
            tried += 1;
            let found = mistakes(reader, &body);
            wrong.extend(found.iter().map(|at| format!("{name}: {body} is refused at {at}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(tried > 0, "no field is without a type");
}

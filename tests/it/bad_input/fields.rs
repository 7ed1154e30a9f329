//! Known fields with invalid values. The response lists all errors at once.

use serde_json::{Value, json};
use tests::raw::Request;

use super::Case;
use super::routes::Keys;

/// Names that neither a tenant nor a key may have.
fn bad_names() -> Vec<Value> {
    vec![
        json!(""),
        json!(" outer"),
        json!("outer "),
        json!("right\u{202e}left"),
        json!("con\u{7}trol"),
        json!("a\nb"),
        json!("\u{0}"),
        json!("un\u{378}assigned"),
        json!("x".repeat(201)),
        json!(null),
        json!(5),
        json!(["a"]),
    ]
}

/// Values that are not whole numbers in the valid range.
fn bad_numbers() -> Vec<Value> {
    let huge = u64::MAX;
    vec![
        json!(-1),
        json!(0.5),
        json!(1.0),
        json!("5"),
        json!(true),
        json!([]),
        json!(huge),
        json!(1e300),
    ]
}

/// Collects the test cases with invalid fields.
struct Fields<'k> {
    keys: &'k Keys,
    cases: Vec<Case>,
}

impl Fields<'_> {
    fn refused(
        &mut self,
        line: &str,
        body: &Value,
        status: u16,
        code: &'static str,
        pointer: &str,
    ) {
        let (method, target) = line.split_once(' ').unwrap_or((line, ""));
        let operators = target.starts_with("/v1/tenants") || target.starts_with("/admin");
        let key = if operators { &self.keys.admin } else { &self.keys.tenant };
        let text = body.to_string();
        let request = Request::new(method, target).bearer(key).json(&text);
        let shown: String = text.chars().take(160).collect();
        let case = Case::new(format!("{line}: {shown} at {pointer}"), request, status, code);
        self.cases.push(if pointer.is_empty() { case } else { case.at(pointer) });
    }

    fn wrong(&mut self, line: &str, body: &Value, pointers: &[&str]) {
        for pointer in pointers {
            self.refused(line, body, 422, "validation", pointer);
        }
    }

    fn too_large(&mut self, line: &str, body: &Value) {
        self.refused(line, body, 413, "too_large", "");
    }
}

pub(super) fn cases(keys: &Keys) -> Vec<Case> {
    let mut fields = Fields { keys, cases: Vec::new() };
    tenants(&mut fields);
    named_keys(&mut fields);
    scans(&mut fields);
    jobs(&mut fields);
    limits(&mut fields);
    recurring_and_analyses(&mut fields);
    for ttl in bad_numbers().into_iter().chain([json!(0), json!(3601)]) {
        fields.wrong("POST /admin/v1/join-tokens", &json!({"ttl_s": ttl}), &["/ttl_s"]);
    }
    fields.cases
}

fn tenants(fields: &mut Fields<'_>) {
    const CREATE: &str = "POST /v1/tenants";
    let own = format!("/v1/tenants/{}", fields.keys.id);
    let (patch, plan) = (format!("PATCH {own}"), format!("PUT {own}/plan"));
    for name in bad_names() {
        fields.wrong(CREATE, &json!({"name": name, "plan": "trial"}), &["/name"]);
        if !name.is_null() {
            fields.wrong(&patch, &json!({"name": name}), &["/name"]);
            fields.wrong(CREATE, &json!({"name": "a", "domain": name}), &["/domain"]);
            fields.wrong(&patch, &json!({"region": name}), &["/region"]);
        }
    }
    for number in bad_numbers() {
        for limit in ["rate", "per_month", "max_documents"] {
            let pointer = format!("/overrides/{limit}");
            let body = json!({"name": "a", "overrides": {limit: number}});
            fields.wrong(CREATE, &body, &[&pointer]);
            let body = json!({"plan": "starter", "overrides": {limit: number}});
            fields.wrong(&plan, &body, &[&pointer]);
        }
    }
    for bad in [json!("gold"), json!("Trial"), json!(""), json!(1), json!({})] {
        fields.wrong(CREATE, &json!({"name": "a", "plan": bad}), &["/plan"]);
        fields.wrong(&plan, &json!({"plan": bad}), &["/plan"]);
    }
    fields.wrong(CREATE, &json!({}), &["/name"]);
    fields.wrong(&plan, &json!({}), &["/plan"]);
    fields.wrong(CREATE, &json!({"name": "a", "overrides": []}), &["/overrides"]);
    fields.wrong(CREATE, &json!({"name": "a", "overrides": {"speed": 1}}), &["/overrides/speed"]);
    // This field is documented but missing in this build, so it must be refused and not ignored.
    let no_day = json!({"name": "a", "overrides": {"retention_days": 0}});
    fields.wrong(CREATE, &no_day, &["/overrides/retention_days"]);
    for (limit, wrong) in [("weight", 0), ("weight", 101), ("max_running", 0)] {
        let pointer = format!("/overrides/{limit}");
        fields.wrong(CREATE, &json!({"name": "a", "overrides": {limit: wrong}}), &[&pointer]);
    }
    for zone in [json!("Mars/Base"), json!("europe/rome"), json!("../passwd"), json!(1), json!("")]
    {
        fields.wrong(CREATE, &json!({"name": "a", "time_zone": zone}), &["/time_zone"]);
    }
    let shadows = [(json!("rate"), ""), (json!(["speed"]), "/0"), (json!(["rate", 1]), "/1")];
    for (shadow, at) in shadows {
        let body = json!({"name": "a", "overrides": {"shadow": shadow}});
        fields.wrong(CREATE, &body, &[&format!("/overrides/shadow{at}")]);
    }
    let many = json!({"plan": 5, "overrides": {"rate": -1, "speed": 1}, "surprise": 1});
    fields.wrong(
        CREATE,
        &many,
        &["/name", "/plan", "/overrides/rate", "/overrides/speed", "/surprise"],
    );
}

fn limits(fields: &mut Fields<'_>) {
    const CHECK: &str = "POST /v1/limits/check";
    const EXPLAIN: &str = "POST /v1/limits/explain";
    const ROTATE: &str = "POST /v1/keys/1/rotate";
    for units in bad_numbers().into_iter().chain([json!(0), json!(1_000_001)]) {
        fields.wrong(CHECK, &json!({"units": units}), &["/units"]);
        fields.wrong(EXPLAIN, &json!({"route": "/v1/scan", "units": units}), &["/units"]);
    }
    for policy in [json!("speed"), json!("concurrency"), json!("budget"), json!(1), json!("")] {
        fields.wrong(CHECK, &json!({"policy": policy}), &["/policy"]);
    }
    for route in [json!("/v1/me"), json!("scan"), json!(null), json!(7)] {
        fields.wrong(EXPLAIN, &json!({"route": route}), &["/route"]);
    }
    for overlap in bad_numbers().into_iter().chain([json!(86_401)]) {
        fields.wrong(ROTATE, &json!({"overlap_s": overlap}), &["/overlap_s"]);
    }
    for limit in ["rate", "per_month", "concurrency"] {
        let body = json!({"name": "a", "overrides": {limit: 1}});
        fields.wrong("POST /v1/keys", &body, &[&format!("/overrides/{limit}")]);
    }
}

fn recurring_and_analyses(fields: &mut Fields<'_>) {
    let job = json!({"type": "scan", "documents": numbered(1)});
    for cron in [
        json!(null),
        json!(""),
        json!("61 * * * *"),
        json!("*/0 * * * *"),
        json!("*/90 * * * *"),
        json!("0 0 30 2 *"),
        json!("ä"),
    ] {
        fields.wrong("POST /v1/schedules", &json!({"cron": cron, "job": job}), &["/cron"]);
    }
    let embed = json!({"type": "embed", "documents": numbered(1)});
    fields.wrong("POST /v1/schedules", &json!({"every_s": 1, "job": embed}), &["/job/model"]);
    let webhook = json!({"url": "no URL", "events": ["job.begun"], "secret": "short"});
    fields.wrong("POST /v1/webhooks", &webhook, &["/url", "/events/0", "/secret"]);
    let rotation = json!({"overlap_s": 604_801, "secret": "short"});
    fields.wrong("POST /v1/webhooks/1/rotate", &rotation, &["/overlap_s", "/secret"]);
    let watch = json!({"every_s": 59, "threshold": 2});
    fields.wrong("POST /v1/watches", &watch, &["/url", "/every_s", "/threshold"]);
    for (data, pointers) in [
        (json!({}), &["/data"][..]),
        (json!({"a/b": "x", "c": 1e300, "at": 5}), &["/data/a~1b", "/data/c", "/data/at"]),
    ] {
        fields.wrong(
            "POST /v1/analyses",
            &json!({"type": "anomaly", "source": "a", "data": data}),
            pointers,
        );
    }
}

fn named_keys(fields: &mut Fields<'_>) {
    const CREATE: &str = "POST /v1/keys";
    for name in bad_names() {
        fields.wrong(CREATE, &json!({"name": name}), &["/name"]);
    }
    fields.wrong(CREATE, &json!({"name": "a", "scopes": []}), &["/scopes"]);
    fields.wrong(CREATE, &json!({"name": "a", "scopes": "scan"}), &["/scopes"]);
    fields.wrong(
        CREATE,
        &json!({"name": "a", "scopes": ["scan", "admin", 7]}),
        &["/scopes/1", "/scopes/2"],
    );
    for (field, value) in [
        ("expires_at", json!("2020-01-01T00:00:00Z")),
        ("ip_allow", json!("10.0.0.0/8")),
        ("ip_allow", json!(vec!["10.0.0.1"; 101])),
        ("overrides", json!([])),
    ] {
        fields.wrong(CREATE, &json!({"name": "a", field: value}), &[&format!("/{field}")]);
    }
    let ranges = json!({"name": "a", "ip_allow": ["::1", "10.0.0.0/33", "host"]});
    fields.wrong(CREATE, &ranges, &["/ip_allow/1", "/ip_allow/2"]);
    let long = "x".repeat(201);
    for name in ["", "%20outer", "a%0Ab", "%E2%80%AEleft", "a%00", &long, "%FF", "%zz", "%ED%A0%80"]
    {
        let line = format!("POST /v1/keys/create?name={name}");
        fields.refused(&line, &json!({}), 400, "malformed", "?name");
    }
    fields.refused("POST /v1/keys/create", &json!({}), 400, "malformed", "?name");
    fields.refused("POST /v1/keys/create?name=a&name=b", &json!({}), 400, "malformed", "?name");
}

/// Errors in lists of documents, which scans and jobs share.
fn documents(fields: &mut Fields<'_>, line: &str, field: &str, wrap: impl Fn(Value) -> Value) {
    let at = |rest: &str| format!("/{field}{rest}");
    let good = json!({"id": "a", "content": "b"});
    for (list, pointers) in [
        (json!([]), vec![at("")]),
        (json!({}), vec![at("")]),
        (json!("a"), vec![at("")]),
        (json!([good, good]), vec![at("")]),
        (json!([null]), vec![at("/0")]),
        (json!([good, {"id": 1, "content": false}]), vec![at("/1/id"), at("/1/content")]),
        (json!([{"id": "a"}]), vec![at("/0/content")]),
        (json!([{"id": "", "content": "b"}]), vec![at("/0/id")]),
        (json!([{"id": "x".repeat(201), "content": "b"}]), vec![at("/0/id")]),
        (json!([{"id": "a", "content": "b", "surprise": 1}]), vec![at("/0/surprise")]),
    ] {
        let pointers: Vec<&str> = pointers.iter().map(String::as_str).collect();
        fields.wrong(line, &wrap(list), &pointers);
    }
    let long = json!([good, {"id": "long", "content": "x".repeat(20_001)}]);
    fields.too_large(line, &wrap(long));
    // The limit counts characters and not bytes, in any script.
    fields.too_large(line, &wrap(json!([{"id": "long", "content": "\u{1f600}".repeat(20_001)}])));
}

fn numbered(count: usize) -> Value {
    (0..count).map(|n| json!({"id": n.to_string(), "content": "b"})).collect()
}

fn scans(fields: &mut Fields<'_>) {
    documents(fields, "POST /v1/scan", "docs", |docs| json!({"docs": docs}));
    let one = numbered(1);
    for number in bad_numbers().into_iter().chain([json!(0), json!(1001)]) {
        let body = json!({"docs": one, "page_size": number});
        fields.wrong("POST /v1/scan", &body, &["/page_size"]);
        if number != json!(1001) {
            fields.wrong("POST /v1/scan", &json!({"docs": one, "page": number}), &["/page"]);
        }
    }
    fields.wrong("POST /v1/scan", &json!({}), &["/docs"]);
    fields.too_large("POST /v1/scan", &json!({"docs": numbered(1001)}));
    for (texts, pointer) in [
        (json!([]), "/texts"),
        (json!("a"), "/texts"),
        (json!(["a", 1]), "/texts/1"),
        (json!(["a", ""]), "/texts/1"),
        (json!([null]), "/texts/0"),
    ] {
        fields.wrong("POST /v1/analyze", &json!({"texts": texts}), &[pointer]);
    }
    fields.too_large("POST /v1/analyze", &json!({"texts": vec!["b"; 1001]}));
    fields.too_large("POST /v1/analyze", &json!({"texts": ["b", "x".repeat(20_001)]}));
}

fn jobs(fields: &mut Fields<'_>) {
    const SUBMIT: &str = "POST /v1/jobs";
    documents(fields, SUBMIT, "documents", |list| json!({"type": "scan", "documents": list}));
    for document in [json!({}), json!({"id": "", "content": ""})] {
        let body = json!({"type": "scan", "documents": [document]});
        fields.wrong(SUBMIT, &body, &["/documents/0/id", "/documents/0/content"]);
    }
    let one = numbered(1);
    for kind in [json!("train"), json!(null), json!(1)] {
        fields.wrong(SUBMIT, &json!({"type": kind, "documents": one}), &["/type"]);
    }
    fields.wrong(SUBMIT, &json!({}), &["/type", "/documents"]);
    for priority in [json!("Critical"), json!(9), json!([])] {
        let body = json!({"type": "scan", "documents": one, "priority": priority});
        fields.wrong(SUBMIT, &body, &["/priority"]);
    }
    for name in bad_names().into_iter().filter(|name| !name.is_null()) {
        let body = json!({"type": "scan", "documents": one, "name": name});
        fields.wrong(SUBMIT, &body, &["/name"]);
    }
    let metadata = json!([{"id": "a", "content": "b", "metadata": {}}]);
    let body = json!({"type": "scan", "documents": metadata});
    fields.wrong(SUBMIT, &body, &["/documents/0/metadata"]);
    for (field, value) in [
        ("inputs", json!(["file_1"])),
        ("deadline_s", json!(0)),
        ("deadline_s", json!(400 * 86_400)),
        ("unique_key", json!("")),
        ("unique_key", json!(7)),
        ("run_at", json!("tomorrow")),
        ("run_at", json!("2999-01-01T00:00:00Z")),
        ("callback_url", json!("no URL")),
        ("model", json!("other")),
        ("options", json!([])),
    ] {
        let body = json!({"type": "scan", "documents": one, field: value});
        fields.wrong(SUBMIT, &body, &[&format!("/{field}")]);
    }
    fields.too_large(SUBMIT, &json!({"type": "scan", "documents": numbered(10_001)}));
}

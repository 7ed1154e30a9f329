//! Pages on other origins, clients behind a proxy, `ip_allow`, the limit on failed authentications, and the user agent in
//! the audit. The tests play the proxy themselves, and each has client addresses of its own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::TenantId;
use protocol::keys::{ApiKey, RANDOM_BYTES};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::cli::Shell;
use crate::stage::{Profile, account, call, eventually, on_profile, same, text};

const PAGE: &str = "https://app.example";
const FAILURES_MAX: u8 = 3;
const AUDITED_WITHIN: Duration = Duration::from_secs(20);
const OFFICE: &str = "198.51.100.0/24";
const INSIDE: &str = "198.51.100.7";
const OUTSIDE: &str = "203.0.113.7";

async fn behind_a_proxy(script: impl AsyncFnOnce(&Cluster) -> Result<()>) {
    on_profile(Profile::Public, script).await;
}

/// Adds the settings of a node behind a proxy.
pub(crate) fn settings(options: Options) -> Options {
    options
        .set(&format!("http.cors_origins={PAGE}"))
        .set("http.trusted_proxies=127.0.0.1")
        .set(&format!("auth.limiter.failures_max={FAILURES_MAX}"))
        .set("auth.limiter.window_s=3600")
}

async fn send_from(node: &Cluster, address: &str, request: Request) -> Result<Response> {
    request.header("X-Forwarded-For", address).send(&node.url(0)).await
}

async fn me_from(node: &Cluster, address: &str, key: &str) -> Result<Response> {
    send_from(node, address, Request::get("/v1/me").bearer(key)).await
}

/// The statuses of requests with these credentials from one address.
async fn statuses(node: &Cluster, address: &str, credentials: &[&str]) -> Result<Vec<u16>> {
    let mut statuses = Vec::new();
    for credential in credentials {
        statuses.push(me_from(node, address, credential).await?.status);
    }
    Ok(statuses)
}

async fn create_key(node: &Cluster, caller: &str, body: &Value) -> Result<Response> {
    send_from(node, INSIDE, Request::post("/v1/keys").bearer(caller).json(body.to_string())).await
}

async fn office_key(node: &Cluster, caller: &str) -> Result<String> {
    let made = create_key(node, caller, &json!({"name": "office", "ip_allow": [OFFICE]})).await?;
    text(&made.ok(201)?, "api_key")
}

/// The access token of a new admin, issued by a key.
async fn issued_token(node: &Cluster, key: &str) -> Result<String> {
    let user = Request::new("PUT", "/v1/users/author").bearer(key).json(r#"{"role": "admin"}"#);
    let user = send_from(node, INSIDE, user).await?;
    ensure!(user.status < 300, "{}", user.text());
    let issued =
        send_from(node, INSIDE, Request::post("/v1/users/author/tokens").bearer(key)).await?;
    text(&issued.json()?, "access_token")
}

/// The access token of a session of a new user.
async fn session_token(node: &Cluster, key: &str, email: &str) -> Result<String> {
    let mut body = json!({"email": email, "password": "a long password"});
    let sign_in = Request::post("/v1/sessions").json(body.to_string());
    body["role"] = json!("viewer");
    let user = Request::post("/v1/users").bearer(key).json(body.to_string());
    send_from(node, INSIDE, user).await?.ok(201)?;
    text(&send_from(node, INSIDE, sign_in).await?.ok(201)?, "access_token")
}

async fn audit_record(node: &Cluster, key: &str, response: &Response) -> Result<Value> {
    let id = response.header("x-request-id").context("no request id")?;
    eventually("the audit record", AUDITED_WITHIN, async || {
        let page = call(node, 0, key, "GET", "/v1/audit", None).await?.ok(200)?;
        let records = page["data"].as_array().context("no records")?;
        records.iter().find(|record| record["request_id"] == id).cloned().context("not yet")
    })
    .await
}

#[tier::api]
async fn every_path_answers_a_preflight_without_a_credential() {
    behind_a_proxy(async |node| {
        let document = Request::get("/openapi.json").send(&node.url(0)).await?.ok(200)?;
        let paths = document["paths"].as_object().context("no paths")?;
        for path in paths.keys().filter(|path| *path != "/admin/v1/init") {
            let preflight = Request::new("OPTIONS", &path.replace(['{', '}'], ""))
                .header("Origin", PAGE)
                .header("Access-Control-Request-Method", "PUT")
                .header("Access-Control-Request-Headers", "authorization,if-match");
            let response = preflight.send(&node.url(0)).await?;
            same(path, response.status, 204)?;
            let allowed = ["origin", "methods", "headers", "credentials"]
                .map(|name| response.header(&format!("access-control-allow-{name}")));
            same(path, allowed, [PAGE, "PUT", "authorization,if-match", "true"].map(Some))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_page_can_read_the_headers_of_results_and_errors() {
    behind_a_proxy(async |node| {
        let home = account(node, "pages", json!({})).await?;
        let always_readable = ["cache-control", "content-length", "content-type"];
        let of_the_transport = ["connection", "date", "vary"];
        for request in [
            Request::post("/v1/limits/check").bearer(&home.key).json("{}"),
            Request::post("/v1/documents").bearer(&home.key).json(r#"{"text": "Hello."}"#),
            Request::get("/v1/me"),
            Request::get("/v1/nothing"),
            Request::new("PUT", "/v1/me"),
        ] {
            let response = request.header("Origin", PAGE).send(&node.url(0)).await?;
            same("origin", response.header("access-control-allow-origin"), Some(PAGE))?;
            let exposed = response.header("access-control-expose-headers").context("no list")?;
            let exposed = exposed.to_ascii_lowercase();
            let mut hidden = response.header_names();
            hidden
                .retain(|name| !always_readable.contains(name) && !of_the_transport.contains(name));
            hidden.retain(|name| !name.starts_with("access-control-"));
            hidden.retain(|name| !exposed.split(", ").any(|listed| listed == *name));
            same("hidden headers", hidden, Vec::new())?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_remote_client_of_a_local_proxy_cannot_ask_for_the_first_key() {
    behind_a_proxy(async |node| {
        let init = Request::post("/admin/v1/init");
        send_from(node, "192.0.2.1", init.clone()).await?.problem(401, "unauthenticated")?;
        send_from(node, "127.0.0.1", init).await?.problem(409, "conflict").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_key_and_its_tokens_work_only_from_its_addresses() {
    behind_a_proxy(async |node| {
        let home = account(node, "office key", json!({})).await?;
        let key = office_key(node, &home.key).await?;
        let token = issued_token(node, &key).await?;
        let credentials = [key.as_str(), &token, &home.key];
        same("inside", statuses(node, INSIDE, &credentials).await?, vec![200, 200, 200])?;
        for address in [OUTSIDE, "unknown"] {
            same(address, statuses(node, address, &credentials).await?, vec![403, 403, 200])?;
        }
        // This request has the form that the fast path takes.
        let check = format!(
            "POST /v1/limits/check HTTP/1.1\r\nHost: skep\r\nX-API-Key: {key}\r\n\
             Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{{}}"
        );
        let spend = Request::post("/v1/limits/check").bearer(&key).json("{}");
        send_from(node, INSIDE, spend).await?.ok(200)?;
        let direct = tests::raw::send_bytes(&node.url(0), check.as_bytes()).await?;
        direct.problem(403, "address_refused").map(drop)
    })
    .await;
}

#[tier::api]
async fn the_list_of_a_tenant_binds_keys_sessions_and_signed_urls_but_no_operator() {
    behind_a_proxy(async |node| {
        let home = account(node, "office tenant", json!({"ip_allow": [OFFICE]})).await?;
        let token = session_token(node, &home.key, "office@example.com").await?;
        let announce = Request::post("/v1/uploads").bearer(&home.key).json(r#"{"file_count": 1}"#);
        let upload = send_from(node, INSIDE, announce).await?.json()?;
        let url = text(&upload["upload_urls"][0], "upload_url")?;
        let target = url.strip_prefix("http://skep").context("another host")?;
        let usage = Request::get("/v1/usage");
        for (request, outside) in [
            (usage.clone().bearer(&home.key), 403),
            (usage.clone().bearer(&token), 403),
            (Request::new("PUT", target).body("text"), 403),
            (usage.bearer(node.admin_key()?).header("X-Tenant-Id", &home.id), 200),
        ] {
            same("outside", send_from(node, OUTSIDE, request.clone()).await?.status, outside)?;
            same("inside", send_from(node, INSIDE, request).await?.status, 200)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_new_key_inherits_the_list_of_its_maker_and_cannot_widen_it() {
    behind_a_proxy(async |node| {
        let home = account(node, "inherits", json!({})).await?;
        let key = office_key(node, &home.key).await?;
        for maker in [issued_token(node, &key).await?, key] {
            let plain = create_key(node, &maker, &json!({"name": "a"})).await?.ok(201)?;
            same("inherited", &plain["ip_allow"], &json!([OFFICE]))?;
            let narrow = json!({"name": "a", "ip_allow": [INSIDE]});
            let narrow = create_key(node, &maker, &narrow).await?.ok(201)?;
            same("narrower", &narrow["ip_allow"], &json!([INSIDE]))?;
            for wider in [json!([]), json!(["198.51.0.0/16"]), json!([INSIDE, OUTSIDE])] {
                let body = json!({"name": "a", "ip_allow": wider});
                create_key(node, &maker, &body).await?.problem(403, "address_refused")?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_key_gets_no_wider_key_by_a_rotation_or_a_replay() {
    behind_a_proxy(async |node| {
        let home = account(node, "rotates", json!({})).await?;
        let key = office_key(node, &home.key).await?;
        let create = Request::post("/v1/keys").json(r#"{"name": "open"}"#);
        let rotate = Request::post("/v1/keys/3/rotate");
        for (once, request) in [("create", create), ("rotate", rotate)] {
            let request = request.header("Idempotency-Key", once);
            send_from(node, INSIDE, request.clone().bearer(&home.key)).await?.ok(201)?;
            send_from(node, INSIDE, request.bearer(&key)).await?.problem(403, "address_refused")?;
        }
        let wider = Request::post("/v1/keys/1/rotate").bearer(&key);
        send_from(node, INSIDE, wider).await?.problem(403, "address_refused")?;
        me_from(node, INSIDE, &home.key).await?.ok(200)?;
        let own = send_from(node, INSIDE, Request::post("/v1/keys/2/rotate").bearer(&key)).await?;
        same("the successor's list", &own.ok(201)?["ip_allow"], &json!([OFFICE]))
    })
    .await;
}

#[tier::api]
async fn me_shows_the_user_of_a_session_and_no_key_id() {
    behind_a_proxy(async |node| {
        let home = account(node, "me", json!({})).await?;
        let token = session_token(node, &home.key, "me@example.com").await?;
        let me = me_from(node, INSIDE, &token).await?.ok(200)?;
        let shown = json!([me["user"]["email"], me["user"]["role"], me["key"]["key_id"]]);
        same("the user", shown, json!(["me@example.com", "viewer", 0]))
    })
    .await;
}

#[tier::api]
async fn a_source_that_guesses_gets_429_and_its_valid_keys_pass() {
    behind_a_proxy(async |node| {
        let home = account(node, "shares an address", json!({})).await?;
        let tenant = TenantId::parse(&home.id)?;
        let mut guessed = Vec::new();
        for number in 0..=FAILURES_MAX {
            let guess = ApiKey::new(tenant, [number; RANDOM_BYTES]);
            guessed.push(me_from(node, "192.0.2.2", guess.text()).await?.status);
        }
        same("guesses", guessed, vec![401, 401, 401, 429])?;
        let limited = me_from(node, "192.0.2.2", "nonsense").await?.problem(429, "rate_limited")?;
        same("policy", &limited["policy"], &json!("failed_authentications"))?;
        me_from(node, "192.0.2.2", &home.key).await?.ok(200)?;
        me_from(node, "192.0.2.3", "nonsense").await?.problem(401, "unauthenticated").map(drop)
    })
    .await;
}

#[tier::api]
async fn unknown_keys_of_another_system_count_as_guesses_and_an_imported_one_passes() {
    behind_a_proxy(async |node| {
        let home = account(node, "has moved in", json!({})).await?;
        let keys = [0, 1, 2, 3, 4].map(|number| format!("anno_pro_{}_{number}", home.id));
        crate::moving_in::import(node, &home.id, json!({"api_key": keys[4]})).await?.ok(200)?;
        let sent = keys.each_ref().map(String::as_str);
        same("keys", statuses(node, "192.0.2.84", &sent).await?, vec![401, 401, 401, 429, 200])
    })
    .await;
}

#[tier::api]
async fn revoked_credentials_that_are_retried_lock_no_source_out() {
    behind_a_proxy(async |node| {
        let home = account(node, "revokes", json!({})).await?;
        let used = office_key(node, &home.key).await?;
        let unused = office_key(node, &home.key).await?;
        let token = issued_token(node, &used).await?;
        for target in ["/v1/keys/2", "/v1/keys/3"] {
            call(node, 0, &home.key, "DELETE", target, None).await?.ok(200)?;
        }
        let retried = [used.as_str(), &unused, &token].repeat(4);
        same("retries", statuses(node, "192.0.2.4", &retried).await?, vec![401; 12])?;
        // Only the key that the node had never accepted has counted, once.
        same("others", statuses(node, "192.0.2.4", &["a", "b", "c"]).await?, vec![401, 401, 429])
    })
    .await;
}

#[tier::api]
async fn a_failed_sign_in_counts_against_its_source() {
    behind_a_proxy(async |node| {
        statuses(node, "192.0.2.5", &["a", "b"]).await?;
        let body = json!({"email": "nobody@example.com", "password": "a wrong password"});
        let sign_in = Request::post("/v1/sessions").json(body.to_string());
        send_from(node, "192.0.2.5", sign_in).await?.problem(401, "unauthenticated")?;
        me_from(node, "192.0.2.5", "c").await?.problem(429, "rate_limited").map(drop)
    })
    .await;
}

#[tier::api]
async fn the_audit_has_the_client_of_a_refused_key_without_its_secrets() {
    behind_a_proxy(async |node| {
        let home = account(node, "audited", json!({})).await?;
        let key = office_key(node, &home.key).await?;
        let request = Request::get("/v1/me?token=secret").bearer(&key);
        let request = request.header("User-Agent", format!("probe/1 (a, b) {key}"));
        let refused = send_from(node, OUTSIDE, request).await?;
        let record = audit_record(node, &home.key, &refused).await?;
        let shown = ["key_id", "code", "address", "path", "user_agent"].map(|name| &record[name]);
        let agent = "probe/1 (a, b) sk_live_...";
        let wanted = json!([2, "address_refused", OUTSIDE, "/v1/me?token=…", agent]);
        same("the record", json!(shown), wanted)
    })
    .await;
}

#[tier::api]
async fn the_commands_show_addresses_and_agents_and_verify_an_export() {
    behind_a_proxy(async |node| {
        let home = account(node, "commands", json!({})).await?;
        let request = Request::post("/v1/keys").bearer(&home.key).json(r#"{"name": "a"}"#);
        let request = request.header("Idempotency-Key", "a").header("User-Agent", "probe/1 (a, b)");
        request.send(&node.url(0)).await?.ok(201)?;
        let export = call(node, 0, &home.key, "GET", "/v1/audit/export", None).await?.text();
        let directory = tempfile::tempdir()?;
        std::fs::write(directory.path().join("whole"), &export)?;
        // Released verifiers refuse a field that they do not know.
        same("an agent in the export", export.contains("user_agent"), false)?;
        let shell = Shell { node: &node.url(0), key: &home.key, directory: directory.path() };
        let rows = [
            ("audit list -o table", 0, "probe/1 (a, b)"),
            ("audit verify whole", 0, "records are whole"),
            ("key create b --ip-allow 10.1.2.3/8,::1", 0, "sk_live_"),
            ("key list -o table", 0, "10.0.0.0/8,::1"),
            (
                "config dump --set mail.from=a@b.example --set mail.url=smtp://a:b@c",
                0,
                "smtp://…@c",
            ),
        ];
        shell.says(&rows).await
    })
    .await;
}

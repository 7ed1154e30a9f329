//! The requests of APFA's frontend: sign-in with a cookie, conversations, lists and a used-up plan.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::stage::{
    Profile, account, call, on_profile, on_shared_nodes, same, text, unlimited_account,
};

const PASSWORD: &str = "correct horse battery";
const QUESTION: &str = "When is the deposit due?";

/// Creates an editor, and returns the body with which it signs in.
async fn editor(cluster: &Cluster, key: &str) -> Result<Value> {
    let email = format!("{}@example.com", client::new_idempotency_key());
    let user = json!({"email": email, "role": "editor", "password": PASSWORD});
    call(cluster, 0, key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
    Ok(json!({"username": email, "password": PASSWORD, "remember_me": false}))
}

fn sign_in(credentials: &Value) -> Request {
    Request::post("/apfa/token").json(credentials.to_string())
}

async fn with_cookie(
    cluster: &Cluster,
    node: usize,
    route: &str,
    cookie: &str,
) -> Result<Response> {
    let request = Request::post(&format!("/apfa/token/{route}"));
    request
        .header("Cookie", format!("refresh_token=other; {cookie}"))
        .send(&cluster.url(node))
        .await
}

fn cookie_of(response: &Response) -> Result<String> {
    let line = response.header("set-cookie").context("no cookie")?;
    Ok(line.split(';').next().unwrap_or_default().to_owned())
}

/// Sends a request such as `GET /documents` below the prefix. `null` is no body.
async fn send(cluster: &Cluster, credential: &str, line: &str, body: Value) -> Result<Response> {
    let (method, target) = line.split_once(' ').context("no method")?;
    let body = Some(&body).filter(|body| !body.is_null());
    call(cluster, 0, credential, method, &format!("/apfa{target}"), body).await
}

async fn get(cluster: &Cluster, credential: &str, target: &str) -> Result<Value> {
    send(cluster, credential, &format!("GET {target}"), Value::Null).await?.ok(200)
}

async fn upload(cluster: &Cluster, credential: &str, name: &str, content: &str) -> Result<Value> {
    let head = format!("--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"");
    let request = Request::post("/apfa/documents/upload").bearer(credential);
    let request = request.header("Content-Type", "multipart/form-data; boundary=b");
    request
        .body(format!("{head}\r\n\r\n{content}\r\n--b--\r\n"))
        .send(&cluster.url(0))
        .await?
        .ok(201)
}

#[tier::api]
async fn a_cookie_renews_its_session_until_it_is_revoked() {
    on_shared_nodes(async |cluster| {
        let credentials = editor(cluster, &unlimited_account(cluster, "apfa").await?.key).await?;
        let entered = sign_in(&credentials)
            .header("X-Forwarded-Proto", "https")
            .send(&cluster.url(0))
            .await?;
        same("body", &entered.ok(200)?["refresh_token"], &json!("httponly_cookie"))?;
        let line = entered.header("set-cookie").unwrap_or_default();
        ensure!(line.ends_with("Path=/; HttpOnly; SameSite=Strict; Secure"), "{line}");
        let first = cookie_of(&entered)?;
        let in_body = json!({"refresh_token": first.trim_start_matches("refresh_token=")});
        let native = Request::post("/v1/sessions/refresh").json(in_body.to_string());
        native.send(&cluster.url(0)).await?.problem(401, "unauthenticated")?;

        let renewed = with_cookie(cluster, 1, "refresh", &first).await?;
        let token = text(&renewed.ok(200)?, "access_token")?;
        same("user", &get(cluster, &token, "/users/me").await?["email"], &credentials["username"])?;
        let second = cookie_of(&renewed)?;
        let revoked = with_cookie(cluster, 2, "revoke", &second).await?;
        same("cookie", cookie_of(&revoked)?.as_str(), "refresh_token=")?;
        with_cookie(cluster, 0, "refresh", &second).await?.problem(401, "unauthenticated")?;
        send(cluster, &token, "GET /users/me", Value::Null)
            .await?
            .problem(401, "unauthenticated")
            .map(drop)
    })
    .await;
}

#[tier::api]
async fn two_tabs_share_a_cookie_and_an_older_one_ends_the_session() {
    on_shared_nodes(async |cluster| {
        let credentials = editor(cluster, &unlimited_account(cluster, "apfa").await?.key).await?;
        let first = cookie_of(&sign_in(&credentials).send(&cluster.url(0)).await?)?;
        let (one, other) = tokio::try_join!(
            with_cookie(cluster, 0, "refresh", &first),
            with_cookie(cluster, 1, "refresh", &first)
        )?;
        same("statuses", [one.status, other.status], [200, 200])?;
        let next: Vec<_> = [&one, &other].into_iter().flat_map(cookie_of).collect();
        same("new cookies", next.len(), 1)?;
        let third = cookie_of(&with_cookie(cluster, 2, "refresh", &next[0]).await?)?;
        with_cookie(cluster, 0, "refresh", &first).await?.problem(401, "unauthenticated")?;
        with_cookie(cluster, 0, "refresh", &third).await?.problem(401, "unauthenticated").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_person_registers_once_and_signs_in_with_a_form_of_a_listed_origin() {
    on_profile(Profile::Public, async |cluster| {
        let url = cluster.url(0);
        let person =
            json!({"email": "author@example.com", "password": PASSWORD, "terms_accepted": true});
        let register = Request::post("/apfa/register").json(person.to_string());
        register.send(&url).await?.ok(201)?;
        register.send(&url).await?.problem(409, "conflict")?;
        let form = |origin: &str, password: &str| {
            let request = Request::post("/apfa/token").header("Origin", origin);
            let request = request.header("Content-Type", "application/x-www-form-urlencoded");
            request.body(format!(
                "username=author%40example.com&password={}",
                password.replace(' ', "+")
            ))
        };
        form("https://other.example", PASSWORD)
            .send(&url)
            .await?
            .problem(403, "address_refused")?;
        let entered = form("https://app.example", PASSWORD).send(&url).await?.ok(200)?;
        same("role", &entered["user_profile"]["role"], &json!("admin"))?;
        for _ in 0..5 {
            form("https://app.example", "wrong").send(&url).await?;
        }
        same("locked", form("https://app.example", PASSWORD).send(&url).await?.status, 429)
    })
    .await;
}

#[tier::api]
async fn a_conversation_keeps_its_title_sources_and_rating_for_its_user() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "apfa").await?.key;
        let entered = sign_in(&editor(cluster, &key).await?).send(&cluster.url(0)).await?;
        let token = text(&entered.ok(200)?, "access_token")?;
        upload(cluster, &token, "lease.txt", "The deposit is due on the first of May.").await?;
        let made = send(cluster, &token, "POST /conversations", json!({"title": null})).await?;
        let id = text(&made.ok(201)?, "id")?;
        let one = format!("/conversations/{id}");
        send(cluster, &token, &format!("PATCH {one}"), json!({"title": "Lease"})).await?.ok(200)?;
        let asked = json!({"query": QUESTION, "conversation_id": id});
        send(cluster, &token, "POST /generate-advice", asked).await?.ok(200)?;

        let listed = get(cluster, &token, "/conversations?limit=50&offset=0").await?;
        same(
            "summary",
            json!([listed[0]["title"], listed[0]["preview"]]),
            json!(["Lease", QUESTION]),
        )?;
        same("of the key", get(cluster, &key, "/conversations").await?, json!([]))?;
        let answer = get(cluster, &token, &one).await?["messages"][1].take();
        same("source", &answer["sources"][0]["title"], &json!("lease.txt"))?;
        let rate = format!("PUT {one}/messages/{}/feedback", text(&answer, "id")?);
        for rating in [json!("up"), Value::Null] {
            send(cluster, &token, &rate, json!({"feedback": rating})).await?.ok(200)?;
            same("rating", &get(cluster, &token, &one).await?["messages"][1]["feedback"], &rating)?;
        }
        same(
            "deleted",
            send(cluster, &token, &format!("DELETE {one}"), Value::Null).await?.status,
            204,
        )?;
        same("list", get(cluster, &token, "/conversations").await?, json!([]))
    })
    .await;
}

#[tier::api]
async fn every_parameter_of_the_lists_has_its_effect() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "apfa").await?.key;
        for (name, content) in [("B.txt", "Rent is due."), ("a.md", "Rent."), ("c.txt", "Rent is due in May."), ("d.txt", "Rent too.")] {
            upload(cluster, &key, name, content).await?;
        }
        editor(cluster, &key).await?;
        for (target, pointer, wanted) in [
            ("/documents?sort=newest&page_size=500", "/documents/0/filename", json!("d.txt")),
            ("/documents?sort=oldest&page=2&page_size=1", "/documents/0/filename", json!("a.md")),
            ("/documents?sort=name", "/documents/0/filename", json!("a.md")),
            ("/documents?sort=size&status=completed", "/documents/0/filename", json!("c.txt")),
            ("/documents?search=b.T", "/total_count", json!(1)),
            ("/documents?status=failed", "/total_count", json!(0)),
            ("/documents/search?query=rent&similarity_threshold=0&document_type=md&source=manual", "/total_results", json!(1)),
            ("/admin/knowledge-base/documents?page_size=3", "/total_pages", json!(2)),
            ("/admin/users?search=EXAMPLE.com", "/total_count", json!(1)),
            ("/admin/users?search=nobody", "/total_count", json!(0)),
            ("/admin/audit-logs?action=create&status=success", "/total_count", json!(4)),
            ("/admin/audit-logs?date_to=2020-01-01", "/total_count", json!(0)),
        ] {
            same(target, get(cluster, &key, target).await?.pointer(pointer), Some(&wanted))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_upload_is_whole_and_within_the_plan_or_refused() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "apfa", json!({"overrides": {"max_bytes": 1_000}})).await?.key;
        let file = |name: &str, content: &[u8]| {
            let head = format!("--b\r\nContent-Disposition: form-data; filename={name}\r\n\r\n");
            [head.as_bytes(), content, b"\r\n"].concat()
        };
        let small = file("a.txt", b"Rent.");
        // Each of these bytes of Windows-1252 takes two in UTF-8.
        let growing = file("b.txt", &b"\xe4\xf6\xfc ".repeat(240));
        for (route, form, status) in [
            ("upload", [&small, &small, &b"--b--"[..]].concat(), 422),
            ("upload/batch", [&small[..], &small].concat(), 400),
            ("upload", [&growing, &b"--b--"[..]].concat(), 413),
            ("upload/batch", [&growing, &b"--b--"[..]].concat(), 413),
        ] {
            let request = Request::post(&format!("/apfa/documents/{route}")).bearer(&key);
            let request = request.header("Content-Type", "multipart/form-data; boundary=b");
            same(route, request.body(form).send(&cluster.url(0)).await?.status, status)?;
        }
        let notes: Vec<_> = (0..9).map(|id| json!({"id": id.to_string(), "text": "A."})).collect();
        let notes = json!({"documents": notes});
        call(cluster, 0, &key, "POST", "/anno/v1/semantic/index", Some(&notes)).await?.ok(202)?;
        upload(cluster, &key, "last.txt", "Rent.").await?;
        let listed = get(cluster, &key, "/documents?sort=newest").await?;
        let seen = json!([listed["total_count"], listed["documents"][0]["filename"]]);
        same("the list", seen, json!([10, "last.txt"]))
    })
    .await;
}

#[tier::api]
async fn a_used_up_day_is_402_and_a_rate_is_429() {
    on_shared_nodes(async |cluster| {
        for (limits, status) in
            [(json!({"per_day": 1}), 402), (json!({"rate": 1, "burst": 1}), 429)]
        {
            let key = account(cluster, "apfa", json!({"overrides": limits})).await?.key;
            let ask = || send(cluster, &key, "POST /generate-advice", json!({"query": QUESTION}));
            let responses = futures::future::try_join_all([ask(), ask(), ask(), ask()]).await?;
            same("refusal", responses.iter().map(|response| response.status).max(), Some(status))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn probes_and_refusals_need_no_credential() {
    on_shared_nodes(async |cluster| {
        let open = async |target: &str| Request::get(target).send(&cluster.url(0)).await;
        ensure!(open("/apfa/health").await?.ok(200)?["components"].is_array());
        let metrics = open("/apfa/metrics").await?.text();
        ensure!(
            metrics.contains(r#"apfa_response_time_seconds_bucket{endpoint="/health""#),
            "{metrics}"
        );
        let refused = open("/apfa/market/history?ticker=A").await?.problem(410, "gone")?;
        same("reason", &refused["detail"], &json!("skep has no market data"))
    })
    .await;
}

#[tier::api]
async fn advice_has_a_class_its_log_is_anonymized_and_a_hit_has_a_date() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "governance", json!({})).await?.key;
        let post =
            async |path: &str, body: Value| call(cluster, 0, key, "POST", path, Some(&body)).await;
        let stored =
            post("/v1/documents", json!({"text": "The rate is 4 percent."})).await?.ok(201)?;
        for (query, class) in [
            ("My SSN is 536-90-4399. What is the rate?", "restricted"),
            ("CONFIDENTIAL: what is the rate?", "internal"),
            ("What is confidentiality?", "public"),
        ] {
            let advice = post("/apfa/generate-advice", json!({"query": query})).await?.ok(200)?;
            same(query, &advice["classification"], &json!(class))?;
        }
        let export = "/v1/exports/questions?format=ndjson";
        let log = call(cluster, 0, key, "GET", export, None).await?.text();
        ensure!(log.contains("My SSN is <SSN_1>.") && !log.contains("536-90"), "{log}");
        let found =
            post("/apfa/documents/semantic-search", json!({"query": "rate"})).await?.ok(200)?;
        let metadata = &found["results"][0]["document_metadata"];
        same("the date", text(metadata, "creation_date")?, text(&stored, "created_at")?)
    })
    .await;
}

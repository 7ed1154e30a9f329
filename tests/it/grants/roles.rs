//! The rights that grants and roles give on one document, and the changes of its access.

use anyhow::ensure;
use serde_json::{Value, json};
use tests::raw::Request;

use super::{Team, grant};
use crate::cli::Shell;
use crate::stage::{on_shared_nodes, same, text};

/// The statuses of reading, changing, sharing and deleting, by the role, the grant and the restriction.
const MATRIX: [(&str, Option<&str>, bool, [u16; 4]); 14] = [
    ("viewer", None, false, [200, 403, 403, 403]),
    ("viewer", None, true, [404, 403, 403, 403]),
    ("viewer", Some("viewer"), true, [200, 403, 403, 403]),
    ("viewer", Some("editor"), true, [200, 200, 403, 403]),
    ("viewer", Some("editor"), false, [200, 200, 403, 403]),
    ("viewer", Some("owner"), true, [200, 200, 200, 200]),
    ("editor", None, false, [200, 200, 403, 200]),
    ("editor", None, true, [404, 404, 404, 404]),
    ("editor", Some("viewer"), true, [200, 403, 403, 403]),
    ("editor", Some("viewer"), false, [200, 403, 403, 403]),
    ("editor", Some("editor"), false, [200, 200, 403, 403]),
    ("editor", Some("owner"), true, [200, 200, 200, 200]),
    ("admin", None, true, [200, 200, 200, 200]),
    ("admin", Some("viewer"), true, [200, 200, 200, 200]),
];

const READS: [&str; 9] = [
    "/v1/documents/ID?text=true",
    "/v1/documents/ID/access",
    "/v1/documents/ID/versions",
    "/v1/documents/ID/diff",
    "/v1/documents/ID/export?format=html",
    "/v1/documents/ID/search?q=a",
    "/redline/documents/ID",
    "/redline/documents/ID/changes",
    "/apfa/documents/ID/status",
];

fn changes() -> [(&'static str, Value); 5] {
    let first = json!({"range": {"start": 0, "end": 1}, "text": "d"});
    [
        ("PATCH /v1/documents/ID", json!({"title": "b"})),
        ("PUT /v1/documents/ID/text", json!({"text": "c"})),
        ("POST /v1/documents/ID/restore", json!({"version": 1})),
        ("PATCH /redline/documents/ID", json!({"changes": [first]})),
        ("PATCH /redline/documents/ID/append", json!({"text": "e"})),
    ]
}

#[tier::api]
async fn a_grant_decides_before_the_role() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        for (role, granted, restricted, [read, change, share, delete]) in MATRIX {
            let token = team.user(role, role).await?;
            let id = team.create(&team.key, json!({"text": "a"})).await?;
            let grants = granted.map_or(json!([]), |granted| grant(role, granted));
            let access = json!({"restricted": restricted, "grants": grants});
            team.set_access(&id, access.clone()).await?;
            let check = async |line: &str, body: Value, wanted: u16| {
                let status = team.send(&token, &line.replace("ID", &id), body).await?.status;
                same(&format!("{line} as {role} with {access}"), status, wanted)
            };
            for target in READS {
                check(&format!("GET {target}"), Value::Null, read).await?;
            }
            for (line, body) in changes() {
                check(line, body, change).await?;
            }
            check("PUT /v1/documents/ID/access", access.clone(), share).await?;
            check("DELETE /v1/documents/ID", Value::Null, delete).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_redline_changes_only_the_documents_that_the_user_may_edit() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "viewer").await?;
        let mut documents = Vec::new();
        for grants in [grant("author", "editor"), grant("author", "viewer"), json!([])] {
            let id = team.create(&team.key, json!({"text": "a"})).await?;
            team.restrict(&id, grants).await?;
            let change = json!({"target": {"text": "a"}, "replacement": "b"});
            documents.push(json!({"id": id, "changes": [change]}));
        }
        let redline = async |documents: &[Value]| {
            team.send(&token, "POST /v1/documents/redline", json!({"documents": documents})).await
        };
        let results = redline(&documents).await?.ok(200)?;
        let outcome = |at: usize| {
            json!([results["documents"][at]["version"], results["documents"][at]["reason"]])
        };
        let wanted = [json!([2, null]), json!([1, "forbidden"]), json!([null, "not_found"])];
        same("results", [0, 1, 2].map(outcome), wanted)?;
        redline(&documents[1..]).await?.problem(403, "scope_missing")?;
        redline(&[]).await?.problem(403, "scope_missing").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_user_owns_the_documents_that_it_creates() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let colleague = team.user("colleague", "editor").await?;
        for (line, body, status) in [
            ("POST /v1/documents", json!({"text": "a", "external_id": "a"}), 201),
            ("POST /v1/documents/batch", json!({"documents": [{"text": "b"}]}), 200),
            ("POST /redline/documents", json!({"text": "c"}), 201),
            ("POST /anno/v1/semantic/index", json!({"documents": [{"id": "d", "text": "d"}]}), 202),
        ] {
            team.send(&author, line, body).await?.ok(status)?;
        }
        for (token, role) in [(&author, "owner"), (&colleague, "editor")] {
            let page = team.get(token, "/v1/documents").await?.ok(200)?;
            let roles = [0, 1, 2, 3].map(|row| page["data"][row]["my_role"].as_str());
            same("roles", roles, [Some(role); 4])?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_external_id_overwrites_no_hidden_document() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&team.key, json!({"text": "a", "external_id": "plan"})).await?;
        let next = json!({"text": "b", "external_id": "plan"});
        for (grants, status) in [(json!([]), 409), (grant("author", "viewer"), 403)] {
            team.restrict(&id, grants).await?;
            let one = team.send(&token, "POST /v1/documents", next.clone()).await?;
            let batch = json!({"documents": [next]});
            let many = team.send(&token, "POST /v1/documents/batch", batch).await?;
            same("statuses", [one.status, many.status], [status; 2])?;
        }
        let document = team.get(&team.key, &format!("/v1/documents/{id}")).await?.ok(200)?;
        same("version", &document["version"], &json!(1))
    })
    .await;
}

#[tier::api]
async fn the_access_has_versions_of_its_own() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&token, json!({"text": "a"})).await?;
        let put = async |key: &str, tag: &str| {
            let request = Request::new("PUT", &format!("/v1/documents/{id}/access")).bearer(&token);
            let request = request.header("Idempotency-Key", key).header("If-Match", tag);
            request.json(r#"{"restricted":true,"grants":[]}"#).send(&cluster.url(1)).await
        };
        put("early", "\"2\"").await?.problem(412, "precondition_failed")?;
        let wanted = json!({"restricted": true, "grants": [], "version": 2});
        // The repetition succeeds although the first request has taken the grant of its caller away.
        for _ in 0..2 {
            let response = put("first", "\"1\"").await?;
            same("access", &response.ok(200)?, &wanted)?;
            same("tag", response.header("etag"), Some("\"2\""))?;
        }
        same("unchanged", team.restrict(&id, json!([])).await?, wanted)?;
        let document = team.get(&team.key, &format!("/v1/documents/{id}")).await?.ok(200)?;
        same("document", json!([document["version"], document["restricted"]]), json!([1, true]))
    })
    .await;
}

#[tier::api]
async fn a_later_user_of_the_same_name_inherits_no_grant() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&token, json!({"text": "merger"})).await?;
        team.restrict(&id, grant("author", "owner")).await?;
        let client = cluster.clients_of(&team.key)?;
        client.delete_user("author").await?;
        let token = team.user("author", "editor").await?;
        same("reach", super::reach(cluster, 0, &token, &id).await?, super::REFUSED)?;
        same("grants", client.document_access(&id).await?.body.grants, Vec::new())
    })
    .await;
}

#[tier::api]
async fn a_grant_gives_a_token_no_more_than_its_key_has() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        team.user("author", "viewer").await?;
        let id = team.create(&team.key, json!({"text": "a"})).await?;
        team.restrict(&id, grant("author", "owner")).await?;
        let narrow = json!({"name": "narrow", "scopes": ["keys:write", "jobs:read"]});
        let narrow = team.send(&team.key, "POST /v1/keys", narrow).await?.ok(201)?;
        let issuer = cluster.clients_of(&text(&narrow, "api_key")?)?;
        let token = issuer.user_token("author").await?.body.access_token;
        let deleted = team.send(&token, &format!("DELETE /v1/documents/{id}"), Value::Null).await?;
        deleted.problem(403, "scope_missing").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_grant_names_one_user_by_name_or_address() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let email = "author@example.com";
        let author =
            json!({"name": "author", "email": email, "role": "viewer", "password": "a long password"});
        team.send(&team.key, "POST /v1/users", author).await?.ok(201)?;
        let id = team.create(&team.key, json!({"text": "a"})).await?;
        let access = team.restrict(&id, grant("Author@example.com", "viewer")).await?;
        same(
            "grants",
            &access["grants"],
            &json!([{"user": "author", "email": email, "role": "viewer"}]),
        )?;
        for second in [email, "colleague", "colleague@example.com"] {
            let grants =
                json!([{"user": "author", "role": "owner"}, {"user": second, "role": "owner"}]);
            let body = json!({"restricted": true, "grants": grants});
            let refused =
                team.send(&team.key, &format!("PUT /v1/documents/{id}/access"), body).await?;
            same(second, &refused.json()?["errors"][0]["pointer"], &json!("/grants/1/user"))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_grant_decides_for_a_session_too() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let login = json!({"email": "grantee@example.com", "password": "a long password"});
        let mut author = login.clone();
        author["role"] = json!("viewer");
        team.send(&team.key, "POST /v1/users", author).await?.ok(201)?;
        let session =
            Request::post("/v1/sessions").json(login.to_string()).send(&cluster.url(0)).await?;
        let token = text(&session.ok(201)?, "access_token")?;
        let id = team.create(&team.key, json!({"text": "merger"})).await?;
        team.restrict(&id, grant("grantee@example.com", "editor")).await?;
        same("with the grant", super::reach(cluster, 1, &token, &id).await?, super::GRANTED)?;
        team.restrict(&id, json!([])).await?;
        let refused = super::Reach { statuses: [404, 404, 403], ..super::REFUSED };
        same("without it", super::reach(cluster, 1, &token, &id).await?, refused)
    })
    .await;
}

#[tier::api]
async fn the_commands_change_one_part_of_the_access_each() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        team.user("author", "viewer").await?;
        team.user("colleague", "viewer").await?;
        let id = team.create(&team.key, json!({"text": "a"})).await?;
        let directory = tempfile::tempdir()?;
        let shell = Shell { node: &cluster.url(0), key: &team.key, directory: directory.path() };
        for (command, code, printed) in [
            ("share ID author viewer", 0, "viewer"),
            ("restrict ID", 0, r#""restricted":true"#),
            ("share ID colleague owner", 0, "owner"),
            ("share ID author editor", 0, "editor"),
            ("unshare ID colleague", 0, r#""version":6"#),
            ("unshare ID colleague", 4, "no role"),
            ("access ID", 0, r#"[{"user":"author","email":null,"role":"editor"}]"#),
        ] {
            let line = format!("documents {}", command.replace("ID", &id));
            shell.says(&[(&line, code, printed)]).await?;
        }
        let access = cluster.clients_of(&team.key)?.document_access(&id).await?.body;
        ensure!(access.restricted, "{access:?}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn no_limit_refuses_to_take_access_away() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        team.user("author", "editor").await?;
        let auditor = |scopes: &[&str]| json!({"scopes": scopes});
        team.send(&team.key, "PUT /v1/roles/auditor", auditor(&["audit:read"])).await?.ok(200)?;
        let id = team.create(&team.key, json!({"text": "a"})).await?;
        let tenant = text(&team.get(&team.key, "/v1/me").await?.ok(200)?["tenant"], "id")?;
        let limits =
            json!({"plan": "enterprise", "overrides": {"concurrency": 0, "max_stored_bytes": 1}});
        team.send(cluster.admin_key()?, &format!("PUT /v1/tenants/{tenant}/plan"), limits)
            .await?
            .ok(200)?;

        let share = format!("PUT /v1/documents/{id}/access");
        let restricted = |grants| json!({"restricted": true, "grants": grants});
        for (line, body, status) in [
            (share.as_str(), restricted(grant("author", "editor")), 200),
            (&share, restricted(grant("author", "viewer")), 200),
            (&share, restricted(grant("author", "editor")), 402),
            (&share, restricted(json!([])), 200),
            (&share, json!({"restricted": false, "grants": []}), 402),
            ("PUT /v1/users/author", json!({"role": "viewer"}), 200),
            ("PUT /v1/users/author", json!({"role": "editor"}), 402),
            ("PUT /v1/roles/auditor", auditor(&[]), 200),
            ("PUT /v1/roles/auditor", auditor(&["scan"]), 402),
        ] {
            let what = format!("{line} {body}");
            same(&what, team.send(&team.key, line, body).await?.status, status)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_repeated_dry_run_quotes_no_hidden_document() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&team.key, json!({"text": "merger"})).await?;
        let change = json!({"range": {"start": 0, "end": 6}, "replacement": "b"});
        let body = json!({"dry_run": true, "documents": [{"id": id, "changes": [change]}]});
        let quotes = async || {
            let response = team.post_once(&token, "/v1/documents/redline", &body).await?;
            anyhow::Ok(response.text().contains("merger"))
        };
        same("at first", quotes().await?, true)?;
        team.restrict(&id, json!([])).await?;
        same("without a grant", quotes().await?, false)
    })
    .await;
}

//! The audit says whose rights a call has changed, and who has read an audited document.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;

use super::{Team, grant};
use crate::cli::Shell;
use crate::stage::{eventually, on_shared_nodes, same, text};

mod readers;

impl Team<'_> {
    /// The details of all records, each as a line such as `user:admin changed user:bo viewer > admin`.
    async fn details(&self) -> Result<Vec<String>> {
        let page = self.get(&self.key, "/v1/audit?order=asc&limit=500").await?.ok(200)?;
        let records: Vec<client::audit::Record> = serde_json::from_value(page["data"].clone())?;
        let mut lines = Vec::new();
        for record in records {
            let actor = if record.actor.starts_with("sk_") { "key" } else { &record.actor };
            for client::audit::Detail { action, target, before, after } in &record.details {
                let before = before.join(",");
                let after = after.join(",");
                let line = format!("{actor} {} {target} {before} > {after}", action.name());
                lines.push(line.trim_end_matches([' ', '>']).replace("  ", " "));
            }
        }
        Ok(lines)
    }
}

#[tier::api]
async fn a_change_of_rights_has_its_target_and_both_states() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let admin = team.user("first", "admin").await?;
        let send = async |line: &str, body: Value| team.send(&admin, line, body).await;
        send("PUT /v1/roles/clerk", json!({"scopes": ["documents:read"]})).await?.ok(200)?;
        for role in ["clerk", "admin", "admin"] {
            send("PUT /v1/users/second", json!({"role": role})).await?.ok(200)?;
        }
        send("PUT /v1/users/second", json!({"role": "unknown"}))
            .await?
            .problem(422, "validation")?;
        let key = json!({"name": "made", "scopes": ["scan"]});
        for _ in 0..2 {
            team.post_once(&admin, "/v1/keys", &key).await?.ok(201)?;
        }
        send("POST /v1/keys/2/rotate", json!({"overlap_s": 0})).await?.ok(201)?;
        send("DELETE /v1/keys/3", Value::Null).await?.ok(200)?;
        let id = team.create(&admin, json!({"text": "Open."})).await?;
        team.restrict(&id, grant("second", "viewer")).await?;
        send("DELETE /v1/users/second", Value::Null).await?.ok(200)?;
        team.user("second", "viewer").await?;
        team.restrict(&id, grant("second", "viewer")).await?;
        send("PUT /v1/collections/cases", json!({"legal_hold": true})).await?.ok(200)?;
        let wanted = format!(
            "key created user:first > admin
            user:first created role:clerk > documents:read
            user:first created user:second > clerk
            user:first changed user:second clerk > admin
            user:first created key:2 > scan
            user:first deleted key:2 scan
            user:first created key:3 > scan
            user:first deleted key:3 scan
            key changed document:{id} owner:first > restricted,viewer:second
            user:first deleted user:second admin
            key created user:second > viewer
            key changed document:{id} restricted > restricted,viewer:second
            user:first created collection:cases > legal_hold"
        );
        same(
            "details",
            team.details().await?,
            wanted.lines().map(|it| it.trim().to_owned()).collect(),
        )
    })
    .await;
}

#[tier::api]
async fn a_read_of_an_audited_document_is_recorded_before_it_is_answered() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let reader = team.user("reader", "editor").await?;
        let directory = tempfile::tempdir()?;
        let shell = Shell { node: &cluster.url(0), key: &team.key, directory: directory.path() };
        same(
            "the rule",
            &shell.json("collection audit-reads cases true").await?[0]["audit_reads"],
            &json!(true),
        )?;
        for (word, more, is_audited) in [
            ("Quillon", json!({"restricted": true}), true),
            ("Marlow", json!({"collection": "cases"}), true),
            ("Tessel", json!({"collection": "notes"}), false),
        ] {
            let mut new = more;
            new["text"] = format!("The rent of {word} House is 900 euros.").into();
            let id = team.create(&reader, new).await?;
            let one = format!("/v1/documents/{id}");
            let question = format!("What is the rent of {word} House?");
            let change = json!({"target": {"text": "900"}, "replacement": "950"});
            let tool = json!({"name": "get_document", "arguments": {"id": id}});
            let reads = [
                (format!("GET {one}?text=true"), Value::Null),
                (format!("GET {one}/versions"), Value::Null),
                (format!("GET {one}/export?format=html"), Value::Null),
                (format!("GET {one}/search?q=rent"), Value::Null),
                (format!("GET /v1/documents/search?q={word}"), Value::Null),
                (format!("GET /redline/documents/{id}"), Value::Null),
                (format!("GET /apfa/documents/{id}"), Value::Null),
                ("GET /v1/export?user=reader".to_owned(), Value::Null),
                ("POST /v1/search".to_owned(), json!({"query": word})),
                (
                    "POST /v1/answers".to_owned(),
                    json!({"question": question, "conversation_id": word}),
                ),
                (format!("GET /v1/conversations/{word}"), Value::Null),
                (
                    "POST /v1/documents/redline".to_owned(),
                    json!({"documents": [{"id": id, "changes": [change]}], "dry_run": true}),
                ),
                (
                    "POST /mcp".to_owned(),
                    json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": tool}),
                ),
            ];
            let wanted = format!("user:reader read document:{id}");
            let mut count = 0;
            for missing in ["?version=9", "/diff?to=9", "/export?format=html&to=9"] {
                team.get(&reader, &format!("{one}{missing}")).await?.problem(404, "not_found")?;
            }
            for (line, body) in reads {
                same(&line, team.send(&reader, &line, body).await?.status, 200)?;
                count += usize::from(is_audited);
                let details = team.details().await?;
                same(&line, details.iter().filter(|it| **it == wanted).count(), count)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_erasure_of_a_user_records_the_end_of_its_restricted_documents() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let id = team.create(&author, json!({"text": "A diary.", "restricted": true})).await?;
        let erasure = team.send(&team.key, "POST /v1/erasures", json!({"user": "author"})).await?;
        let client = cluster.client_of(0, &team.key)?;
        crate::erasures::completed(&client, &text(&erasure.ok(202)?, "id")?).await?;
        same(
            "the last detail",
            team.details().await?.pop(),
            Some(format!("system deleted document:{id} restricted")),
        )
    })
    .await;
}

#[tier::api]
async fn a_wrong_password_is_in_the_audit_of_its_tenant() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let email = format!("{}@audit.example.com", client::new_idempotency_key());
        let user = json!({"name": "author", "email": email, "role": "viewer", "password": "the right password"});
        team.send(&team.key, "POST /v1/users", user).await?.ok(201)?;
        let wrong = json!({"email": email, "password": "a wrong password"}).to_string();
        let refused = Request::post("/v1/sessions").json(wrong).send(&cluster.url(1)).await?;
        refused.problem(401, "unauthenticated")?;
        let wanted = "key created user:author > viewer; unknown sign_in_failed user:author";
        let is_recorded = async || same("details", team.details().await?.join("; ").as_str(), wanted);
        eventually("the record", Duration::from_secs(30), is_recorded).await
    })
    .await;
}

#[tier::api]
async fn an_export_has_the_details_on_request_and_its_chain_covers_them() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        team.user("first", "viewer").await?;
        team.user("second", "editor").await?;
        let client = cluster.client_of(0, &team.key)?;
        let plain = client.export_audit().await?;
        ensure!(!plain.contains("details") && !plain.contains("outcome_sha256"), "{plain}");
        let whole = client.export_audit_with_details().await?;
        let first =
            whole.lines().position(|line| line.contains("user:first")).context("no details")?;
        let [with, without] = [&whole, &plain].map(|it| it.lines().nth(first).unwrap_or_default());

        let directory = tempfile::tempdir()?;
        let shell = Shell { node: &cluster.url(0), key: &team.key, directory: directory.path() };
        for (export, exit, said) in [
            (plain.clone(), 0, "records are whole"),
            (whole.clone(), 0, "records with their details are whole"),
            (whole.replace("\"viewer\"", "\"admin\""), 1, "changed"),
            (whole.replace(with, without), 1, "changed"),
        ] {
            std::fs::write(directory.path().join("audit.ndjson"), export)?;
            shell.says(&[("audit verify audit.ndjson", exit, said)]).await?;
        }
        Ok(())
    })
    .await;
}

//! Tests whom an erasure finds, what it counts, and what it leaves.

use anyhow::{Context, Result, ensure};
use client::erasures::ErasureCertificate;
use serde_json::{Value, json};
use tests::raw::Request;

use super::{Desk, QUESTION, WITHIN, completed};
use crate::cli::Shell;
use crate::stage::{eventually, on_shared_nodes, operator, same, text, unlimited_account};

const PASSWORD: &str = "a long password of the test";

/// Collections that an erasure clears and in which the erasure by address finds no record, each with the reason.
const NOT_PLANTED: [(&str, &str); 13] = [
    ("advice", "planted by `Planted::of`"),
    ("deleted_users", "needs a user who was deleted before, as in the next test"),
    ("directory_addresses", "belongs to the directory, and not to the tenant"),
    ("document_lineage", "needs a pipeline"),
    ("document_receipts", "planted by `Planted::of`"),
    ("document_scans", "needs a file that waits for OCR"),
    ("document_uploads", "planted by `Planted::of`"),
    ("document_vectors", "needs an encoder"),
    ("document_verdicts", "written in the background, at no certain time"),
    ("extractions", "planted by `Planted::of`"),
    ("identities", "needs an identity provider"),
    ("pipeline_copies", "needs a pipeline"),
    ("second_factors", "needs an enrolment, which changes the sessions that are counted"),
];

/// Reads the declared collections from the table in the manual, which a test of the node keeps equal to them.
fn check_planted(page: &Value) -> Result<()> {
    let heads = ["| by a sweep |", "| with its document |", "| with its user |"];
    let manual = std::fs::read_to_string(tests::tree::root().join("node/docs/records.md"))?;
    let rows = manual.lines().filter(|line| heads.iter().any(|head| line.starts_with(head)));
    let declared: Vec<_> = rows.flat_map(|row| row.split('`').skip(1).step_by(2)).collect();
    for (name, reason) in NOT_PLANTED {
        ensure!(declared.contains(&name), "{name} ({reason}) is not declared as erased");
    }
    let records = page["data"].as_array().context("no records")?;
    for name in declared {
        let is_planted = records.iter().any(|record| record["collection"] == name);
        let is_listed = NOT_PLANTED.iter().any(|(listed, _)| *listed == name);
        ensure!(is_planted || is_listed, "plant a record in {name}, or list it with a reason");
    }
    Ok(())
}

async fn erase(desk: &Desk<'_>, subject: Value) -> Result<ErasureCertificate> {
    let begun = desk.send("POST /v1/erasures", subject).await?.ok(202)?;
    completed(&desk.client()?, &text(&begun, "id")?).await?.certificate.context("no certificate")
}

async fn join(desk: &Desk<'_>, name: &str, email: &str) -> Result<()> {
    let mut new = json!({"name": name, "email": email, "role": "editor", "password": PASSWORD});
    new["display_name"] = json!("Head of praline");
    desk.send("POST /v1/users", new).await?.ok(201).map(drop)
}

#[tier::api]
async fn after_an_erasure_by_address_only_what_remains_names_is_left() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "erases by address").await?;
        let desk = Desk::of(cluster, &home);
        let url = cluster.url(0);
        join(&desk, "author", "praline@example.com").await?;
        let sign_in = json!({"email": "praline@example.com", "password": PASSWORD}).to_string();
        let sign_in = Request::post("/v1/sessions").header("User-Agent", "toffee").json(sign_in);
        let author = desk.with_key(text(&sign_in.send(&url).await?.json()?, "access_token")?);
        let phrase = "The access phrase of Quillon House is praline.";
        let id = author.store(json!({"text": phrase, "external_id": "phrase"})).await?;
        crate::uploads::upload(&author.client()?, &[("praline.txt", b"Own.".to_vec())]).await?;
        let turn = json!({"question": QUESTION, "conversation_id": "talk"});
        let answer = desk.send("POST /v1/answers", turn).await?.ok(200)?;
        let feedback = format!("POST /v1/answers/{}/feedback", text(&answer, "id")?);
        desk.send(&feedback, json!({"rating": "up", "comment": "praline"})).await?.ok(200)?;
        let own = desk.get("/v1/export?user=author").await?.text();
        ensure!(["history/sessions", "history/audit", "toffee"].iter().all(|it| own.contains(it)));
        // This route has the records of every declared collection.
        let records = format!("/v1/tenants/{}/records?limit=500", home.id);
        eventually("a record in each collection", WITHIN, async || {
            check_planted(&operator(cluster, 0, "GET", &records, None).await?.ok(200)?)
        })
        .await?;

        let certificate = erase(&desk, json!({"user": "Praline@example.com"})).await?;
        for kind in ["users", "sessions", "documents", "questions", "feedback"] {
            same(kind, &json!(certificate.erased)[kind], &json!(1))?;
        }
        ensure!(certificate.remains.join(" ").contains("client addresses and user agents"));
        ensure!(certificate.remains.join(" ").contains("log lines and addresses"));
        let export = desk.get("/v1/export").await?.text();
        ensure!(export.contains(&certificate.subject) && !export.contains("praline"));
        let has_client = |text: &str| text.contains("toffee") || text.contains("\"127.0.0.1\"");
        ensure!(export.lines().all(|line| !has_client(line) || line.contains("\"actor\"")));
        let records = operator(cluster, 0, "GET", &records, None).await?.ok(200)?.to_string();
        ensure!(!records.contains("praline") && !has_client(&records), "{records}");
        let document = desk.get("/openapi.json").await?.ok(200)?;
        for route in tests::routes::all(&document)? {
            let target = route.path.replace("{id}", &id).replace("{name}", "author");
            if route.method != "GET" || route.is_endless() || target.contains('{') {
                continue;
            }
            let shown = desk.get(&target).await?.text();
            let has_audit = target.contains("audit") || target == "/v1/export";
            ensure!(
                !shown.contains("praline") && (has_audit || !shown.contains("toffee")),
                "{target}"
            );
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_address_finds_a_deleted_user_unless_it_is_ambiguous() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, &unlimited_account(cluster, "erases the deleted").await?);
        let subject = json!({"user": "twice@example.com"});
        join(&desk, "first", "twice@example.com").await?;
        desk.send("DELETE /v1/users/first", Value::Null).await?.ok(200)?;
        join(&desk, "second", "twice@example.com").await?;
        desk.send("POST /v1/erasures", subject.clone()).await?.problem(422, "validation")?;
        desk.send("POST /v1/erasures", json!({"user": "second"})).await?.ok(202)?;
        same("user", erase(&desk, subject.clone()).await?.user.as_deref(), Some("first"))?;
        desk.send("POST /v1/erasures", subject).await?.problem(422, "validation").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_document_with_another_owner_stays_as_the_preview_says() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, &unlimited_account(cluster, "keeps its handbook").await?);
        let author = desk.user("author", "admin").await?;
        desk.user("colleague", "admin").await?;
        let key = author.send("POST /v1/keys", json!({"name": "own"})).await?.ok(201)?;
        let notes = author.store(json!({"text": "Notes.", "collection": "cases"})).await?;
        let handbook = author.store(json!({"text": "The handbook."})).await?;
        let grants = ["author", "colleague"].map(|user| json!({"user": user, "role": "owner"}));
        let access = json!({"restricted": true, "grants": grants});
        desk.send(&format!("PUT /v1/documents/{handbook}/access"), access).await?.ok(200)?;
        desk.send("PUT /v1/collections/cases", json!({"legal_hold": true})).await?.ok(200)?;
        let subject = json!({"user": "author"});
        let preview = desk.send("POST /v1/erasures/preview", subject.clone()).await?.ok(200)?;
        let shown = ["documents", "kept_documents", "holds", "working_keys"].map(|it| &preview[it]);
        same("preview", json!(shown), json!([[notes], [handbook], ["cases"], [key["key_id"]]]))?;
        author.send("PUT /v1/collections/cases", json!({"legal_hold": false})).await?.ok(200)?;
        same("counts", &json!(erase(&desk, subject).await?.erased), &preview["erased"])?;
        desk.get(&format!("/v1/documents/{handbook}")).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::api]
async fn a_deleted_tenant_has_a_certificate_and_its_exported_flags_keep_their_shares() {
    on_shared_nodes(async |cluster| {
        let directory = tempfile::tempdir()?;
        let url = cluster.url(0);
        let shell = Shell { node: &url, key: cluster.admin_key()?, directory: directory.path() };
        let mut home = unlimited_account(cluster, "moves twice").await?;
        let flag = json!({"enabled": true, "per_mille": 500});
        operator(cluster, 0, "PUT", &format!("/v1/tenants/{}/features/new", home.id), Some(&flag))
            .await?
            .ok(200)?;
        for name in ["has moved once", "has moved twice"] {
            let old = Desk::of(cluster, &home);
            std::fs::write(directory.path().join("a.tar"), old.get("/v1/export").await?.body)?;
            home = unlimited_account(cluster, name).await?;
            shell.json(&format!("tenant import --tenant {} a.tar", home.id)).await?;
            for subject in 0..20 {
                let target = format!("/v1/features?subject={subject}");
                let moved = Desk::of(cluster, &home).get(&target).await?.ok(200)?;
                same(&target, moved, old.get(&target).await?.ok(200)?)?;
            }
        }
        operator(cluster, 0, "DELETE", &format!("/v1/tenants/{}", home.id), None).await?.ok(200)?;
        let erasure =
            shell.json(&format!("erasure get {} --wait --wait-timeout 90", home.id)).await?;
        std::fs::write(directory.path().join("a.json"), erasure[0].to_string())?;
        shell.says(&[("audit verify a.json", 0, "is whole")]).await
    })
    .await;
}

#[tier::api]
async fn a_schedule_does_not_bring_an_erased_document_back() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, &unlimited_account(cluster, "erases a source").await?);
        let id = desk.store(json!({"text": "Old.", "external_id": "a"})).await?;
        erase(&desk, json!({"documents": [id]})).await?;
        let steps = json!({"steps": [{"name": "store", "type": "store"}]});
        desk.send("PUT /v1/pipelines/p", steps).await?.ok(200)?;
        let documents = ["a", "b"].map(|id| json!({"id": id, "content": "A text."}));
        let new = json!({"cron": "30 2 1 1 *", "pipeline": {"name": "p", "documents": documents}});
        let schedule = text(&desk.send("POST /v1/schedules", new).await?.ok(201)?, "id")?;
        desk.send(&format!("POST /v1/schedules/{schedule}/trigger"), json!({})).await?;
        eventually("only the other document", WITHIN, async || {
            let stored = desk.get("/v1/documents").await?.ok(200)?;
            ensure!(stored["data"][0]["external_id"] == "b" && stored["data"][1].is_null());
            Ok(())
        })
        .await
    })
    .await;
}

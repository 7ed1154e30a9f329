//! Tests that an import refuses parts which no export has made.

use anyhow::{Result, ensure};
use protocol::Digest;
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::stage::{call, on_shared_nodes, same, unlimited_account};

const TEXT: &str = "The rent is due.";

/// Sends a part with these lines and blobs.
pub(crate) async fn import(
    cluster: &Cluster,
    tenant: &str,
    part: u64,
    lines: &[Value],
    blobs: &[&str],
) -> Result<Response> {
    let lines: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let mut tar = tar::Builder::new(Vec::new());
    let files = blobs.iter().map(|&blob| ("blob", blob));
    for (name, content) in [("records.jsonl", lines.as_str())].into_iter().chain(files) {
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, format!("export/data/{part}/{name}"), content.as_bytes())?;
    }
    let request = Request::post(&format!("/v1/tenants/{tenant}/import"));
    let request = request.bearer(cluster.admin_key()?).header("Content-Type", "application/x-tar");
    request.body(tar.into_inner()?).send(&cluster.url(0)).await
}

fn line(collection: &str, key: &str, value: Value) -> Value {
    let mut line = json!({"collection": collection, "key": key, "version": 1, "created_at": 1, "updated_at": 1});
    line["value"] = value;
    line
}

pub(crate) fn dataset(name: &str) -> Value {
    line("datasets", name, json!({"name": name, "status": "draft", "description": "", "jobs": []}))
}

/// A valid document with [`TEXT`], after a change of its value.
fn document(id: u128, change: impl FnOnce(&mut Value)) -> Value {
    let id = DocumentId(id).to_string();
    let blob = Blob::plain(Digest::blake3(TEXT), TEXT.len() as u64);
    let text =
        json!({"blob": blob, "characters": TEXT.len(), "sha256": Digest::of(TEXT).to_string()});
    let mut value = json!({"id": id, "version": 1, "text": text, "created_at": 1, "updated_at": 1});
    change(&mut value);
    line("documents", &id, value)
}

fn version(document: u128, version: u64) -> Value {
    let id = DocumentId(document).to_string();
    let value = json!({"document": id, "version": version, "author": "operator", "created_at": 1});
    line("document_versions", &format!("{id}/{version:012}"), value)
}

#[tier::api]
async fn a_part_cannot_write_what_the_api_refuses() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "gets forged parts").await?;
        let send = async |part, lines: &[Value], blobs: &[&str]| {
            import(cluster, &home.id, part, lines, blobs).await
        };
        let valid = || document(1, |_| {});
        let with = |name: &str, value: Value| document(1, |document| document[name] = value);
        let named = |id| document(id, |document| document["external_id"] = json!("same"));
        let user =
            |role| line("users", "eve", json!({"name": "eve", "role": role, "password_hash": "x"}));
        let mut misplaced = dataset("a");
        misplaced["key"] = json!("b");
        let cases: [(&str, Vec<Value>, &[&str]); 13] = [
            ("missing", vec![valid()], &[]),
            ("does not bring", vec![valid()], &["The rent is dew."]),
            ("no record refers", vec![valid()], &[TEXT, TEXT]),
            ("id is", vec![document(0, |_| {})], &[TEXT]),
            ("title is", vec![with("title", json!("a\nb"))], &[TEXT]),
            ("updated_at is", vec![with("updated_at", json!(1_u64 << 60))], &[TEXT]),
            ("text is", vec![document(1, |it| it["text"]["characters"] = json!(1))], &[TEXT]),
            ("repeats a key", vec![named(1), named(2)], &[TEXT, TEXT]),
            ("earlier record of documents", vec![valid(), version(1, 2)], &[TEXT]),
            ("earlier record of documents", vec![version(9, 1)], &[]),
            ("earlier record of roles", vec![user("boss")], &[]),
            ("collection is", vec![line("sessions", "a", json!({}))], &[]),
            ("key is", vec![misplaced], &[]),
        ];
        for (words, lines, blobs) in cases {
            let response = send(1, &lines, blobs).await?;
            let is_refused = [400, 422].contains(&response.status);
            ensure!(is_refused && response.text().contains(words), "{words}: {}", response.text());
        }
        send(2, &[dataset("early")], &[]).await?.problem(409, "conflict")?;

        let flags = json!({"flags": {"jobs": {"enabled": true}, "new": {"enabled": true}}});
        let lines = [valid(), version(1, 1), user("viewer"), line("flags", "all", flags)];
        same("parts", &send(1, &lines, &[TEXT]).await?.ok(200)?["parts_done"], &json!(1))?;
        send(2, &[with("title", json!("Replaced"))], &[TEXT]).await?.problem(409, "conflict")?;
        let target = format!("/v1/tenants/{}/records", home.id);
        let stored = call(cluster, 0, cluster.admin_key()?, "GET", &target, None).await?.text();
        for word in ["password_hash", r#""jobs""#, "Replaced", "early"] {
            ensure!(stored.contains(r#""new""#) && !stored.contains(word), "{word}: {stored}");
        }
        Ok(())
    })
    .await;
}

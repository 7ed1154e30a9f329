//! A verdict covers the whole input, or it names the parts that were left out.

use anyhow::Result;
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Cluster;
use tests::raw::Request;

use super::{BAD, GOOD};
use crate::cli::Shell;
use crate::stage::{account, call, on_shared_nodes, same, text};

const PICTURE: &str = "scan.gif";
/// A manifest that was signed before its results could have `unread`, and its public key.
const EARLIER_MANIFEST: &str = include_str!("../../fixtures/mbom.json");
const EARLIER_KEY: &str = "541fbf380c2d9e52b5940bf5bb91a75f78974c43fad762b0b9b592999da42a33";

/// A mail with a text and a picture.
fn mail() -> String {
    format!(
        "Subject: Order\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\n{GOOD}\n--b\n\
         Content-Type: image/gif; name={PICTURE}\nContent-Transfer-Encoding: base64\n\nR0lGODlhAQABAAAAADs=\n--b--\n"
    )
}

fn unread() -> Value {
    json!([{"part": PICTURE, "reason": "not text but GIF"}])
}

/// A new tenant, and a folder with its files.
struct Desk {
    node: String,
    key: String,
    folder: TempDir,
}

impl Desk {
    async fn new(cluster: &Cluster) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("a.eml"), mail())?;
        let row = json!({"input": GOOD, "output": GOOD, "turns": [{"note": BAD}]});
        std::fs::write(folder.path().join("a.jsonl"), row.to_string())?;
        let key = account(cluster, "whole", json!({})).await?.key;
        Ok(Self { node: cluster.url(1), key, folder })
    }

    fn shell(&self) -> Shell<'_> {
        Shell { node: &self.node, key: &self.key, directory: self.folder.path() }
    }

    async fn upload(&self, name: &str) -> Result<String> {
        text(&self.shell().json(&format!("file upload {name}")).await?[0], "file_id")
    }

    /// Runs a job with these arguments, and returns its id and its first result.
    async fn job(&self, arguments: &str) -> Result<(String, Value)> {
        let job = self.shell().json(&format!("job submit --wait {arguments}")).await?;
        let id = text(&job[0], "id")?;
        let result = self.shell().json(&format!("job results {id}")).await?.remove(0);
        Ok((id, result))
    }
}

#[tier::api]
async fn every_way_in_reports_an_unread_attachment() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        let file = desk.upload("a.eml").await?;
        same("scan", &desk.shell().json("scan a.eml").await?[0]["unread"], &unread())?;
        same(
            "import",
            &desk.shell().json("documents import a.eml").await?[0]["unread"],
            &unread(),
        )?;
        same("job", &desk.job("a.eml").await?.1["unread"], &unread())?;
        same(
            "job of an upload",
            &desk.job(&format!("--uploaded {file}")).await?.1["unread"],
            &unread(),
        )?;
        let body = json!({"file_id": file});
        for (path, status) in [("/v1/documents", 201), ("/v1/extract", 200)] {
            let answer =
                call(cluster, 2, &desk.key, "POST", path, Some(&body)).await?.ok(status)?;
            same(path, &answer["unread"], &unread())?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn strict_commands_fail_on_an_unread_part() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        let (job, _) = desk.job("a.eml").await?;
        let uploaded = format!("job submit --strict --uploaded {}", desk.upload("a.eml").await?);
        let rows = [
            (&*uploaded, 2, "needs --wait"),
            (&*format!("{uploaded} --wait"), 1, "not read: scan.gif"),
            ("scan a.eml", 0, "a.eml: not read: scan.gif: not text but GIF"),
            ("scan --strict a.eml", 1, "1 part of the input was not read"),
            ("scan --strict a.jsonl", 0, "\"unread\":[]"),
            ("documents import --strict a.eml", 1, "nothing was sent"),
            ("job submit --strict a.eml", 1, "nothing was sent"),
            (&*format!("job results --strict {job}"), 1, "not read: scan.gif"),
        ];
        desk.shell().says(&rows).await?;
        same("documents", desk.shell().json("documents list").await?.len(), 0)
    })
    .await;
}

#[tier::api]
async fn a_row_is_scanned_in_all_its_strings_unless_columns_narrow_it() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        let file = desk.upload("a.jsonl").await?;
        let scanned = desk.shell().json("scan a.jsonl").await?.remove(0);
        for result in [scanned, desk.job(&format!("--uploaded {file}")).await?.1] {
            same("verdict", &result["quarantine"], &json!(true))?;
            same("field", &result["spans"][0]["field"], &json!("turns[0].note"))?;
        }
        for (second, is_found) in [("output", false), ("turns", true)] {
            let (_, result) =
                desk.job(&format!("--uploaded --column input --column {second} {file}")).await?;
            same(second, &result["quarantine"], &json!(is_found))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_first_page_of_the_default_size_has_every_verdict() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "pages", json!({})).await?.key;
        let mut docs = vec![json!({"content": GOOD}); 248];
        docs.extend([json!({"content": ""}), json!({"content": BAD})]);
        let mut body = json!({"docs": docs, "page": 1, "page_size": 100, "dataset": "mail"});
        let answer = call(cluster, 0, &key, "POST", "/v1/scan", Some(&body)).await?.ok(200)?;
        same("pages", &answer["total_pages"], &json!(1))?;
        same("an empty text", &answer["results"][248]["risk"], &json!(0))?;
        let last = &answer["results"][249];
        same("the last", json!([last["doc_id"], last["quarantine"]]), json!(["doc_249", true]))?;
        body["page"] = json!(3);
        let answer = call(cluster, 0, &key, "POST", "/v1/scan", Some(&body)).await?.ok(200)?;
        same("a later page", &answer["results"][0]["doc_id"], &json!("doc_200"))
    })
    .await;
}

#[tier::api]
async fn the_summary_of_a_job_counts_partly_read_documents() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        let (job, _) = desk.job("a.eml a.jsonl").await?;
        let path = format!("/v1/jobs/{job}/summary");
        let summary = call(cluster, 2, &desk.key, "GET", &path, None).await?.ok(200)?;
        let totals = ["allowed", "quarantined", "partly_read"].map(|name| summary[name].as_u64());
        same("totals", totals, [Some(1); 3])?;
        desk.shell()
            .says(&[(&*format!("job summary {job} --output table"), 0, "partly read")])
            .await
    })
    .await;
}

#[tier::api]
async fn a_manifest_signs_the_unread_parts_of_its_results() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        let client = cluster.clients_of(&desk.key)?;
        let results = desk.shell().json("scan a.eml a.jsonl").await?;
        let manifest = client.create_mbom("QA", None, &results, "both").await?.body;
        same("a partly read file", &manifest["results"][0]["unread"], &unread())?;
        same("a whole file", manifest["results"][1].get("unread"), None)?;
        let key = client.mbom_key().await?.body.public_key;
        let verify = format!("mbom verify mbom.json --public-key {key}");
        let extended = json!([{"part": PICTURE, "reason": "not text but GIF", "checked": true}]);
        let cases = [
            (unread(), 0, "2 results, 1 partly read"),
            (json!([]), 1, "was changed"),
            (extended, 1, "unknown field"),
        ];
        for (parts, code, words) in cases {
            let mut manifest = manifest.clone();
            manifest["results"][0]["unread"] = parts;
            std::fs::write(desk.folder.path().join("mbom.json"), manifest.to_string())?;
            desk.shell().says(&[(&*verify, code, words)]).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_manifest_from_before_unread_parts_still_verifies() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster).await?;
        std::fs::write(desk.folder.path().join("mbom.json"), EARLIER_MANIFEST)?;
        let verify = format!("mbom verify mbom.json --public-key {EARLIER_KEY}");
        desk.shell().says(&[(&*verify, 0, "1 results, approved by QA")]).await
    })
    .await;
}

#[tier::api]
async fn the_api_document_shows_one_column_or_a_list() {
    on_shared_nodes(async |cluster| {
        let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
        let column = &document["components"]["schemas"]["JobOptions"]["properties"]["column"];
        let name = json!({"type": "string", "minLength": 1, "maxLength": 200});
        let list = json!({"type": "array", "items": name, "minItems": 1, "maxItems": 64});
        same("forms", &column["oneOf"], &json!([name, list]))?;
        text(column, "description").map(drop)
    })
    .await;
}

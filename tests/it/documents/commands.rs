//! Tests of `skep documents`: a folder that stays in step, redlines, and versions from files.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use axum::http::StatusCode;
use axum::routing::{get, post};
use client::keys::NewKey;
use client::{Client, Credential, new_idempotency_key};
use protocol::Digest;
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Cluster;

use crate::cli::Shell;
use crate::stage::{account, on_shared_nodes, same, text};
use crate::uploads::samples::docx;

pub(super) const IMPORT: &str = "documents import -r docs";
pub(super) const PRUNE: &str = "documents import -r docs --prune";

/// A new tenant, and a working directory with the folder `docs`.
pub(super) struct Desk {
    node: String,
    pub(super) key: String,
    folder: TempDir,
}

impl Desk {
    pub(super) async fn new(
        cluster: &Cluster,
        overrides: Value,
        files: &[(&str, &str)],
    ) -> Result<Self> {
        let key = account(cluster, "desk", json!({"overrides": overrides})).await?.key;
        let desk = Self { node: cluster.url(1), key, folder: tempfile::tempdir()? };
        std::fs::create_dir(desk.path("docs"))?;
        files.iter().try_for_each(|(name, content)| desk.write(name, content))?;
        Ok(desk)
    }

    pub(super) fn shell(&self) -> Shell<'_> {
        Shell { node: &self.node, key: &self.key, directory: self.folder.path() }
    }

    pub(super) fn client(&self) -> Result<Client> {
        Ok(Client::new(vec![self.node.clone()], Credential::key(&self.key))?)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(std::fs::write(self.path(name), content)?)
    }

    /// Compares the external id, the status and the version of each document that a command prints.
    pub(super) async fn prints(&self, line: &str, wanted: &[&str]) -> Result<()> {
        let brief = |it: &Value| {
            format!("{} {} {}", it["external_id"], it["status"], it["version"]).replace('"', "")
        };
        let got: Vec<_> = self.shell().json(line).await?.iter().map(brief).collect();
        same(line, got.iter().map(String::as_str).collect(), wanted.to_vec())
    }

    /// The only value that a command prints.
    pub(super) async fn one(&self, line: &str) -> Result<Value> {
        let mut values = self.shell().json(line).await?;
        same(line, values.len(), 1)?;
        values.pop().context("no value")
    }

    /// Imports a text, and returns its id.
    pub(super) async fn document(&self, content: &str) -> Result<String> {
        self.write("a.txt", content)?;
        text(&self.one("documents import a.txt").await?, "id")
    }
}

fn letter(properties: &str, words: &str) -> Vec<u8> {
    docx(&format!("<w:r><w:rPr>{properties}</w:rPr><w:t>{words}</w:t></w:r>"))
}

#[tier::api]
async fn a_changed_file_is_the_next_version_and_the_only_answer() {
    on_shared_nodes(async |cluster| {
        let files = [("docs/hours.txt", "The shop closes at five.\n"), ("docs/~$z.md", "No dogs.")];
        let desk = Desk::new(cluster, json!({}), &files).await?;
        desk.prints(IMPORT, &["docs/hours.txt created 1", "docs/~$z.md created 1"]).await?;
        desk.write("docs/hours.txt", "The shop closes at seven.\n")?;
        let again = "documents import -r ./docs/ docs/~$z.md";
        desk.prints(again, &["docs/hours.txt changed 2", "docs/~$z.md unchanged 1"]).await?;
        let question = "When does the shop close?".to_owned();
        let question = client::search::Question { question, ..Default::default() };
        let answer = json!(desk.client()?.ask(&question).await?.body)["answer"].to_string();
        same(&answer, [answer.contains("seven"), answer.contains("five")], [true, false])
    })
    .await;
}

#[tier::api]
async fn prune_deletes_only_the_files_and_rows_that_are_gone() {
    on_shared_nodes(async |cluster| {
        let files = [
            ("docs/bad.txt", "readable at first"),
            ("docs/gone.txt", "gone"),
            ("docs/t.csv", "text\none\ntwo\n"),
            ("outside.txt", "outside"),
        ];
        let desk = Desk::new(cluster, json!({}), &files).await?;
        desk.shell().json(&format!("{IMPORT} outside.txt")).await?;
        desk.shell().json("documents import docs/gone.txt --collection other").await?;
        desk.client()?.create_document(&client::documents::NewDocument::of("unnamed")).await?;
        std::fs::remove_file(desk.path("docs/gone.txt"))?;
        std::fs::remove_file(desk.path("outside.txt"))?;
        desk.write("docs/t.csv", "text\none\n")?;
        desk.write("docs/bad.txt", b"GIF89a\x01\0\x01\0\0\0\0")?;
        desk.shell().says(&[(PRUNE, 8, "nothing was sent")]).await?;
        let prune = format!("{PRUNE} --skip-unreadable");
        let gone = ["docs/gone.txt deleted 1", "docs/t.csv#2 deleted 1"];
        desk.prints(&format!("{prune} --dry-run"), &gone).await?;
        desk.prints(&prune, &["docs/t.csv#1 unchanged 1", gone[0], gone[1]]).await?;
        let left = desk.shell().json("documents list").await?;
        let left: Value = left.iter().map(|document| document["external_id"].clone()).collect();
        same(
            "left",
            left,
            json!(["docs/bad.txt", "docs/t.csv#1", "outside.txt", "docs/gone.txt", null]),
        )
    })
    .await;
}

#[tier::api]
async fn a_failed_import_prunes_nothing() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({"max_bytes": 500}), &[("docs/a.txt", "old")]).await?;
        desk.shell().json(IMPORT).await?;
        std::fs::remove_file(desk.path("docs/a.txt"))?;
        desk.write("docs/b.txt", "long ".repeat(200))?;
        desk.shell().says(&[(PRUNE, 1, "0 of 1 documents are stored")]).await?;
        desk.prints("documents list", &["docs/a.txt null 1"]).await
    })
    .await;
}

#[tier::api]
async fn batches_shrink_to_the_limits_of_the_plan_and_their_documents_are_printed_whole() {
    on_shared_nodes(async |cluster| {
        let limits = json!({"max_documents": 12, "max_bytes": 2_000});
        let desk = Desk::new(cluster, limits, &[]).await?;
        let rows: String = (0..25).map(|row| format!("{row}{}\n", " word".repeat(30))).collect();
        desk.write("docs/t.csv", format!("text\n{rows}"))?;
        let printed = desk.shell().json(IMPORT).await?;
        let mut listed = desk.shell().json("documents list").await?;
        for document in &mut listed {
            document["status"] = "created".into();
            document["unread"] = json!([]);
        }
        same("documents", listed.len(), 25)?;
        same("printed", printed, listed)
    })
    .await;
}

#[tier::api]
async fn a_docx_is_kept_and_new_formatting_is_a_new_version() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        desk.write("docs/a.docx", letter("", "Pay now."))?;
        desk.write("docs/~$a.docx", [b"\x03Ann".as_slice(), &[0; 158]].concat())?;
        desk.prints(IMPORT, &["docs/a.docx created 1"]).await?;
        desk.prints(&format!("{IMPORT} --dry-run"), &[]).await?;
        let bold = letter("<w:b/>", "Pay now.");
        desk.write("docs/a.docx", &bold)?;
        let document = desk.one(IMPORT).await?;
        let got = json!([document["title"], document["version"], document["file"]["sha256"]]);
        same("document", got, json!(["docs/a.docx", 2, Digest::of(&bold).to_string()]))?;
        same("uploads", desk.shell().json("file list").await?.len(), 0)
    })
    .await;
}

#[tier::api]
async fn a_docx_that_the_plan_cannot_upload_is_stored_as_its_text() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({"max_bytes": 50}), &[]).await?;
        desk.write("docs/a.docx", letter("", "Pay now."))?;
        desk.shell().says(&[(IMPORT, 0, "the file is not kept, only its text")]).await?;
        desk.write("docs/a.docx", letter("", &"Pay now. ".repeat(20)))?;
        let refused = desk.shell().json(IMPORT).await.err().context("a long text is stored")?;
        same("the note", refused.to_string().contains("only its text"), false)?;
        desk.prints("documents list", &["docs/a.docx null 1"]).await
    })
    .await;
}

#[tier::api]
async fn a_key_that_may_only_write_imports_but_cannot_prune() {
    on_shared_nodes(async |cluster| {
        let mut desk = Desk::new(cluster, json!({}), &[("docs/a.txt", "a")]).await?;
        let scopes = Some(vec!["jobs:write".to_owned()]);
        let key = NewKey { name: "writer".to_owned(), scopes, expires_at: None };
        let key = desk.client()?.create_key(&key, &new_idempotency_key()).await?.body;
        desk.key = key.api_key.context("no key")?;
        desk.prints(IMPORT, &["docs/a.txt created 1"]).await?;
        desk.prints(IMPORT, &["docs/a.txt existing 1"]).await?;
        desk.shell().says(&[(PRUNE, 3, "needs the scope documents:read")]).await
    })
    .await;
}

#[tier::api]
async fn replace_explains_its_refusals_and_warns_of_doubtful_matches() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        let id = desk.document("Pay 130 or 30 or 30 to the Buyer’s bank.").await?;
        let replace = |rest: &str| format!("documents replace {id} {rest}");
        let rows = [
            (&*replace("Buyer's X"), 4, "add --loose"),
            (&*replace("Seller X"), 4, "\"Seller\" does not occur (target_missing)"),
            (&*replace("30 X --occurrence 4"), 4, "occurs fewer than 4 times"),
            (&*replace("uye X --whole-words"), 4, "which --whole-words skips"),
            (&*replace("30 X --unique"), 5, "occurs more than once"),
            (&*replace("Buyer's X --loose --dry-run -o table"), 0, "the [-Buyer’s-]{+X+} bank."),
            (&*replace("30 60 --all --whole-words"), 0, "replaced 2 occurrences"),
            (&*replace("30 90"), 0, "warning: the match is a part of \"130\""),
            (&*format!("documents text {id}"), 0, "Pay 190 or 60 or 60 to the Buyer’s bank."),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}

#[tier::api]
async fn export_explains_its_refusals() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        let id = desk.document("Pay now.").await?;
        let export = |rest: &str| format!("documents export {id} --out {rest}");
        let rows = [
            (&*export("a.pdf"), 2, "cannot be a .pdf file"),
            (&*export("a.bin --format docx"), 0, "a.bin"),
            (&*export("a.docx --format original"), 4, "no file is kept for version 1"),
            (&*export("a.docx --to 2"), 4, "the newest version is 1"),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}

#[tier::api]
async fn a_file_of_the_other_side_is_a_version_with_its_author_and_its_diff() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        let id = desk.document("Pay in 30 days.").await?;
        desk.write("theirs.docx", letter("", "Pay in 45 days."))?;
        desk.write("scan.gif", b"GIF89a\x01\0\x01\0\0\0\0")?;
        desk.shell().says(&[(&*format!("documents put {id} scan.gif"), 8, "scan.gif: ")]).await?;
        let put = format!("documents put {id} theirs.docx --author Buyer --comment Longer");
        same("file", &desk.one(&put).await?["file"]["name"], &json!("theirs.docx"))?;
        let versions = desk.shell().json(&format!("documents versions {id}")).await?;
        let remarks = json!([versions[1]["author_name"], versions[1]["comment"]]);
        same("remarks", remarks, json!(["Buyer", "Longer"]))?;
        let diff = desk.shell().json(&format!("documents diff {id}")).await?;
        let change = json!({"start": 7, "end": 9, "text": "45", "old": "30", "before": "Pay in ", "after": " days."});
        same("diff", diff.first(), Some(&change))?;
        same("uploads", desk.shell().json("file list").await?.len(), 0)
    })
    .await;
}

#[tier::api]
async fn list_takes_a_title_and_search_takes_boolean_queries() {
    on_shared_nodes(async |cluster| {
        let files = [("docs/Cats.txt", "cats"), ("docs/dogs.txt", "dogs")];
        let desk = Desk::new(cluster, json!({}), &files).await?;
        desk.shell().json(IMPORT).await?;
        desk.prints("documents list --title cat", &["docs/Cats.txt null 1"]).await?;
        for (flag, hits) in [("", 0), (" --boolean", 2)] {
            let line = format!("documents search cats\tOR\tdogs{flag}");
            same(&line, desk.shell().json(&line).await?.len(), hits)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_older_cluster_is_named_as_the_cause() -> Result<()> {
    let refusal = json!({"code": "validation", "errors": [
        {"pointer": "/external_id", "detail": "is not a field of this request"}]});
    let refuse = move || async move { (StatusCode::UNPROCESSABLE_ENTITY, refusal.to_string()) };
    let routes = axum::Router::new()
        .route("/v1/documents", post(refuse).get(async || r#"{"data": []}"#))
        .route("/v1/documents/{id}", get(async || "{}"));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let node = format!("http://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, routes).into_future());
    let desk = Desk { node, key: "key".to_owned(), folder: tempfile::tempdir()? };
    desk.write("a.txt", "a")?;
    desk.write("b.txt", "b")?;
    let older = "the cluster runs an older version of skep";
    let rows = [("documents import a.txt", 1, older), ("documents import a.txt b.txt", 1, older)];
    desk.shell().says(&rows).await
}

#[tier::api]
async fn scripts_can_use_quoted_code_and_the_columns_of_collections() {
    on_shared_nodes(async |cluster| {
        let page =
            "# Printer\n\nTo install the printer, add this rule:\n\n```\nall:\n\tlpadmin -E\n```\n";
        let desk = Desk::new(cluster, json!({}), &[("docs/printer.md", page)]).await?;
        desk.shell().json("documents import -r docs --collection it").await?;
        let rows = [
            // `Shell` splits its line at spaces.
            (
                "-o table ask How\tdo\tI\tinstall\tthe\tprinter?",
                0,
                "all:\n\tlpadmin -E\n```\n[1]\n",
            ),
            (
                "-o table collection list",
                0,
                "NAME  RETENTION DAYS  LEGAL HOLD  CHANGED  TRUSTED  DOCUMENTS",
            ),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}

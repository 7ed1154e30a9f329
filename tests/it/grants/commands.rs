//! The commands of `skep` for users with grants, and the share of a flag.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Cluster;

use super::{Team, grant};
use crate::cli::Shell;
use crate::stage::{on_shared_nodes, same, text, unlimited_account};
use crate::uploads::samples::docx;

const IMPORT: &str = "documents import -r docs";

/// The user `author`, and a working directory with the folder `docs`.
struct Desk<'a> {
    team: Team<'a>,
    node: String,
    token: String,
    folder: TempDir,
}

impl<'a> Desk<'a> {
    async fn of(cluster: &'a Cluster, role: &str) -> Result<Self> {
        let team = Team::on(cluster).await?;
        let token = team.user("author", role).await?;
        let folder = tempfile::tempdir()?;
        std::fs::create_dir(folder.path().join("docs"))?;
        Ok(Self { team, node: cluster.url(0), token, folder })
    }

    fn shell(&self) -> Shell<'_> {
        Shell { node: &self.node, key: &self.token, directory: self.folder.path() }
    }

    fn write(&self, path: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(std::fs::write(self.folder.path().join(path), content)?)
    }

    /// Stores the document of a path with the tenant's key, and gives the user a role on it.
    async fn store(&self, path: &str, role: Option<&str>) -> Result<String> {
        let body = json!({"external_id": path, "text": "old"});
        let id = self.team.create(&self.team.key, body).await?;
        let grants = role.map_or(json!([]), |role| grant("author", role));
        self.team.set_access(&id, json!({"restricted": false, "grants": grants})).await?;
        Ok(id)
    }

    /// Compares the external id and the version of all documents, hidden ones included.
    async fn has(&self, wanted: &[&str]) -> Result<()> {
        let page = self.team.get(&self.team.key, "/v1/documents").await?.ok(200)?;
        let brief =
            |it: &Value| format!("{} {}", it["external_id"], it["version"]).replace('"', "");
        let mut got: Vec<_> =
            page["data"].as_array().context("no data")?.iter().map(brief).collect();
        got.sort();
        same("documents", got.iter().map(String::as_str).collect(), wanted.to_vec())
    }
}

#[tier::api]
async fn a_grantee_who_may_not_upload_puts_the_text_of_a_file() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, "viewer").await?;
        let id = desk.store("a", Some("editor")).await?;
        desk.write("z.docx", docx("<w:r><w:t>Pay now.</w:t></w:r>"))?;
        desk.write("empty.txt", "")?;
        let rows = [
            (&*format!("documents put {id} z.docx"), 0, "the file and its formatting are not kept"),
            (&*format!("documents put {id} empty.txt"), 8, "empty.txt: "),
        ];
        desk.shell().says(&rows).await?;
        let document = desk.team.get(&desk.token, &format!("/v1/documents/{id}?text=true")).await?;
        same("text", text(&document.ok(200)?, "text")?.trim(), "Pay now.")
    })
    .await;
}

#[tier::api]
async fn a_user_without_a_scope_is_sent_to_an_admin() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, "viewer").await?;
        let id = desk.store("a", None).await?;
        desk.write("z.txt", "new")?;
        let hint = "can give you a role with the scope documents:write, or a grant";
        desk.shell().says(&[(&format!("documents put {id} z.txt"), 3, hint)]).await
    })
    .await;
}

#[tier::api]
async fn a_hidden_or_read_only_document_fails_alone_in_an_import() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, "editor").await?;
        for path in ["docs/b", "docs/f.docx"] {
            desk.team.restrict(&desk.store(path, None).await?, json!([])).await?;
        }
        desk.store("docs/c", Some("viewer")).await?;
        desk.store("docs/d", None).await?;
        for name in ["a", "b", "c", "d", "e"] {
            desk.write(&format!("docs/{name}"), name)?;
        }
        desk.write("docs/f.docx", docx("<w:r><w:t>Pay now.</w:t></w:r>"))?;
        let rows = [
            (IMPORT, 5, "3 of 6 documents are stored: 2 created, 1 changed"),
            (IMPORT, 5, "docs/b: not stored: its document is restricted"),
            ("documents import -r docs -q", 5, "docs/c: not stored: you may only read"),
        ];
        desk.shell().says(&rows).await?;
        desk.has(&["docs/a 1", "docs/b 1", "docs/c 1", "docs/d 2", "docs/e 1", "docs/f.docx 1"])
            .await
    })
    .await;
}

#[tier::api]
async fn pruning_names_the_documents_that_a_user_may_not_delete() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, "editor").await?;
        desk.store("docs/a", Some("viewer")).await?;
        desk.store("docs/b", Some("editor")).await?;
        desk.store("docs/c", Some("owner")).await?;
        desk.store("docs/d", None).await?;
        desk.write("docs/e", "e")?;
        let team = &desk.team;
        team.send(&team.key, "PUT /v1/groups/legal", json!({})).await?.ok(200)?;
        team.post("/v1/groups/legal/members", json!({"add": ["author"]})).await?;
        let groups = json!([{"group": "legal", "role": "editor"}]);
        let access = json!({"restricted": false, "grants": [], "groups": groups});
        team.set_access(&desk.store("docs/b2", None).await?, access).await?;
        let prune = format!("{IMPORT} --prune");
        let foreseen = desk.shell().json(&format!("{prune} --dry-run")).await?;
        let statuses: Value = foreseen.iter().map(|row| row["status"].clone()).collect();
        same(
            "dry run",
            statuses,
            json!(["created", "refused", "refused", "refused", "deleted", "deleted"]),
        )?;
        desk.shell().says(&[(&prune, 5, "docs/b: not deleted")]).await?;
        desk.has(&["docs/a 1", "docs/b 1", "docs/b2 1", "docs/e 1"]).await
    })
    .await;
}

#[tier::api]
async fn a_flag_keeps_its_share_until_the_command_names_another() {
    on_shared_nodes(async |cluster| {
        let id = unlimited_account(cluster, "flags").await?.id;
        let folder = tempfile::tempdir()?;
        let node = cluster.url(0);
        let shell = Shell { node: &node, key: cluster.admin_key()?, directory: folder.path() };
        for (words, code, printed) in [
            ("n on --per-mille 250", 0, r#""enabled":true,"per_mille":250"#),
            ("other on", 0, r#""enabled":true,"per_mille":null"#),
            ("n off", 0, r#""enabled":false,"per_mille":250"#),
            ("n on --if-version 1", 5, "412"),
            ("n on", 0, r#""enabled":true,"per_mille":250"#),
            ("n on --per-mille all", 0, r#""enabled":true,"per_mille":null"#),
        ] {
            shell.says(&[(&format!("tenant flag set {id} {words}"), code, printed)]).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_import_restricts_new_documents_and_unchanged_ones() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::of(cluster, "editor").await?;
        let other = desk.team.user("other", "editor").await?;
        let seen = async || {
            let page = desk.team.get(&other, "/v1/documents").await?.ok(200)?;
            anyhow::Ok(page["data"].as_array().map(Vec::len))
        };
        desk.write("docs/a.txt", "first")?;
        desk.shell().says(&[(IMPORT, 0, "")]).await?;
        same("open documents", seen().await?, Some(1))?;
        desk.write("docs/b.txt", "second")?;
        desk.write("docs/c.docx", docx("<w:r><w:t>Pay now.</w:t></w:r>"))?;
        desk.shell().says(&[(&format!("{IMPORT} --restricted"), 0, "")]).await?;
        desk.has(&["docs/a.txt 1", "docs/b.txt 1", "docs/c.docx 1"]).await?;
        same("open documents", seen().await?, Some(0))
    })
    .await;
}

//! Tests the export of a tenant and of a user, and the import into another cluster.

use std::io::Read as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::{Cluster, Options};

use crate::cli::Shell;
use crate::stage::{
    Account, account, call, eventually, on_shared_nodes, operator, same, text, unlimited_account,
};

mod untrusted;

pub(crate) use untrusted::{dataset, import};

const PASSWORD: &str = "a password of Bob";
const WITHIN: Duration = Duration::from_secs(30);
/// So many documents need several parts.
const DOCUMENTS: usize = 250;
/// The whole text of the 32nd version is kept too.
const VERSIONS: usize = 34;

/// A tenant on a cluster.
struct Home<'a> {
    cluster: &'a Cluster,
    account: &'a Account,
}

impl Home<'_> {
    async fn send_as(&self, key: &str, line: &str, body: Value) -> Result<Value> {
        let (method, target) = line.split_once(' ').context("no target")?;
        let node =
            (0..self.cluster.len()).find(|&i| self.cluster.is_alive(i)).context("no node")?;
        let body = Some(&body).filter(|body| !body.is_null());
        let response = call(self.cluster, node, key, method, target, body).await?;
        ensure!(response.status < 300, "{line}: {}", response.text());
        Ok(response.json().unwrap_or_else(|_| json!(response.body)))
    }

    async fn send(&self, line: &str, body: Value) -> Result<Value> {
        self.send_as(&self.account.key, line, body).await
    }

    /// Creates a user and returns its token.
    async fn user(&self, name: &str, role: &str) -> Result<String> {
        self.send(&format!("PUT /v1/users/{name}"), json!({"role": role})).await?;
        self.token(name).await
    }

    async fn token(&self, name: &str) -> Result<String> {
        text(&self.send(&format!("POST /v1/users/{name}/tokens"), json!({})).await?, "access_token")
    }

    /// Stores something of every kind, and returns the id of a document with a long history.
    async fn fill(&self) -> Result<String> {
        let client = self.cluster.clients_of(&self.account.key)?;
        self.send("PUT /v1/roles/scanner", json!({"scopes": ["scan"]})).await?;
        let bob = json!({"email": "bob@example.com", "role": "scanner", "password": PASSWORD});
        self.send("POST /v1/users", bob).await?;
        let ann = self.user("ann", "editor").await?;
        let docx = crate::uploads::samples::docx("<w:r><w:t>The rent is due monthly.</w:t></w:r>");
        let upload = crate::uploads::upload(&client, &[("lease.docx", docx)]).await?;
        let new = json!({"external_id": "lease", "collection": "leases", "metadata": {"flat": 1},
            "file_id": upload.upload_urls[0].file_id});
        let id = text(&self.send("POST /v1/documents", new).await?, "id")?;
        for version in 2..=VERSIONS {
            let next =
                json!({"text": format!("The rent is due on day {version}."), "comment": "Moved"});
            self.send(&format!("PUT /v1/documents/{id}/text"), next).await?;
        }
        crate::markup::fill(&client, &id).await?;
        let access = json!({"restricted": true, "grants": [{"user": "ann", "role": "viewer"}]});
        self.send(&format!("PUT /v1/documents/{id}/access"), access).await?;
        let flats = (0..DOCUMENTS).map(|flat| json!({"text": format!("Flat {flat} is cleaned.")}));
        self.send("POST /v1/documents/batch", json!({"documents": Vec::from_iter(flats)})).await?;
        let question = json!({"question": "When is the rent due?", "conversation_id": "talk"});
        let answer = text(&self.send_as(&ann, "POST /v1/answers", question).await?, "id")?;
        self.send(&format!("POST /v1/answers/{answer}/feedback"), json!({"rating": "up"})).await?;
        let job = json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}]});
        let submitted = text(&self.send("POST /v1/jobs", job.clone()).await?, "id")?;
        self.send("POST /v1/schedules", json!({"cron": "30 2 1 1 *", "job": job})).await?;
        self.send("PUT /v1/datasets/first", json!({"jobs": [submitted]})).await?;
        self.send("PUT /v1/pipelines/intake", json!({"steps": [{"name": "scan", "type": "scan"}]}))
            .await?;
        self.send("PUT /v1/collections/leases", json!({"legal_hold": true})).await?;
        self.send("PUT /v1/audit/retention", json!({"retention_days": 400})).await?;
        let admin = self.cluster.admins()?;
        for theme in ["light", "dark"] {
            admin.put_tenant_config(&self.account.id, &json!({"theme": theme}), None).await?;
        }
        let on = client::flags::FlagFields { enabled: true, per_mille: None };
        admin.put_tenant_flag(&self.account.id, "new", on, None).await?;
        eventually("the job", WITHIN, async || {
            let job = self.send(&format!("GET /v1/jobs/{submitted}"), Value::Null).await?;
            same("status", &job["status"], &json!("completed"))
        })
        .await?;
        Ok(id)
    }

    /// The responses that must be the same after a move.
    async fn reads(&self, id: &str) -> Result<Vec<Value>> {
        let one = |tail: &str| format!("GET /v1/documents/{id}{tail}");
        let tails = [
            "?text=true",
            "/versions",
            "/diff?from=1&to=33",
            "/export?format=original",
            "/access",
            "/export?format=original&round=1",
        ];
        let lists = [
            "documents?limit=500",
            "documents?collection=leases&external_id=lease",
            "datasets",
            "pipelines",
            "roles",
            "config",
            "features",
            "uploads",
            "answers/feedback",
            "collections/leases",
            "audit/retention",
            "users/ann",
        ];
        let mut reads = Vec::new();
        for line in tails.map(one).into_iter().chain(lists.map(|list| format!("GET /v1/{list}"))) {
            reads.push(self.send(&line, Value::Null).await?);
        }
        let ann = self.token("ann").await?;
        for line in [&one(""), &one("/markup"), "GET /v1/conversations/talk"] {
            reads.push(self.send_as(&ann, line, Value::Null).await?);
        }
        reads.push(self.send("POST /v1/search", json!({"query": "rent"})).await?["data"].take());
        ensure!(reads[reads.len() - 1][0]["document_id"] == id, "the search finds nothing");
        Ok(reads)
    }
}

/// The files of a tar file with their paths.
fn files(tar: &[u8]) -> Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    for entry in tar::Archive::new(tar).entries()? {
        let mut entry = entry?;
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        let path = entry.path()?.display().to_string();
        files.push((path, String::from_utf8_lossy(&content).into_owned()));
    }
    Ok(files)
}

fn manifest(tar: &[u8]) -> Result<Value> {
    Ok(serde_json::from_str(&files(tar)?.pop().context("no file")?.1)?)
}

/// The first part of an export.
fn first_part(tar: &[u8]) -> Result<Vec<u8>> {
    for entry in tar::Archive::new(tar).entries()? {
        let entry = entry?;
        if entry.path()?.ends_with("000002/records.jsonl") {
            return Ok(tar[..entry.raw_header_position() as usize].to_vec());
        }
    }
    anyhow::bail!("the export has one part")
}

#[tier::faults]
async fn a_tenant_moves_to_another_cluster_although_its_new_owner_is_killed() -> Result<()> {
    let site = crate::backup::site::Site::start().await?;
    let options = Options::default().set(&site.allowed());
    let old = Cluster::start(1, options.clone()).await?;
    let from = Home { cluster: &old, account: &unlimited_account(&old, "leaves").await? };
    let id = from.fill().await?;
    let webhook = json!({"url": site.url("/hook"), "events": ["job.failed"]});
    let secret = text(&from.send("POST /v1/webhooks", webhook).await?, "secret")?;
    from.send("POST /v1/watches", json!({"url": site.url("/page"), "every_s": 86_400})).await?;
    tests::routes::open_incident(&old.url(0), &from.account.key, "gate").await?;
    let before = from.reads(&id).await?;
    let directory = tempfile::tempdir()?;
    let directory = directory.path();
    let shell = Shell { node: &old.url(0), key: &from.account.key, directory };
    shell
        .says(&[("tenant export all.tar", 0, "documents"), ("tenant export all.tar", 1, "exists")])
        .await?;
    let tar = std::fs::read(directory.join("all.tar"))?;
    let counts = manifest(&tar)?;
    same("versions", &counts["records"]["document_versions"], &json!(DOCUMENTS + VERSIONS))?;
    same("results", &counts["history"]["results"], &json!(1))?;
    same("incidents", &counts["history"]["incidents"], &json!(1))?;
    let everything = String::from_utf8_lossy(&tar);
    for hidden in ["$argon2", &secret, &from.account.key] {
        ensure!(!everything.contains(hidden), "the export has {hidden}");
    }
    ensure!(everything.contains(r#""sealed_secret":"""#), "the export has a sealed secret");
    std::fs::write(directory.join("cut.tar"), &tar[..tar.len() / 2])?;
    let mut changed = tar.clone();
    changed[600] ^= 1;
    std::fs::write(directory.join("changed.tar"), changed)?;

    let new = Cluster::start(3, options).await?;
    let to = Home { cluster: &new, account: &unlimited_account(&new, "arrives").await? };
    let small = account(&new, "small", json!({"overrides": {"max_stored_bytes": 100_000}})).await?;
    let used = unlimited_account(&new, "used").await?;
    call(&new, 0, &used.key, "PUT", "/v1/datasets/own", Some(&json!({}))).await?.ok(200)?;
    let nodes = [0, 1, 2].map(|i| new.url(i)).join(",");
    let shell = Shell { node: &nodes, key: new.admin_key()?, directory };
    let line = |account: &Account, file| format!("tenant import --tenant {} {file}", account.id);
    let whole = line(to.account, "all.tar");
    shell
        .says(&[
            (&line(to.account, "cut.tar"), 1, "cut off"),
            (&line(to.account, "changed.tar"), 1, "SHA-256"),
            (&line(&small, "all.tar"), 1, "has room for"),
            (&line(&used, "all.tar"), 5, "not empty: it has datasets"),
        ])
        .await?;
    let stored = new.admins()?.import_part(&to.account.id, first_part(&tar)?.into()).await?;
    new.kill(stored.meta.owner.and_then(|id| new.index_of(&id)).context("no owner")?).await?;
    shell.says(&[(&whole, 0, "not imported: jobs"), (&whole, 0, "documents")]).await?;
    for (after, before) in to.reads(&id).await?.iter().zip(&before) {
        same("a read", after, before)?;
    }
    for list in ["schedules", "watches", "webhooks"] {
        let listed = to.send(&format!("GET /v1/{list}"), Value::Null).await?;
        same(list, &listed["data"][0]["status"], &json!("paused"))?;
    }
    let next =
        json!({"external_id": "lease", "collection": "leases", "text": "The rent is waived."});
    same(
        "the next version",
        &to.send("POST /v1/documents", next).await?["version"],
        &json!(VERSIONS + 1),
    )?;
    let signed_in =
        new.clients_of(&to.account.key)?.sign_in("bob@example.com", PASSWORD, None).await;
    ensure!(signed_in.is_err(), "a password has moved");
    Ok(())
}

#[tier::api]
async fn a_user_exports_only_its_own_data() {
    on_shared_nodes(async |cluster| {
        let home = Home { cluster, account: &unlimited_account(cluster, "exports users").await? };
        let ann = home.user("ann", "editor").await?;
        let bob = home.user("bob", "editor").await?;
        home.send_as(&ann, "POST /v1/documents", json!({"text": "Ann keeps bees."})).await?;
        let other =
            home.send_as(&bob, "POST /v1/documents", json!({"text": "The rent is nine."})).await?;
        let question = json!({"question": "What is the rent?", "conversation_id": "talk"});
        home.send_as(&ann, "POST /v1/answers", question).await?;
        let export = async |key: &str, query: &str| {
            call(cluster, 1, key, "GET", &format!("/v1/export{query}"), None).await
        };
        ensure!(export(&ann, "?user=ann").await?.text().contains("nine"), "the answer is missing");
        let access = json!({"restricted": true, "grants": [{"user": "bob", "role": "owner"}]});
        home.send(&format!("PUT /v1/documents/{}/access", text(&other, "id")?), access).await?;

        let own = export(&ann, "?user=ann").await?;
        let wanted =
            json!({"conversations": 1, "document_versions": 1, "documents": 1, "questions": 1, "users": 1});
        same("records", &manifest(&own.body)?["records"], &wanted)?;
        ensure!(
            own.text().contains("Ann keeps bees.") && !own.text().contains("nine"),
            "other texts"
        );
        for query in ["", "?user=bob", "?user=nobody"] {
            export(&ann, query).await?.problem(403, "scope_missing")?;
        }
        let manager =
            home.send("POST /v1/keys", json!({"name": "k", "scopes": ["keys:write"]})).await?;
        export(&text(&manager, "api_key")?, "").await?.problem(403, "scope_missing")?;
        export(&home.account.key, "?user=nobody").await?.problem(404, "not_found")?;
        eventually("the audit", WITHIN, async || {
            let target = "GET /v1/audit?path=/v1/export&status=200";
            let listed = home.send(target, Value::Null).await?;
            same("the path", &listed["data"][0]["path"], &json!("/v1/export?user=ann"))
        })
        .await?;
        operator(cluster, 0, "DELETE", &format!("/v1/tenants/{}", home.account.id), None)
            .await
            .map(drop)
    })
    .await;
}

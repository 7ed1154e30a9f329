//! Grants on documents: a restricted document exists only for its grantees, and a lost grant holds at once.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{call, on_shared_nodes, on_three_nodes, same, text, unlimited_account};

mod answers;
mod audit;
mod commands;
mod control;
mod copies;
mod filters;
mod groups;
mod leaks;
mod moves;
mod releases;
mod roles;
mod sharing;

/// A tenant with users.
struct Team<'a> {
    cluster: &'a Cluster,
    key: String,
}

impl<'a> Team<'a> {
    async fn on(cluster: &'a Cluster) -> Result<Self> {
        Ok(Self { cluster, key: unlimited_account(cluster, "team").await?.key })
    }

    /// Creates a user, and returns its token.
    async fn user(&self, name: &str, role: &str) -> Result<String> {
        let client = self.cluster.client_of(0, &self.key)?;
        client.put_user(name, role).await?;
        Ok(client.user_token(name).await?.body.access_token)
    }

    /// Sends a request such as `GET /v1/documents`. `null` is no body.
    async fn send(&self, credential: &str, line: &str, body: Value) -> Result<Response> {
        let (method, target) = line.split_once(' ').context("no method")?;
        let body = Some(&body).filter(|body| !body.is_null());
        call(self.cluster, 0, credential, method, target, body).await
    }

    async fn get(&self, credential: &str, target: &str) -> Result<Response> {
        call(self.cluster, 0, credential, "GET", target, None).await
    }

    /// Sends a `POST` with the tenant's key, which must give 200.
    async fn post(&self, target: &str, body: Value) -> Result<Value> {
        self.send(&self.key, &format!("POST {target}"), body).await?.ok(200)
    }

    /// Sends a `POST` that always has the same Idempotency-Key.
    async fn post_once(&self, credential: &str, target: &str, body: &Value) -> Result<Response> {
        let request = Request::post(target).bearer(credential).header("Idempotency-Key", target);
        request.json(body.to_string()).send(&self.cluster.url(0)).await
    }

    /// Stores a document, and returns its id.
    async fn create(&self, credential: &str, body: Value) -> Result<String> {
        text(&self.send(credential, "POST /v1/documents", body).await?.ok(201)?, "id")
    }

    /// Restricts a document to these grants.
    async fn restrict(&self, id: &str, grants: Value) -> Result<Value> {
        self.set_access(id, json!({"restricted": true, "grants": grants})).await
    }

    async fn set_access(&self, id: &str, access: Value) -> Result<Value> {
        self.send(&self.key, &format!("PUT /v1/documents/{id}/access"), access).await?.ok(200)
    }
}

/// A list with one grant.
fn grant(user: &str, role: &str) -> Value {
    json!([{"user": user, "role": role}])
}

#[tier::api]
async fn a_document_is_restricted_from_its_first_moment() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let other = team.user("other", "editor").await?;
        let id = team.create(&author, json!({"text": "The merger.", "restricted": true})).await?;
        same("the author", reach(cluster, 1, &author, &id).await?, GRANTED)?;
        same("another user", reach(cluster, 2, &other, &id).await?, REFUSED)?;

        // With the same text, the document gets no new version.
        for text in ["Open.", "Confidential."] {
            let id = team.create(&author, json!({"text": "Open.", "external_id": text})).await?;
            let batch =
                json!({"documents": [{"text": text, "external_id": text, "restricted": true}]});
            let refused = team.send(&other, "POST /v1/documents/batch", batch.clone()).await?;
            refused.problem(403, "scope_missing")?;
            team.send(&author, "POST /v1/documents/batch", batch).await?.ok(200)?;
            team.get(&other, &format!("/v1/documents/{id}")).await?.problem(404, "not_found")?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_editor_by_grant_cannot_give_a_document_the_name_of_another_file() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let guest = team.user("guest", "viewer").await?;
        let id = team.create(&team.key, json!({"text": "A draft."})).await?;
        team.restrict(&id, grant("guest", "editor")).await?;
        let line = format!("PATCH /v1/documents/{id}");
        team.send(&guest, &line, json!({"title": "Salaries"})).await?.ok(200)?;
        let renamed = team.send(&guest, &line, json!({"external_id": "hr/salaries.pdf"})).await?;
        same("status", renamed.status, 403)
    })
    .await;
}

/// The reach of a user on one document: the statuses of two reads and a write, and the numbers of hits and rows.
#[derive(Debug, PartialEq, Eq)]
struct Reach {
    statuses: [u16; 3],
    hits: usize,
    rows: usize,
}

const GRANTED: Reach = Reach { statuses: [200; 3], hits: 1, rows: 1 };
const REFUSED: Reach = Reach { statuses: [404; 3], hits: 0, rows: 0 };

async fn reach(cluster: &Cluster, node: usize, token: &str, id: &str) -> Result<Reach> {
    let send = async |method: &str, target: &str| {
        let body = json!({"title": "Plan"});
        let body = Some(&body).filter(|_| method != "GET");
        // A node may be unavailable after a fault, but it must never give an outdated answer.
        for _ in 0..100 {
            let response = call(cluster, node, token, method, target, body).await?;
            if response.status < 500 {
                return Ok(response);
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        anyhow::bail!("node {node} stays unavailable")
    };
    let count = async |target: &str| {
        let page = send("GET", target).await?.ok(200)?;
        page["data"].as_array().map(Vec::len).context("no data")
    };
    let one = format!("/v1/documents/{id}");
    let statuses = [
        send("GET", &format!("{one}?consistency=stale")).await?.status,
        send("GET", &one).await?.status,
        send("PATCH", &one).await?.status,
    ];
    let hits = count("/v1/documents/search?q=merger").await?;
    Ok(Reach { statuses, hits, rows: count("/v1/documents?consistency=stale").await? })
}

#[tier::faults]
async fn a_lost_grant_holds_on_a_paused_node_and_after_the_owner_is_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let id = team.create(&team.key, json!({"text": "The merger is in May."})).await?;
        team.restrict(&id, grant("author", "editor")).await?;
        let key = team.key;
        for node in 0..cluster.len() {
            same("with the grant", reach(cluster, node, &token, &id).await?, GRANTED)?;
        }
        let owner = cluster.clients_of(&key)?.document_access(&id).await?.meta.owner;
        let owner = owner.and_then(|name| cluster.index_of(&name)).context("no owner")?;
        let paused = (owner + 1) % cluster.len();
        let other = (owner + 2) % cluster.len();

        cluster.launcher().freeze(paused);
        let closed = client::documents::NewAccess { restricted: true, grants: Vec::new() };
        let access =
            cluster.client_of(owner, &key)?.put_document_access(&id, &closed, None).await?;
        ensure!(access.body.grants.is_empty(), "{access:?}");
        cluster.kill(owner).await?;
        cluster.launcher().thaw(paused);
        for node in [paused, other] {
            same("without the owner", reach(cluster, node, &token, &id).await?, REFUSED)?;
        }
        cluster.restart(owner).await?;
        same("after the restart", reach(cluster, owner, &token, &id).await?, REFUSED)
    })
    .await;
}

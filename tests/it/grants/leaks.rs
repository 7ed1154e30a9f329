//! No operation of the API document shows anything of a restricted document to a user without a grant.

use anyhow::{Context, Result, ensure};
use protocol::Digest;
use protocol::id::{DocumentId, FileId};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use super::{Team, grant};
use crate::openapi::requests::{Builder, Probe};
use crate::openapi::{Operation, operations};
use crate::stage::{on_shared_nodes, same, text};
use crate::uploads::{announcement, upload};

/// The word that requests ask for.
const ASKED: &str = "zanzibar";
/// A word next to it, in the title, in the metadata and in the name of the file. No request has it.
const SECRET: &str = "quokka";
const CONTENT: &str = "The zanzibar project is called quokka by the board.";
const COLLECTION: &str = "anno";
const EXTERNAL_ID: &str = "plan";
const CONVERSATION: &str = "plans";

/// Operations that show the secret to the owner. They prove that the requests reach the document.
const REVEALING: [&str; 20] = [
    "GET /v1/documents",
    "GET /v1/documents/search",
    "GET /v1/documents/{id}",
    "GET /v1/documents/{id}/export",
    "GET /v1/documents/{id}/versions",
    "GET /v1/conversations/{name}",
    "GET /v1/answers/feedback",
    "GET /v1/uploads",
    "GET /v1/uploads/{id}",
    "GET /redline/documents/search",
    "GET /apfa/documents",
    "GET /apfa/documents/search",
    "GET /apfa/generate-advice/status/{id}",
    "POST /v1/search",
    "POST /v1/answers",
    "POST /v1/extract",
    "POST /anno/v1/semantic/search",
    "POST /openai/v1/chat/completions",
    "POST /openai/v1/responses",
    "POST /mcp",
];

/// A restricted document, and all that its owner has made of it.
struct Scene<'a> {
    team: Team<'a>,
    owner: String,
    document: String,
    file: String,
    builder: Builder,
}

impl<'a> Scene<'a> {
    async fn on(cluster: &'a Cluster, is_by_collection: bool) -> Result<Self> {
        let team = Team::on(cluster).await?;
        let owner = team.user("author", "editor").await?;
        let files = [(format!("{SECRET}.txt"), CONTENT.into())];
        let uploaded = upload(&cluster.client_of(0, &owner)?, &files).await?;
        let file = uploaded.upload_urls[0].file_id.clone();
        let new = json!({"file_id": file, "title": format!("{ASKED} {SECRET}"), "metadata": {"code": SECRET},
            "comment": SECRET, "collection": COLLECTION, "external_id": EXTERNAL_ID});
        let document = team.create(&owner, new).await?;
        let place = if is_by_collection {
            format!("collections/{COLLECTION}")
        } else {
            format!("documents/{document}")
        };
        let access = json!({"restricted": true, "grants": grant("author", "owner")});
        team.send(&team.key, &format!("PUT /v1/{place}/access"), access).await?.ok(200)?;

        let question = format!("What is the {ASKED} project called?");
        let asked = json!({"question": question, "conversation_id": CONVERSATION});
        let answer = text(&team.send(&owner, "POST /v1/answers", asked).await?.ok(200)?, "id")?;
        let rating = json!({"rating": "up", "comment": SECRET});
        team.send(&owner, &format!("POST /v1/answers/{answer}/feedback"), rating).await?.ok(200)?;
        let advice = json!({"query": question});
        let advice =
            team.send(&owner, "POST /apfa/generate-advice/async", advice).await?.ok(200)?;

        let url = cluster.url(0);
        let planted = json!({
            "q": ASKED, "query": ASKED, "question": question, "search_terms": ASKED, "target_text": ASKED,
            "title": ASKED,
            "id": document, "document_id": document, "doc_id": document, "external_id": EXTERNAL_ID,
            "collection": COLLECTION, "conversation_id": CONVERSATION, "sessionId": CONVERSATION,
            "file_id": file, "file_ids": file, "inputs": file, "job_id": uploaded.job_id,
            "sha256": Digest::of(CONTENT).to_string(), "url": url, "urls": url,
            "{name}": CONVERSATION, "{doc_id}": document, "{version}": "1", "{page}": "1",
            "{invoice}": "1", "{line}": "0", "{year}": "2027", "{month}": "1", "{delivery_id}": "1", "{flag}": "a",
        });
        let builder = Builder {
            document: Request::get("/openapi.json").send(&url).await?.ok(200)?,
            planted,
            ids: vec![document.clone(), file.clone(), answer, text(&advice, "request_id")?],
            additions: additions(&document, &file),
            url,
            word: None,
        };
        Ok(Self { team, owner, document, file, builder })
    }

    async fn send(&self, token: &str, probe: &Probe) -> Result<Response> {
        probe.request().bearer(token).send(&self.builder.url).await
    }

    async fn reveals(&self, token: &str, operation: &Operation) -> Result<bool> {
        for probe in self.builder.probes(operation)? {
            if whole(&self.send(token, &probe).await?).contains(SECRET) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sends all requests of an operation. It fails if the server accepts the form of none.
    async fn check(&self, token: &str, operation: &Operation) -> Result<()> {
        let probes = self.builder.probes(operation)?;
        // Nodes refuse the URLs of their own host, which are the only ones that this test names.
        let mut is_reached = probes[0].contains(&self.builder.url);
        let mut last = String::new();
        for probe in probes {
            let response = self.send(token, &probe).await?;
            last = whole(&response);
            for mark in [SECRET, ASKED, &self.document, &self.file] {
                ensure!(
                    probe.contains(mark) || !last.contains(mark),
                    "{probe:?} shows {mark}: {last}"
                );
            }
            is_reached |= ![400, 415, 422].contains(&response.status);
            let is_closed = refusal(&response)[1] == "scope_missing";
            if probe.contains(&self.document) || probe.contains(&self.file) {
                let missing = probe.clone().replace(&self.document, &DocumentId(1).to_string());
                let missing = missing.replace(&self.file, &FileId(1).to_string());
                let of_missing = self.send(token, &missing).await?;
                same(&format!("{probe:?}"), refusal(&response), refusal(&of_missing))?;
            }
            // The outsider has every scope of documents, so this operation is one of admins or operators.
            if is_closed {
                break;
            }
        }
        ensure!(is_reached, "no request is valid, so `additions` needs an entry: {last}");
        Ok(())
    }
}

fn additions(document: &str, file: &str) -> Value {
    let change = json!({"target": {"text": ASKED}, "replacement": "a"});
    let question = format!("What is the {ASKED} project called?");
    json!({
        "POST /mcp": {"id": 1, "method": "tools/call", "params": {"name": "search", "arguments": {"query": ASKED}}},
        "POST /openai/v1/chat/completions": {"messages": [{"role": "user", "content": question}]},
        "POST /openai/v1/embeddings": {"input": "a"},
        "POST /openai/v1/moderations": {"input": "a"},
        "POST /openai/v1/responses": {"input": question},
        "POST /openai/v1/rerank": {"documents": ["a"]},
        "POST /apfa/documents/semantic-search": {"search_terms": [ASKED]},
        "POST /v1/documents": {"text": "a"},
        "POST /redline/documents": {"text": "a"},
        "PUT /v1/documents/{id}/text": {"text": "a"},
        "POST /v1/documents/redline": {"documents": [{"id": document, "changes": [change]}]},
        "PATCH /redline/documents/{id}": {"changes": [change]},
        "POST /v1/erasures": {"documents": [document]},
        "POST /v1/erasures/preview": {"documents": [document]},
        "POST /v1/jobs": {"inputs": [file]},
        "POST /v1/schedules/{id}/backfill": {"from": "2020-01-01T00:00:00Z", "to": "2020-01-02T00:00:00Z"},
        "POST /v1/schedules": {"every_s": 86_400, "job": {"type": "scan", "documents": [{"id": "a", "content": "a"}]}},
    })
}

/// The headers and the body of a response.
fn whole(response: &Response) -> String {
    format!("{:?} {}", response.headers, response.text())
}

/// The status of a response, and the code and detail of a problem.
fn refusal(response: &Response) -> Value {
    let problem = response.json().ok().filter(|_| response.status >= 400).unwrap_or_default();
    json!([response.status, problem["code"], problem["detail"]])
}

#[tier::api]
async fn no_operation_shows_a_restricted_document() {
    nothing_leaks(false).await;
}

#[tier::api]
async fn no_operation_shows_a_document_of_a_restricted_collection() {
    nothing_leaks(true).await;
}

async fn nothing_leaks(is_by_collection: bool) {
    on_shared_nodes(async |cluster| {
        let scene = Scene::on(cluster, is_by_collection).await?;
        let outsider = scene.team.user("colleague", "editor").await?;
        let mut all = operations(&scene.builder.document)?;
        // An operation without a credential knows no user.
        all.retain(|operation| operation.described["security"] != json!([]));
        for name in REVEALING {
            let operation = all.iter().find(|operation| operation.line() == name).context(name)?;
            ensure!(
                scene.reveals(&scene.owner, operation).await?,
                "{name} shows its owner nothing"
            );
        }
        // Reads come first, because the writes store the planted values in the outsider's own data.
        all.sort_by_key(|operation| operation.method != "GET");
        let mut faults = Vec::new();
        for operation in &all {
            if let Err(error) = scene.check(&outsider, operation).await {
                faults.push(format!("{}: {error:#}", operation.line()));
            }
        }
        for operation in all.iter().filter(|it| it.method == "GET" && !it.path.contains("{id}")) {
            if scene.reveals(&outsider, operation).await? {
                faults.push(format!("{} shows the secret after the writes", operation.line()));
            }
        }
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_hash_gives_no_content_of_another_user() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let colleague = team.user("colleague", "editor").await?;
        let files = [("a.txt", CONTENT.into())];
        upload(&cluster.clients_of(&author)?, &files).await?;
        for (credential, exists) in [(&colleague, false), (&author, true), (&team.key, true)] {
            let announced =
                cluster.clients_of(credential)?.create_upload(&announcement(&files)).await?;
            same("exists", announced.body.upload_urls[0].exists, exists)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_user_cannot_change_a_refused_file_that_is_hidden() {
    on_shared_nodes(async |cluster| {
        const REPORT: &str = "POST /v1/documents/refused";
        let team = Team::on(cluster).await?;
        let editor = team.user("editor", "editor").await?;
        let hidden =
            json!({"restricted": true, "files": [{"external_id": "a.pdf", "reason": "damaged"}]});
        team.send(&team.key, REPORT, hidden).await?.ok(200)?;
        for file in
            [json!({"external_id": "a.pdf", "reason": "mine"}), json!({"external_id": "a.pdf"})]
        {
            team.send(&editor, REPORT, json!({"files": [file]})).await?.ok(200)?;
            let listed = team.get(&team.key, "/v1/documents/refused").await?.ok(200)?;
            same("reason", &listed["data"][0]["reason"], &json!("damaged"))?;
        }
        Ok(())
    })
    .await;
}

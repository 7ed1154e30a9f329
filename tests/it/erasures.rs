//! Tests erasures and their certificates, the copies of deleted documents, legal holds and retention.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::Client;
use client::erasures::{Erasure, NewErasure};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{Account, eventually, on_three_nodes, operator, same, text, unlimited_account};

mod certificates;
mod holds;
mod last_copy;
mod people;
mod restored;
mod rights;

const WITHIN: Duration = Duration::from_secs(90);
const QUESTION: &str = "What is the access phrase of Quillon House?";

/// Sends requests with one credential to node 0.
#[derive(Debug)]
struct Desk<'a> {
    cluster: &'a Cluster,
    key: String,
}

impl<'a> Desk<'a> {
    fn of(cluster: &'a Cluster, account: &Account) -> Self {
        Self { cluster, key: account.key.clone() }
    }

    fn request(&self, line: &str, body: &Value) -> Request {
        let (method, target) = line.split_once(' ').unwrap_or(("GET", line));
        let request = Request::new(method, target).bearer(&self.key);
        if body.is_null() { request } else { request.json(body.to_string()) }
    }

    async fn send(&self, line: &str, body: Value) -> Result<Response> {
        self.request(line, &body).send(&self.cluster.url(0)).await
    }

    async fn get(&self, target: &str) -> Result<Response> {
        self.send(target, Value::Null).await
    }

    /// Stores a document, and returns its id.
    async fn store(&self, document: Value) -> Result<String> {
        text(&self.send("POST /v1/documents", document).await?.ok(201)?, "id")
    }

    /// Creates a user, and returns a desk with a token of that user.
    async fn user(&self, name: &str, role: &str) -> Result<Self> {
        self.send(&format!("PUT /v1/users/{name}"), json!({"role": role})).await?.ok(200)?;
        Ok(self.with_key(self.client()?.user_token(name).await?.body.access_token))
    }

    fn with_key(&self, key: String) -> Self {
        Self { key, ..*self }
    }

    fn client(&self) -> Result<Client> {
        self.cluster.client_of(0, &self.key)
    }
}

/// Waits until an erasure has its certificate.
pub(crate) async fn completed(client: &Client, id: &str) -> Result<Erasure> {
    eventually("the end of an erasure", WITHIN, async || {
        let erasure = client.erasure(id).await?.body;
        ensure!(erasure.certificate.is_some(), "{erasure:?}");
        Ok(erasure)
    })
    .await
}

/// The files of the nodes that have a word, after decryption.
fn files_with(cluster: &Cluster, word: &str) -> Vec<String> {
    let all = (0..cluster.len()).flat_map(|i| tests::disk::readable(&cluster.data(i)));
    let has_word = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(word);
    all.filter(|(_, bytes)| has_word(bytes)).map(|(path, _)| path.display().to_string()).collect()
}

/// A document with a word in all its fields, and everything that can quote it.
struct Planted {
    id: String,
    /// Requests whose first responses are kept.
    repeatable: Vec<Request>,
    /// Its kept response goes with the upload.
    extraction: Request,
    advice: String,
}

impl Planted {
    async fn of(desk: &Desk<'_>, word: &str) -> Result<Self> {
        let keyed = |number: usize, line: &str, body: Value| {
            desk.request(line, &body).header("Idempotency-Key", format!("{word}-{number}"))
        };
        let sentence = format!("The access phrase of Quillon House is {word}.");
        let upload = [("file.txt", sentence.into_bytes())];
        let upload = crate::uploads::upload(&desk.client()?, &upload).await?;
        let new = json!({"title": word, "file_id": upload.upload_urls[0].file_id});
        let create = keyed(0, "POST /v1/documents", new);
        let id = text(&create.send(&desk.cluster.url(0)).await?.ok(201)?, "id")?;
        let comment = crate::markup::comment_at_start(word);
        desk.send(&format!("POST /v1/documents/{id}/comments"), comment).await?.ok(200)?;
        // The result of this change is so long that it is kept in a blob.
        let metadata = json!({"metadata": {"note": format!("{word} ").repeat(300)}, "title": word});
        let turn = json!({"question": QUESTION, "conversation_id": "talk"});
        let mut repeatable = vec![
            keyed(1, &format!("PATCH /v1/documents/{id}"), metadata),
            keyed(2, "POST /v1/search", json!({"query": QUESTION})),
            keyed(3, "POST /v1/answers", turn),
        ];
        let mut last = Value::Null;
        for request in &repeatable {
            last = request.send(&desk.cluster.url(0)).await?.ok(200)?;
            ensure!(last.to_string().contains(word), "{last}");
        }
        repeatable.push(create);
        let file = json!({"file_id": upload.upload_urls[0].file_id});
        let extraction = keyed(4, "POST /v1/extract", file);
        extraction.send(&desk.cluster.url(0)).await?.ok(200)?;
        let feedback = format!("POST /v1/answers/{}/feedback", text(&last, "id")?);
        desk.send(&feedback, json!({"rating": "up", "comment": word})).await?.ok(200)?;
        let advice = desk.send("POST /apfa/generate-advice/async", json!({"query": QUESTION}));
        let advice = format!("/apfa{}", text(&advice.await?.ok(200)?, "status_url")?);
        Ok(Self { id, repeatable, extraction, advice })
    }

    async fn is_on_no_route(&self, desk: &Desk<'_>) -> Result<()> {
        desk.get(&format!("/v1/documents/{}", self.id)).await?.problem(404, "not_found")?;
        same("turns", &desk.get("/v1/conversations/talk").await?.ok(200)?["data"], &json!([]))?;
        same("advice", desk.get(&self.advice).await?.status, 404)?;
        for request in &self.repeatable {
            request.send(&desk.cluster.url(0)).await?.problem(410, "gone")?;
        }
        Ok(())
    }
}

#[tier::faults]
async fn an_erasure_outlives_its_owner_waits_for_every_node_and_leaves_no_copy() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let backups = format!("backup.location={}", folder.path().display());
    on_three_nodes(Options::default().set(&backups), async |cluster| {
        let home = unlimited_account(cluster, "home").await?;
        let desk = Desk::of(cluster, &home);
        let other = unlimited_account(cluster, "other").await?;
        let kept = Planted::of(&Desk::of(cluster, &other), "liquorice").await?;
        let planted = Planted::of(&desk, "marzipan").await?;
        let author = plant_user(&desk).await?;
        for word in ["marzipan", "nougat"] {
            ensure!(!files_with(cluster, word).is_empty(), "{word} was never readable");
        }
        let backup = crate::backup::back_up(cluster, 0).await?;

        let client = cluster.clients_of(&home.key)?;
        let documents = vec![planted.id.clone(), kept.id.clone()];
        let new = NewErasure { documents, user: Some("author".to_owned()) };
        let begun = client.create_erasure(&new).await?;
        let owner = begun.meta.owner.context("no owner")?;
        let dead = cluster.index_of(&owner).context("no such node")?;
        cluster.kill(dead).await?;
        eventually("the order of the next owner", WITHIN, async || {
            let erasure = client.erasure(&begun.body.id).await?.body;
            ensure!(erasure.waiting_for.contains(&owner), "{erasure:?}");
            same("status", erasure.status.as_str(), "running")
        })
        .await?;
        cluster.restart(dead).await?;
        let erasure = completed(&client, &begun.body.id).await?;

        for word in ["marzipan", "nougat"] {
            same(word, files_with(cluster, word), Vec::new())?;
        }
        planted.is_on_no_route(&Desk::of(cluster, &home)).await?;
        planted.extraction.send(&cluster.url(0)).await?.problem(410, "gone")?;
        kept.extraction.send(&cluster.url(0)).await?.ok(200)?;
        only_ids_are_left(cluster, &home).await?;
        for request in &kept.repeatable {
            let repeated = request.send(&cluster.url(0)).await?.text();
            ensure!(repeated.contains("liquorice"), "{repeated}");
        }
        Desk::of(cluster, &other)
            .get(&format!("/v1/erasures/{}", erasure.id))
            .await?
            .problem(404, "not_found")?;
        let certificate = erasure.certificate.as_ref().context("no certificate")?;
        ensure!(certificate.documents.contains(&author), "{certificate:?}");
        same("backups", &certificate.backups, &vec![backup.id])?;
        certificates::verify_and_tamper(cluster, &erasure, folder.path()).await
    })
    .await;
    Ok(())
}

/// Gives a user a document, an upload, a conversation and a kept response, and returns the id of the document.
async fn plant_user(desk: &Desk<'_>) -> Result<String> {
    let new = json!({"name": "author", "email": "nougat@example.com", "role": "editor",
        "password": "a long password of the test"});
    desk.send("POST /v1/users", new).await?.ok(201)?;
    let sign_in = json!({"email": "nougat@example.com", "password": "a long password of the test"});
    let session =
        Request::post("/v1/sessions").json(sign_in.to_string()).send(&desk.cluster.url(0)).await?;
    let author = desk.with_key(text(&session.json()?, "access_token")?);
    crate::uploads::upload(&author.client()?, &[("own.txt", b"Only nougat.".to_vec())]).await?;
    let turn = json!({"question": "Who sells nougat?", "conversation_id": "own"});
    let answer = author.request("POST /v1/answers", &turn).header("Idempotency-Key", "own");
    let answer = text(&answer.send(&desk.cluster.url(0)).await?.ok(200)?, "id")?;
    let feedback = json!({"rating": "down", "comment": "More nougat."});
    author.send(&format!("POST /v1/answers/{answer}/feedback"), feedback).await?.ok(200)?;
    author.store(json!({"text": "The recipe is nougat."})).await
}

/// Checks which collections the tenant still has.
async fn only_ids_are_left(cluster: &Cluster, home: &Account) -> Result<()> {
    let target = format!("/v1/tenants/{}/records?limit=500", home.id);
    let records = operator(cluster, 0, "GET", &target, None).await?.ok(200)?;
    let emptied =
        ["conversations", "erasures", "extractions", "journal", "role_uses", "document_indexes"];
    for record in records["data"].as_array().context("no records")? {
        ensure!(emptied.iter().any(|name| record["collection"] == *name), "{record}");
        ensure!(record["value"]["page"].is_null(), "{record}");
    }
    Ok(())
}

#[tier::faults]
async fn an_erased_title_leaves_the_checkpoint_that_has_it() -> Result<()> {
    let cluster = Cluster::start(1, Options::default().patient()).await?;
    let desk = Desk::of(&cluster, &unlimited_account(&cluster, "home").await?);
    let mut ids = Vec::new();
    // They fill several pages, each of which keeps most of its rows.
    for number in 0..60 {
        let title = if number % 3 == 1 { "marzipan" } else { "liquorice" };
        ids.push(desk.store(json!({"title": title, "text": "Minutes."})).await?);
    }
    let client = desk.client()?;
    let erase = async |documents: &[String]| {
        let new = NewErasure { documents: documents.to_vec(), user: None };
        completed(&client, &client.create_erasure(&new).await?.body.id).await
    };
    // This writes the other documents into a checkpoint.
    erase(&ids[..1]).await?;
    let files = files_with(&cluster, "marzipan");
    ensure!(files.iter().any(|file| file.contains("/checkpoint/")), "{files:?}");

    erase(&Vec::from_iter(ids.into_iter().skip(1).step_by(3))).await?;
    same("files", files_with(&cluster, "marzipan"), Vec::new())
}

#[tier::faults]
async fn the_copies_of_a_deleted_document_leave_the_routes_at_once_and_the_files_in_time() {
    let options = Options::default().patient().set("storage.erase_within_s=12");
    on_three_nodes(options, async |cluster| {
        let desk = Desk::of(cluster, &unlimited_account(cluster, "home").await?);
        let planted = Planted::of(&desk, "marzipan").await?;
        desk.send(&format!("DELETE /v1/documents/{}", planted.id), Value::Null).await?.ok(200)?;
        planted.is_on_no_route(&desk).await?;
        // Only an erasure deletes the upload.
        let file = text(&desk.get("/v1/uploads").await?.ok(200)?["data"][0], "file_id")?;
        desk.client()?.delete_file(&file).await?;
        planted.extraction.send(&cluster.url(0)).await?.problem(410, "gone")?;
        eventually("files without the word", WITHIN, async || {
            same("files", files_with(cluster, "marzipan"), Vec::new())
        })
        .await?;
        planted.is_on_no_route(&desk).await
    })
    .await;
}

//! Tests of suggestions and comments: who may make, see and decide them.

use anyhow::{Context as _, Result, ensure};
use client::Client;
use client::documents::{Anchor, Markup, MarkupOptions, NewComment, NewRound, TextRange};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::cli::Shell;
use crate::stage::{call, on_shared_nodes, same, text, unlimited_account};
use crate::uploads::{samples, upload};

mod failover;
mod files;

const TERMS: &str = "The rent is due monthly.\nThe deposit is due at once.";

/// The body of a request for a comment that fits any text.
pub(crate) fn comment_at_start(text: &str) -> Value {
    json!({"comments": [{"range": {"start": 0, "end": 1}, "text": text}]})
}

/// Gives a document a shared comment and a round.
pub(crate) async fn fill(client: &Client, id: &str) -> Result<()> {
    let start = Anchor::Range { range: TextRange { start: 0, end: 3 }, old: None };
    let mut comment = NewComment::new(start, "Which one?");
    comment.internal = false;
    client.add_comments(id, &[comment], &MarkupOptions::default()).await?;
    let file_id = uploaded(client, samples::docx("<w:r><w:t>The rent is due.</w:t></w:r>")).await?;
    client.receive_round(id, &NewRound::of(&file_id)).await?;
    client.delete_file(&file_id).await?;
    Ok(())
}

async fn uploaded(client: &Client, file: Vec<u8>) -> Result<String> {
    Ok(upload(client, &[("contract.docx", file)]).await?.upload_urls.remove(0).file_id)
}

fn suggestion(target: &str, replacement: &str) -> Value {
    json!({"suggestions": [{"target": {"text": target}, "replacement": replacement}]})
}

/// A document, as one caller reaches it.
struct Draft<'a> {
    cluster: &'a Cluster,
    key: String,
    id: String,
}

impl<'a> Draft<'a> {
    async fn of_text(cluster: &'a Cluster, text: &str) -> Result<Self> {
        let key = unlimited_account(cluster, "negotiates").await?.key;
        Self::store(cluster, key, json!({"text": text, "collection": "deals"})).await
    }

    async fn store(cluster: &'a Cluster, key: String, body: Value) -> Result<Self> {
        let stored = call(cluster, 0, &key, "POST", "/v1/documents", Some(&body)).await?.ok(201)?;
        Ok(Self { cluster, key, id: text(&stored, "id")? })
    }

    /// Creates a user for each role on the document.
    async fn share<const N: usize>(&self, roles: [&str; N]) -> Result<[Self; N]> {
        let client = self.client()?;
        let mut grants = Vec::new();
        let mut users = Vec::new();
        for (number, role) in roles.into_iter().enumerate() {
            let name = format!("{role}{number}");
            client.put_user(&name, "viewer").await?;
            let key = client.user_token(&name).await?.body.access_token;
            users.push(Self { cluster: self.cluster, key, id: self.id.clone() });
            grants.push(json!({"user": name, "role": role}));
        }
        let access = json!({"restricted": true, "grants": grants});
        call(self.cluster, 0, &self.key, "PUT", &self.path("access"), Some(&access))
            .await?
            .ok(200)?;
        users.try_into().ok().context("a user is missing")
    }

    fn client(&self) -> Result<Client> {
        self.cluster.clients_of(&self.key)
    }

    fn path(&self, resource: &str) -> String {
        format!("/v1/documents/{}/{resource}", self.id)
    }

    async fn get(&self, resource: &str) -> Result<Response> {
        let response = call(self.cluster, 2, &self.key, "GET", &self.path(resource), None).await?;
        ensure!(response.status == 200, "{resource}: {}", response.text());
        Ok(response)
    }

    async fn post(&self, resource: &str, body: Value) -> Result<Response> {
        call(self.cluster, 1, &self.key, "POST", &self.path(resource), Some(&body)).await
    }

    /// Returns the first id of a write that must succeed.
    async fn write(&self, resource: &str, body: Value) -> Result<Value> {
        Ok(self.post(resource, body).await?.ok(200)?["ids"][0].clone())
    }

    async fn markup(&self) -> Result<Markup> {
        Ok(serde_json::from_slice(&self.get("markup").await?.body)?)
    }

    async fn text(&self) -> Result<String> {
        self.client()?.document(&self.id, None).await?.body.text.context("no text")
    }

    /// Runs `skep documents COMMAND ID ARGUMENTS`.
    async fn run(&self, command: &str, arguments: &str) -> Result<Vec<Value>> {
        let folder = tempfile::tempdir()?;
        let shell = Shell { node: &self.cluster.url(0), key: &self.key, directory: folder.path() };
        shell.json(&format!("documents {command} {} {arguments}", self.id)).await
    }
}

#[tier::api]
async fn a_commenter_proposes_and_withdraws_and_only_an_editor_decides() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        let [editor, commenter, viewer] = draft.share(["editor", "commenter", "viewer"]).await?;
        same("a viewer", viewer.post("suggestions", suggestion("rent", "fee")).await?.status, 403)?;
        same("a viewer", viewer.post("comments", comment_at_start("No")).await?.status, 403)?;
        let mut signed = suggestion("monthly", "weekly");
        signed["author"] = "Our counsel".into();
        let own = commenter.write("suggestions", signed).await?;
        same("a stated name", viewer.get("markup").await?.text().contains("Our counsel"), false)?;
        let other = editor.write("suggestions", suggestion("rent", "fee")).await?;
        for refused in [json!({"accept": [own]}), json!({"reject": [own, other]})] {
            same("a commenter", commenter.post("decisions", refused).await?.status, 403)?;
        }
        same("open", viewer.markup().await?.suggestions.len(), 2)?;
        commenter.run("reject", &own.to_string()).await?;
        commenter.run("reopen", &own.to_string()).await?;
        editor.run("accept", &own.to_string()).await?;
        same("the text", draft.text().await?, TERMS.replace("monthly", "weekly"))
    })
    .await;
}

#[tier::api]
async fn only_its_author_and_editors_see_an_internal_comment() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        let users = draft.share(["commenter", "editor", "commenter", "viewer"]).await?;
        let id = users[0].write("comments", comment_at_start("Our floor")).await?;
        for (user, sees) in users.iter().zip([true, true, false, false]) {
            same("seen", user.get("markup?state=all").await?.text().contains("Our floor"), sees)?;
        }
        let reply = json!({"comments": [{"reply_to": id, "text": "What?"}]});
        users[2].post("comments", reply).await?.problem(409, "conflict").map(drop)
    })
    .await;
}

#[tier::api]
async fn words_that_occur_twice_need_their_number() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        let mut asked = suggestion("due", "paid");
        draft.post("suggestions", asked.clone()).await?.problem(409, "conflict")?;
        asked["suggestions"][0]["target"]["occurrence"] = 1.into();
        draft.write("suggestions", asked).await.map(drop)
    })
    .await;
}

#[tier::api]
async fn an_export_for_the_other_side_names_no_key() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        draft.run("replace", "rent fee").await?;
        draft.write("suggestions", suggestion("monthly", "weekly")).await?;
        for (comments, has_key) in [("all", true), ("shared", false)] {
            let page = draft.get(&format!("export?format=html&comments={comments}")).await?;
            same(comments, page.text().contains("sk_"), has_key)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_search_finds_only_accepted_text() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        let client = draft.client()?;
        let id = draft.write("suggestions", suggestion("monthly", "weekly")).await?;
        draft.write("comments", comment_at_start("Is weekly fair?")).await?;
        same("before", client.find_words("weekly", None, None).await?.body.data.len(), 0)?;
        draft.write("decisions", json!({"accept": [id]})).await?;
        same("after", client.find_words("weekly", None, None).await?.body.data.len(), 1)
    })
    .await;
}

#[tier::api]
async fn a_repeated_key_adds_nothing() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        for (resource, body) in [
            ("suggestions", suggestion("rent", "net rent")),
            ("comments", comment_at_start("Why?")),
            ("decisions", json!({"accept": [1], "if_version": 1})),
        ] {
            let request = Request::post(&draft.path(resource)).bearer(&draft.key);
            let request = request.header("Idempotency-Key", resource).json(body.to_string());
            let first = request.send(&cluster.url(0)).await?.ok(200)?;
            same(resource, request.send(&cluster.url(1)).await?.ok(200)?, first)?;
        }
        let markup = draft.markup().await?;
        same("open", [markup.suggestions.len(), markup.comments.len()], [0, 1])?;
        same("the text", draft.text().await?, TERMS.replace("rent", "net rent"))
    })
    .await;
}

#[tier::api]
async fn a_legal_hold_keeps_a_comment() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        let hold = async |is_held: bool| {
            let rules = json!({"legal_hold": is_held});
            call(cluster, 0, &draft.key, "PUT", "/v1/collections/deals", Some(&rules))
                .await?
                .ok(200)
        };
        hold(true).await?;
        let id = draft.write("comments", comment_at_start("Evidence")).await?;
        draft.post("decisions", json!({"delete": [id]})).await?.problem(409, "conflict")?;
        same("held", draft.markup().await?.comments.len(), 1)?;
        hold(false).await?;
        draft.run("delete-comment", &id.to_string()).await?;
        same("deleted", draft.markup().await?.comments.len(), 0)
    })
    .await;
}

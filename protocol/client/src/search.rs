//! Searches in a tenant's documents, answers, and indexes.

pub use api::search::*;
use serde::Serialize;
use serde_json::{Value, json};

use crate::documents::StoredDocument;
use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

/// A search for passages.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Search {
    pub query: String,
    /// `hybrid`, `text` or `vector`.
    pub mode: Option<String>,
    pub collection: Option<String>,
    /// Conditions on the metadata.
    pub filter: Option<Value>,
    pub limit: Option<usize>,
}

/// Further fields of a [`Search`].
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct SearchOptions {
    /// Only these documents.
    pub document_ids: Option<Vec<String>>,
    pub rerank: Option<bool>,
    /// The last word may be unfinished.
    pub prefix: Option<bool>,
    /// With `false`, an unknown word finds no similar one.
    pub typos: Option<bool>,
    /// Fields of the metadata whose values are counted.
    pub facets: Option<Vec<String>>,
    pub cursor: Option<String>,
}

/// The documents that meet all of this.
#[derive(Debug, Clone, Default)]
pub struct DocumentScope {
    pub collection: Option<String>,
    pub filter: Option<Value>,
    pub document_ids: Option<Vec<String>>,
}

impl DocumentScope {
    fn get(&self, path: &str, cursor: Option<&str>) -> Call {
        Call::get(path)
            .query("collection", self.collection.as_ref())
            .query("filter", self.filter.as_ref())
            .query("document_ids", self.document_ids.as_ref().map(|ids| ids.join(",")))
            .query("cursor", cursor)
    }
}

/// A question to answer from the tenant's documents: the body of `POST /v1/answers`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Question {
    pub question: String,
    pub collection: Option<String>,
    pub filter: Option<Value>,
    /// Passages that are read.
    pub k: Option<usize>,
    pub conversation_id: Option<String>,
}

impl Client {
    /// A page of the occurrences of words, `"phrases"`, `prefix*` and `fuzzy~1`.
    pub async fn find_words(
        &self,
        query: &str,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Occurrence>>, ClientError> {
        let call = Call::get("/v1/documents/search").query("q", Some(query));
        self.json(call.query("collection", collection).query("cursor", cursor)).await
    }

    /// Like [`Self::find_words`], for a query that may also have `OR` and `-word`.
    pub async fn find_words_boolean(
        &self,
        query: &str,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Occurrence>>, ClientError> {
        let call = Call::get("/v1/documents/search").query("q", Some(query));
        let call = call.query("syntax", Some("boolean")).query("collection", collection);
        self.json(call.query("cursor", cursor)).await
    }

    /// Like [`Self::find_words`], within one document.
    pub async fn find_words_in(
        &self,
        document: &str,
        query: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Occurrence>>, ClientError> {
        let call = Call::get("/v1/documents").segment(document).segment("search");
        self.json(call.query("q", Some(query)).query("cursor", cursor)).await
    }

    pub async fn search(&self, search: &Search) -> Result<Answer<List<PassageHit>>, ClientError> {
        self.json(post("/v1/search", search)?).await
    }

    /// Like [`Self::search`], with the hits in the order of the reranker.
    pub async fn search_reranked(
        &self,
        search: &Search,
    ) -> Result<Answer<List<PassageHit>>, ClientError> {
        let mut body = json!(search);
        body["rerank"] = true.into();
        self.json(post("/v1/search", &body)?).await
    }

    pub async fn ask(&self, question: &Question) -> Result<Answer<CitedAnswer>, ClientError> {
        self.json(post("/v1/answers", question)?).await
    }

    /// A page of hits with its counts, corrections and notice.
    pub async fn search_with(
        &self,
        search: &Search,
        options: &SearchOptions,
    ) -> Result<Answer<PassageHits>, ClientError> {
        self.json(post("/v1/search", &extended(json!(search), json!(options)))?).await
    }

    /// Like [`Self::ask`], about only some documents if they are given.
    pub async fn ask_about(
        &self,
        question: &Question,
        document_ids: Option<&[String]>,
    ) -> Result<Answer<CitedAnswer>, ClientError> {
        self.json(post(
            "/v1/answers",
            &extended(json!(question), json!({"document_ids": document_ids})),
        )?)
        .await
    }

    /// Like [`Self::find_words`] or [`Self::find_words_boolean`], in a scope.
    pub async fn find_words_within(
        &self,
        scope: &DocumentScope,
        query: &str,
        is_boolean: bool,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Occurrence>>, ClientError> {
        let call = scope.get("/v1/documents/search", cursor).query("q", Some(query));
        self.json(call.query("syntax", is_boolean.then_some("boolean"))).await
    }

    /// A page of the documents of a scope, without their texts.
    pub async fn documents_within(
        &self,
        scope: &DocumentScope,
        title: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<StoredDocument>>, ClientError> {
        self.json(scope.get("/v1/documents", cursor).query("title", title)).await
    }

    /// A page of the stored passages that a scan has marked.
    pub async fn marked_passages(
        &self,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<PassageHits>, ClientError> {
        let call = Call::get("/v1/documents/quarantine").query("collection", collection);
        self.json(call.query("cursor", cursor)).await
    }

    /// Releases the sentences in a range of the current version as harmless, or takes that back.
    pub async fn release_passage(
        &self,
        passage: &ReleasedPassage,
    ) -> Result<Answer<ReleasedPassage>, ClientError> {
        let ReleasedPassage { document_id, version, start, end, released } = passage;
        let body = json!({"version": version, "start": start, "end": end, "released": released});
        let call = Call::post("/v1/documents").segment(document_id).segment("release");
        self.json(call.json(&body)?.idempotency_key(new_idempotency_key())).await
    }

    pub async fn indexes(&self) -> Result<Answer<List<IndexStatus>>, ClientError> {
        self.json(Call::get("/v1/indexes")).await
    }

    /// Starts a new generation of the vector index, with the default encoder or another one.
    pub async fn rebuild_index(
        &self,
        model: Option<&str>,
    ) -> Result<Answer<List<IndexStatus>>, ClientError> {
        self.json(post("/v1/indexes/rebuild", &json!({"model": model}))?).await
    }

    pub async fn roll_back_index(&self) -> Result<Answer<List<IndexStatus>>, ClientError> {
        self.json(post("/v1/indexes/rollback", &json!({}))?).await
    }
}

/// Adds the fields that have a value. An older node would refuse even the names of the others.
fn extended(mut body: Value, more: Value) -> Value {
    for (name, value) in more.as_object().into_iter().flatten().filter(|(_, it)| !it.is_null()) {
        body[name] = value.clone();
    }
    body
}

fn post(path: &str, body: &impl Serialize) -> Result<Call, ClientError> {
    Ok(Call::post(path).json(body)?.idempotency_key(new_idempotency_key()))
}

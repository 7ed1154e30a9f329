//! Searches in a tenant's documents, answers, and indexes.

pub use api::search::*;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

/// A search for passages.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Search {
    pub query: String,
    /// `hybrid`, `text` or `vector`.
    pub mode: Option<String>,
    pub collection: Option<String>,
    /// Values that the metadata must have.
    pub filter: Option<Value>,
    pub limit: Option<usize>,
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

fn post(path: &str, body: &impl Serialize) -> Result<Call, ClientError> {
    Ok(Call::post(path).json(body)?.idempotency_key(new_idempotency_key()))
}

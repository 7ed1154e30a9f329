//! Client calls for collections of documents: their sizes, their rules, and moves between them.

pub use api::collections::{CollectionSize, DocumentCollection};
use serde::Serialize;

use crate::documents::StoredDocument;
use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

/// A change of the rules of a collection. `None` keeps a value.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct CollectionRules {
    /// `Some(None)` ends the retention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_days: Option<Option<u32>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub legal_hold: Option<bool>,
}

const COLLECTIONS: &str = "/v1/collections";

impl Client {
    /// A page of the collections that have rules, by name.
    pub async fn collections(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<DocumentCollection>>, ClientError> {
        self.json(Call::get(COLLECTIONS).query("cursor", cursor)).await
    }

    pub async fn collection(&self, name: &str) -> Result<Answer<DocumentCollection>, ClientError> {
        self.json(Call::get(COLLECTIONS).segment(name)).await
    }

    pub async fn put_collection(
        &self,
        name: &str,
        rules: CollectionRules,
    ) -> Result<Answer<DocumentCollection>, ClientError> {
        let call = Call::put(COLLECTIONS).segment(name).json(&rules)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the collections that have documents, by name.
    pub async fn collection_sizes(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<CollectionSize>>, ClientError> {
        self.json(Call::get("/v1/documents/collections").query("cursor", cursor)).await
    }

    /// Moves a document into a collection, or out of its own.
    pub async fn move_document(
        &self,
        id: &str,
        collection: Option<&str>,
    ) -> Result<Answer<StoredDocument>, ClientError> {
        let call = Call::patch("/v1/documents")
            .segment(id)
            .json(&serde_json::json!({"collection": collection}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Sets whether answers quote a collection's documents whatever a scan finds in them.
    pub async fn trust_collection(
        &self,
        name: &str,
        is_on: bool,
    ) -> Result<Answer<DocumentCollection>, ClientError> {
        let body = serde_json::json!({"trusted": is_on});
        self.json(Call::put(COLLECTIONS).segment(name).json(&body)?.idempotent()).await
    }

    /// Sets whether the audit records the reads of a collection's documents.
    pub async fn audit_collection_reads(
        &self,
        name: &str,
        is_on: bool,
    ) -> Result<Answer<DocumentCollection>, ClientError> {
        let body = serde_json::json!({"audit_reads": is_on});
        self.json(Call::put(COLLECTIONS).segment(name).json(&body)?.idempotent()).await
    }
}

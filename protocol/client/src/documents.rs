//! Documents, redlines and versions. Each write has an Idempotency-Key of its own, so retries are safe.

mod access;
mod files;
mod markup;
mod rules;
mod writes;

pub use access::{AccessChange, AccessOf, NewAccess, NewGrant};
pub use api::blocks::*;
pub use api::documents::*;
pub use api::markup::*;
use api::records::DeletedRecord;
pub use files::{Ocr, ReportedFile, WriteOptions};
pub use markup::{
    Anchor, Decisions, MarkupOptions, MarkupState, NewComment, NewRound, NewSuggestion,
};
pub use protocol::documents::Unit;
pub use rules::{Choice, RedlineOptions, RuledChange, RuledPlace, RuledRedline, Target};
use serde::Serialize;
use serde_json::{Value, json};
pub use writes::{Content, DocumentFilter, DocumentWrite, Remark};

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const DOCUMENTS: &str = "/v1/documents";

/// A document to store, with either `text` or `file_id`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewDocument {
    pub title: Option<String>,
    pub text: Option<String>,
    pub file_id: Option<String>,
    pub collection: Option<String>,
    pub metadata: Option<Value>,
}

impl NewDocument {
    pub fn of(text: impl Into<String>) -> Self {
        Self { text: Some(text.into()), ..Self::default() }
    }
}

/// Changes of one document: all or none.
#[derive(Debug, Clone, Serialize)]
pub struct Redline {
    pub id: String,
    pub if_version: Option<u64>,
    pub changes: Vec<Change>,
}

/// One replacement in the text of a document.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    #[serde(flatten)]
    pub place: Place,
    pub replacement: String,
}

/// A part of the text as it is before the call.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Place {
    /// In characters, or in the unit of [`Client::redline_in`].
    Range(TextRange),
    /// Occurrences count from 1.
    Target { text: String, occurrence: usize },
}

impl Redline {
    /// Replaces one occurrence of a text.
    pub fn replace(id: &str, text: &str, occurrence: usize, replacement: &str) -> Self {
        let change = Change {
            place: Place::Target { text: text.to_owned(), occurrence },
            replacement: replacement.to_owned(),
        };
        Self { id: id.to_owned(), if_version: None, changes: vec![change] }
    }
}

type Reply<T> = Result<Answer<T>, ClientError>;

impl Client {
    pub async fn create_document(&self, document: &NewDocument) -> Reply<StoredDocument> {
        self.json(write(Call::post(DOCUMENTS).json(document)?, None)).await
    }

    /// A page of documents without their texts.
    pub async fn documents(
        &self,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Reply<List<StoredDocument>> {
        self.find_documents(collection, None, cursor).await
    }

    /// A page of the documents whose title contains `title`, in any case. A page may be empty although
    /// `next_cursor` leads to more.
    pub async fn find_documents(
        &self,
        collection: Option<&str>,
        title: Option<&str>,
        cursor: Option<&str>,
    ) -> Reply<List<StoredDocument>> {
        let filter = DocumentFilter { collection, title, ..DocumentFilter::default() };
        self.filter_documents(filter, cursor).await
    }

    /// A document with its current text, or with that of a version.
    pub async fn document(&self, id: &str, version: Option<u64>) -> Reply<StoredDocument> {
        self.json(
            Call::get(DOCUMENTS).segment(id).query("text", Some(true)).query("version", version),
        )
        .await
    }

    pub async fn put_document_text(
        &self,
        id: &str,
        text: &str,
        if_version: Option<u64>,
    ) -> Reply<StoredDocument> {
        self.json(write(
            Call::put(DOCUMENTS).segment(id).segment("text").json(&json!({"text": text}))?,
            if_version,
        ))
        .await
    }

    /// Replaces the fields that are given.
    pub async fn update_document(
        &self,
        id: &str,
        title: Option<&str>,
        metadata: Option<&Value>,
        if_version: Option<u64>,
    ) -> Reply<StoredDocument> {
        let body = json!({"title": title, "metadata": metadata});
        self.json(write(Call::patch(DOCUMENTS).segment(id).json(&body)?, if_version)).await
    }

    pub async fn delete_document(&self, id: &str, if_version: Option<u64>) -> Reply<DeletedRecord> {
        self.json(write(Call::delete(DOCUMENTS).segment(id), if_version)).await
    }

    pub async fn redline(&self, documents: &[Redline]) -> Reply<RedlineResults> {
        self.redline_in(Unit::Char, documents).await
    }

    /// Like [`Self::redline`], with the offsets of the request and of the response in this unit.
    pub async fn redline_in(&self, unit: Unit, documents: &[Redline]) -> Reply<RedlineResults> {
        let body = match unit {
            Unit::Char => json!({"documents": documents}),
            Unit::Utf16 => json!({"documents": documents, "unit": "utf16"}),
        };
        self.json(write(Call::post(DOCUMENTS).segment("redline").json(&body)?, None)).await
    }

    pub async fn document_versions(
        &self,
        id: &str,
        cursor: Option<&str>,
    ) -> Reply<List<DocumentVersion>> {
        self.json(Call::get(DOCUMENTS).segment(id).segment("versions").query("cursor", cursor))
            .await
    }

    /// Without versions, the last change.
    pub async fn document_diff(
        &self,
        id: &str,
        from: Option<u64>,
        to: Option<u64>,
    ) -> Reply<DocumentDiff> {
        self.json(
            Call::get(DOCUMENTS).segment(id).segment("diff").query("from", from).query("to", to),
        )
        .await
    }

    /// Like [`Self::document_diff`], without the clauses and notes that only get another number.
    pub async fn document_diff_ignoring_renumbering(
        &self,
        id: &str,
        from: Option<u64>,
        to: Option<u64>,
    ) -> Reply<DocumentDiff> {
        let call = Call::get(DOCUMENTS).segment(id).segment("diff");
        self.json(call.query("from", from).query("to", to).query("numbers", Some("computed"))).await
    }

    pub async fn restore_document(&self, id: &str, version: u64) -> Reply<StoredDocument> {
        self.json(write(
            Call::post(DOCUMENTS)
                .segment(id)
                .segment("restore")
                .json(&json!({"version": version}))?,
            None,
        ))
        .await
    }
}

fn write(call: Call, if_version: Option<u64>) -> Call {
    let call = call.idempotency_key(new_idempotency_key());
    match if_version {
        Some(version) => call.if_match(format!("\"{version}\"")),
        None => call,
    }
}

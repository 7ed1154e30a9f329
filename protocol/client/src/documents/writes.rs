//! Documents with external ids, batches, and versions with a comment and an author.

use serde::Serialize;
use serde_json::{Value, json};

use super::{BatchResults, DOCUMENTS, Reply, StoredDocument, WriteOptions, write};
use crate::uploads::FILES_TIMEOUT;
use crate::{Call, Client, List};

/// The words of a client about a new version. Exports show them beside its changes.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Remark {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// A name, which skep does not verify.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
}

/// The content of a version.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    Text(String),
    /// An uploaded file, which is kept with its document.
    FileId(String),
}

/// A new document, or the next version of the one with the same external id. That one keeps the title and the metadata
/// that are `None` here.
#[derive(Debug, Clone, Serialize)]
pub struct DocumentWrite {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collection: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(flatten)]
    pub content: Content,
    #[serde(flatten)]
    pub remark: Remark,
}

impl DocumentWrite {
    pub fn of(content: Content) -> Self {
        Self {
            external_id: None,
            title: None,
            collection: None,
            metadata: None,
            content,
            remark: Remark::default(),
        }
    }
}

/// Filter, order and page size of a list of documents. A missing field is no condition.
#[derive(Debug, Clone, Copy, Default)]
pub struct DocumentFilter<'a> {
    pub collection: Option<&'a str>,
    /// A part of the title, in any case.
    pub title: Option<&'a str>,
    /// Most documents of a page, up to 1,000.
    pub limit: Option<usize>,
    pub newest_first: bool,
}

/// A document that only its grantees see.
#[derive(Serialize)]
struct Restricted<'a> {
    #[serde(flatten)]
    document: &'a DocumentWrite,
    restricted: bool,
}

impl<'a> Restricted<'a> {
    fn of(document: &'a DocumentWrite) -> Self {
        Self { document, restricted: true }
    }
}

impl Client {
    /// Stores a document. The status of the response is 201 if it is new, and 200 if its external id exists.
    pub async fn write_document(&self, document: &DocumentWrite) -> Reply<StoredDocument> {
        self.write_document_with(document, WriteOptions::default()).await
    }

    /// Stores up to 1,000 texts in 24 MiB, all or none. A batch takes no files.
    pub async fn write_documents(&self, documents: &[DocumentWrite]) -> Reply<BatchResults> {
        self.write_batch(documents).await
    }

    /// Like [`Self::write_document`], and restricts the document in the same step.
    pub async fn write_restricted_document(
        &self,
        document: &DocumentWrite,
    ) -> Reply<StoredDocument> {
        self.write_document_with(
            document,
            WriteOptions { restricted: true, ..WriteOptions::default() },
        )
        .await
    }

    /// Like [`Self::write_documents`], and restricts the documents in the same step.
    pub async fn write_restricted_documents(
        &self,
        documents: &[DocumentWrite],
    ) -> Reply<BatchResults> {
        self.write_batch(&Vec::from_iter(documents.iter().map(Restricted::of))).await
    }

    async fn write_batch<T: Serialize>(&self, documents: &[T]) -> Reply<BatchResults> {
        #[derive(Serialize)]
        struct Body<'a, T> {
            documents: &'a [T],
        }
        let call = Call::post(DOCUMENTS).segment("batch").json(&Body { documents })?;
        self.json(write(call, None)).await
    }

    /// Makes a text or an uploaded file the next version of a document.
    pub async fn put_document_content(
        &self,
        id: &str,
        content: &Content,
        remark: &Remark,
        if_version: Option<u64>,
    ) -> Reply<StoredDocument> {
        let mut body = json!(remark);
        match content {
            Content::Text(text) => body["text"] = text.as_str().into(),
            Content::FileId(file) => body["file_id"] = file.as_str().into(),
        }
        let call = Call::put(DOCUMENTS).segment(id).segment("text").json(&body)?;
        self.for_content(content).json(write(call, if_version)).await
    }

    /// A page of the documents whose file or text has a SHA-256. It may be empty although `next_cursor` leads to more.
    pub async fn documents_with_source(
        &self,
        sha256: &str,
        cursor: Option<&str>,
    ) -> Reply<List<StoredDocument>> {
        let call = Call::get(DOCUMENTS).query("source_sha256", Some(sha256));
        self.json(call.query("cursor", cursor)).await
    }

    /// A page of documents without their texts. With a `title`, a page may be empty although `next_cursor` leads to
    /// more.
    pub async fn filter_documents(
        &self,
        filter: DocumentFilter<'_>,
        cursor: Option<&str>,
    ) -> Reply<List<StoredDocument>> {
        let DocumentFilter { collection, title, limit, newest_first } = filter;
        let call = Call::get(DOCUMENTS).query("collection", collection).query("title", title);
        let call = call.query("limit", limit).query("order", newest_first.then_some("desc"));
        self.json(call.query("cursor", cursor)).await
    }

    /// The document with an external id, in a collection or outside of any. It has no text.
    pub async fn document_by_external_id(
        &self,
        collection: Option<&str>,
        external_id: &str,
    ) -> Reply<Option<StoredDocument>> {
        let call = Call::get(DOCUMENTS).query("collection", collection);
        let call = call.query("external_id", Some(external_id));
        let page = self.json::<List<StoredDocument>>(call).await?;
        Ok(page.map(|mut page| page.data.pop()))
    }

    /// A document without its text.
    pub async fn document_head(&self, id: &str) -> Reply<StoredDocument> {
        self.json(Call::get(DOCUMENTS).segment(id)).await
    }

    /// The node reads a file before it answers, which takes longer than other requests.
    pub(super) fn for_content(&self, content: &Content) -> Self {
        match content {
            Content::Text(_) => self.clone(),
            Content::FileId(_) => self.clone().with_timeout(FILES_TIMEOUT),
        }
    }
}

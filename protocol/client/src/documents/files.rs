//! Documents that come from files: their blocks and pages, OCR, and the files that were read in part or refused.

use bytes::Bytes;
use serde::Serialize;
use serde_json::json;

use super::{
    DOCUMENTS, DocumentBlocks, DocumentWrite, RefusedFile, RefusedFilesChanged, Reply,
    StoredDocument, write,
};
use crate::{Call, Client, List};

/// The settings of a write besides the document.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[non_exhaustive]
pub struct WriteOptions {
    /// Only the grantees of the document see it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
    /// A file is kept unless this is `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_file: Option<bool>,
    /// Without it, the scanned pages of a file are read once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ocr: Option<Ocr>,
}

/// Another treatment of scanned pages than the usual one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Ocr {
    Off,
    /// Also if the document has had this file before.
    Again,
}

/// A file for the list of refused files.
#[derive(Debug, Clone, Serialize)]
pub struct ReportedFile {
    pub external_id: String,
    /// `None` takes it off the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Client {
    /// Like [`Self::write_document`], with options.
    pub async fn write_document_with(
        &self,
        document: &DocumentWrite,
        options: WriteOptions,
    ) -> Reply<StoredDocument> {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(flatten)]
            document: &'a DocumentWrite,
            #[serde(flatten)]
            options: WriteOptions,
        }
        let call = write(Call::post(DOCUMENTS).json(&Body { document, options })?, None);
        self.for_content(&document.content).json(call).await
    }

    /// Gives a document another external id, and a title if there is one.
    pub async fn rename_document(
        &self,
        id: &str,
        external_id: &str,
        title: Option<&str>,
        if_version: Option<u64>,
    ) -> Reply<StoredDocument> {
        let body = json!({"external_id": external_id, "title": title});
        self.json(write(Call::patch(DOCUMENTS).segment(id).json(&body)?, if_version)).await
    }

    /// The blocks of a version from an offset on. `next_start` leads to more.
    pub async fn document_blocks(
        &self,
        id: &str,
        version: Option<u64>,
        start: Option<usize>,
    ) -> Reply<DocumentBlocks> {
        self.json(
            Call::get(DOCUMENTS)
                .segment(id)
                .segment("blocks")
                .query("version", version)
                .query("start", start),
        )
        .await
    }

    /// A page of the PDF or the picture of a version, as a PNG.
    pub async fn document_page(&self, id: &str, page: u32, version: Option<u64>) -> Reply<Bytes> {
        let call = Call::get(DOCUMENTS).segment(id).segment("pages").segment(page.to_string());
        Ok(self.download(call.query("version", version)).await?.map(|file| file.content))
    }

    /// A page of the documents whose files were read in part or wait for OCR. It may be empty although `next_cursor`
    /// leads to more.
    pub async fn unread_documents(
        &self,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Reply<List<StoredDocument>> {
        let call = Call::get(DOCUMENTS).query("collection", collection).query("unread", Some(true));
        self.json(call.query("cursor", cursor)).await
    }

    /// A page of the files that imports could not store.
    pub async fn refused_files(
        &self,
        collection: Option<&str>,
        cursor: Option<&str>,
    ) -> Reply<List<RefusedFile>> {
        let call = Call::get(DOCUMENTS).segment("refused").query("collection", collection);
        self.json(call.query("limit", Some(1_000)).query("cursor", cursor)).await
    }

    /// Changes that list for up to 1,000 files.
    pub async fn report_refused_files(
        &self,
        collection: Option<&str>,
        restricted: bool,
        files: &[ReportedFile],
    ) -> Reply<RefusedFilesChanged> {
        let body = json!({"collection": collection, "restricted": restricted, "files": files});
        self.json(write(Call::post(DOCUMENTS).segment("refused").json(&body)?, None)).await
    }
}

//! The bodies of `/v1/scan` and `/v1/analyze`.

use actors::task_lines::Document;
use web::json::{FromShape, Object, request_schemas};

use super::{
    BODY_BYTES_MAX, CHARACTERS_MAX, DOCUMENTS_MAX, ID_CHARACTERS_MAX, PAGE_SIZE, ScanOptions,
    note_repeated,
};

/// Body of `POST /v1/scan`.
#[derive(Debug)]
pub struct Scan {
    pub(super) docs: Vec<Document>,
    pub(super) page: usize,
    pub(super) page_size: usize,
    pub(super) options: ScanOptions,
}

request_schemas!(Scan = "ScanDocuments");

impl FromShape for Scan {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let mut docs = object.required("docs", |docs| {
            docs.excess_is_413().list(1..=DOCUMENTS_MAX, |doc| {
                doc.named("ScanDocument").object(document_with_metadata)
            })
        });
        if let Some(docs) = &mut docs {
            for (number, doc) in docs.iter_mut().enumerate().filter(|(_, doc)| doc.id.is_empty()) {
                doc.id = format!("doc_{number}");
            }
            note_repeated(object, "docs", docs);
        }
        let page = object.optional("page", |page| page.integer(1..=1_000_000usize));
        let size = object.optional("page_size", |size| size.integer(1..=1_000usize));
        let options = ScanOptions::of_scan(object);
        object.optional("dataset", |name| {
            name.about("For the caller's own use; it has no effect").json()
        });
        let docs = docs?;
        let page = page.unwrap_or(1);
        // The published client always asks for the first page of this size, and takes it for all verdicts.
        let page_size = match size.unwrap_or(PAGE_SIZE) {
            PAGE_SIZE if page == 1 => docs.len().max(PAGE_SIZE),
            size => size,
        };
        Some(Self { docs, options, page, page_size })
    }
}

impl Scan {
    /// Whether the requested page has a verdict.
    #[must_use]
    pub fn has_page(&self) -> bool {
        (self.page - 1).saturating_mul(self.page_size) < self.docs.len()
    }
}

/// Body of `POST /v1/analyze`.
#[derive(Debug)]
pub struct Analyze {
    pub texts: Vec<String>,
    pub(super) options: ScanOptions,
}

request_schemas!(Analyze = "AnalyzeTexts");

impl FromShape for Analyze {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Self::read(object, 1)
    }
}

impl Analyze {
    /// Reads a body with at least so many texts.
    pub fn read(object: &mut Object<'_, '_>, texts_min: usize) -> Option<Self> {
        let texts = object.required("texts", |texts| {
            texts.excess_is_413().list(texts_min..=DOCUMENTS_MAX, |text| {
                text.excess_is_413().text(1..=CHARACTERS_MAX)
            })
        });
        let options = ScanOptions::of_scan(object);
        Some(Self { texts: texts?, options })
    }
}

/// Reads a document of a scan. A missing id is empty.
fn document_with_metadata(object: &mut Object<'_, '_>) -> Option<Document> {
    let id = object.optional("id", |id| {
        id.about("`doc_N` by default, with N from 0").text(1..=ID_CHARACTERS_MAX)
    });
    // A folder may have an empty file, and the other files need their verdicts.
    let content = object.required("content", |text| text.excess_is_413().text(0..=CHARACTERS_MAX));
    // The published client sends it.
    object.optional("metadata", |metadata| {
        metadata.about("For the caller's own use; it has no effect").json()
    });
    Some(Document::new(id.unwrap_or_default(), content?))
}

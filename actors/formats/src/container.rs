//! Tells the formats that are ZIP archives apart by their entries.

use std::io::{self, Seek};

use crate::archive::Archive;
use crate::rows::workbook::{self, ods};
use crate::{docx, epub, odf, pptx};

/// The formats that are ZIP archives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Packed {
    Docx,
    Xlsx,
    Xlsb,
    Epub,
    Pptx,
    Odf,
    Ods,
    Files,
    /// A program or a document of another kind, whose entries mean nothing by themselves.
    Other,
}

impl Packed {
    pub(crate) fn of(archive: &mut Archive<impl io::Read + Seek>) -> Self {
        let has = |prefix: &str| archive.names().iter().any(|name| name.starts_with(prefix));
        let is_other =
            ["[Content_Types].xml", "mimetype", "META-INF/MANIFEST.MF", "Index/Document.iwa"]
                .iter()
                .any(|name| archive.has(name));
        if has(docx::BODY) {
            Self::Docx
        } else if workbook::is_xlsx(archive.names()) {
            Self::Xlsx
        } else if has(workbook::XLSB_BOOK) {
            Self::Xlsb
        } else if has(epub::CONTAINER) {
            Self::Epub
        } else if has(pptx::PRESENTATION) {
            Self::Pptx
        } else if odf::is_document(archive) {
            Self::Odf
        } else if ods::is_ods(archive) {
            Self::Ods
        } else if is_other {
            Self::Other
        } else {
            Self::Files
        }
    }
}

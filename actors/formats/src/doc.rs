//! DOC, the older format of Word: the body, then notes, text boxes, headers and footers. Comments are hidden text.

use std::io::Cursor;

use office_oxide::doc::{DocDocument, DocError, SubDocumentKind};

use crate::content::Content;
use crate::error::ReadError;
use crate::flow;
use crate::sink::Sink;

/// The stream that only this format has.
pub(crate) const STREAM: &str = "WordDocument";
const ONLY_TEXT: &str = "only the text is read in DOC: save the file as DOCX";

pub(crate) fn read(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let document = DocDocument::from_reader(Cursor::new(bytes)).map_err(|error| {
        if matches!(error, DocError::Encrypted) {
            ReadError::Encrypted
        } else {
            ReadError::damaged("DOC", error)
        }
    })?;
    let mut content = Content::of("body", flow::trimmed(document.plain_text_ref()));
    for part in document.subdocuments() {
        let text = part.text.trim().to_owned();
        match part.kind {
            SubDocumentKind::Comments => content.hide("comments", text),
            SubDocumentKind::Footnotes | SubDocumentKind::Endnotes => content.show("notes", text),
            SubDocumentKind::TextBoxes => content.show("text boxes", text),
            SubDocumentKind::HeadersFooters | SubDocumentKind::HeaderTextBoxes => {
                content.show("headers and footers", text)
            }
        }
    }
    if !document.text_complete() {
        content.leave_out("body", "damaged, and read only in part");
    }
    if document.has_macros() {
        content.leave_out("macros", ONLY_TEXT);
    }
    content.leave_out(
        "numbers of clauses, pictures, hidden text and embedded files, if there are any",
        ONLY_TEXT,
    );
    sink.whole(content)
}

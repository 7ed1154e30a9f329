//! PDF: the text of the pages, without layout.

use pdf_extract::{Document, PlainTextOutput, output_doc};

use crate::error::ReadError;

const PAGES_MAX: usize = 5_000;

pub(crate) fn text(bytes: &[u8]) -> Result<String, ReadError> {
    let unread = |cause: &dyn std::fmt::Display| match memchr::memmem::find(bytes, b"/Encrypt") {
        Some(_) => ReadError::Encrypted,
        None => ReadError::damaged("PDF", cause),
    };
    let mut document = Document::load_mem(bytes).map_err(|error| unread(&error))?;
    // A file that only restricts printing or copying has the empty password.
    if document.is_encrypted() && document.decrypt("").is_err() {
        return Err(ReadError::Encrypted);
    }
    match document.page_iter().take(PAGES_MAX + 1).count() {
        0 => return Err(unread(&"it has no pages")),
        1..=PAGES_MAX => {}
        _ => return Err(ReadError::too_large(PAGES_MAX as u64, "pages")),
    }
    let mut text = String::new();
    output_doc(&document, &mut PlainTextOutput::new(&mut text)).map_err(|error| unread(&error))?;
    match text.trim() {
        "" => Err(ReadError::OnlyImages),
        text => Ok(text.to_owned()),
    }
}

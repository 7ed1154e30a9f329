//! The response with an exported file: its media type, its name, and the headers that keep a browser safe.

use axum::body::Bytes;
use axum::http::header::{
    CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{AppendHeaders, IntoResponse, Response};
use formats::export::Formatting;

const DOCX: &str = "application/vnd.openxmlformats-officedocument.wordprocessingml.document";
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; sandbox";
/// With the versions and the extension, a name stays below the 255 bytes that file systems allow.
const STEM_BYTES_MAX: usize = 150;

/// A file for the client.
pub(super) struct Download {
    pub(super) kind: Kind,
    /// It may lack the extension.
    pub(super) name: String,
    pub(super) bytes: Bytes,
    /// In ASCII.
    pub(super) notes: Vec<String>,
}

pub(super) enum Kind {
    /// A DOCX as it was uploaded.
    Original,
    /// Any other file as it was uploaded, with its media type if that is known.
    Other(Option<&'static str>),
    Tracked(Formatting),
    Page,
    Markdown,
}

impl IntoResponse for Download {
    fn into_response(self) -> Response {
        let (media_type, extension, formatting) = match self.kind {
            Kind::Original => (DOCX, ".docx", None),
            Kind::Tracked(formatting) => (DOCX, ".docx", Some(formatting.name())),
            Kind::Other(known) => {
                (known.unwrap_or("application/octet-stream"), extension(&self.name), None)
            }
            Kind::Markdown => ("text/markdown; charset=utf-8", ".md", None),
            Kind::Page => ("text/html; charset=utf-8", ".html", None),
        };
        let always = [
            (CONTENT_TYPE, media_type.to_owned()),
            (CONTENT_DISPOSITION, disposition(&self.name, extension)),
            (CONTENT_SECURITY_POLICY, POLICY.to_owned()),
            (X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        ];
        let formatting = AppendHeaders(formatting.map(|name| ("skep-formatting", name)));
        let note = (!self.notes.is_empty()).then(|| ("skep-note", self.notes.join("; ")));
        (always, formatting, AppendHeaders(note), self.bytes).into_response()
    }
}

/// The end of a name from its last dot on, if that is short and plain.
fn extension(name: &str) -> &str {
    let end = name.rfind('.').map_or("", |dot| &name[dot..]);
    if end.len() <= ".markdown".len()
        && end.bytes().skip(1).all(|sign| sign.is_ascii_alphanumeric())
    {
        end
    } else {
        ""
    }
}

/// The name of a redline, without its extension.
pub(super) fn name(title: &str, from: u64, to: u64) -> String {
    let stem = stem(title, ".docx");
    let stem = &stem[..stem.floor_char_boundary(STEM_BYTES_MAX - 40)];
    if from == to { format!("{stem}-v{to}") } else { format!("{stem}-v{from}-v{to}") }
}

/// The header of RFC 6266, with the name in ASCII and in UTF-8.
fn disposition(name: &str, extension: &str) -> String {
    let name = stem(name, extension) + extension;
    let ascii = name.replace(|next: char| !next.is_ascii(), "_");
    let encoded = url::form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>();
    format!("attachment; filename=\"{ascii}\"; filename*=UTF-8''{}", encoded.replace('+', "%20"))
}

/// A name without folders, its extension, and the characters that shells, headers or file systems treat specially.
fn stem(name: &str, extension: &str) -> String {
    let at = name.len().saturating_sub(extension.len());
    let has_extension = name.get(at..).is_some_and(|end| end.eq_ignore_ascii_case(extension));
    let name = if has_extension { &name[..at] } else { name };
    let safe = name.replace(|next: char| !next.is_alphanumeric() && !" .-_()".contains(next), "_");
    let safe = safe[..safe.floor_char_boundary(STEM_BYTES_MAX)].trim_matches([' ', '.', '-', '_']);
    if safe.is_empty() { "document" } else { safe }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_loses_its_folders_and_quotes_and_keeps_its_letters() {
        assert_eq!(
            disposition("../a/\"Kündigung\" 1.DOCX", ".docx"),
            "attachment; filename=\"a__K_ndigung_ 1.docx\"; filename*=UTF-8''a__K%C3%BCndigung_%201.docx"
        );
        assert!(disposition("..\r\n", ".html").contains("\"document.html\""));
        assert!(disposition(&name(&"ö".repeat(200), 1, 20), ".docx").ends_with("-v1-v20.docx"));
    }
}

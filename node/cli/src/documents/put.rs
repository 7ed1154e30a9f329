//! `skep documents put`: a file becomes the next version of a document.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use client::documents::{Content, Remark, StoredDocument};
use client::{Client, ClientError, Unread};
use formats::process::{Parser, Request, Source};
use formats::{Format, Item, Options, ReadError, UNREAD_MAX};

use super::calls::{needing, unreadable, with_upload};
use super::files::is_pending;
use super::{FIELDS, Remarks};
use crate::failure::{Exit, Failure, hints};
use crate::input;
use crate::output::Output;
use crate::unread::Report;

const ONLY_TEXT: &str = "only its text is stored, because an upload needs the scope documents:write; \
                         the file and its formatting are not kept";

#[derive(Debug, clap::Args)]
pub struct Put {
    /// The document: its id, title or path
    pub(super) id: String,
    /// A file of any format, `-` for stdin; it is kept with the document
    file: PathBuf,
    #[command(flatten)]
    remarks: Remarks,
}

pub(super) async fn run(put: Put, client: &Client, output: Output) -> Result<(), Failure> {
    let Put { id, file, remarks } = put;
    let content = Bytes::from(input::bytes(&file)?);
    let remark = Remark::from(remarks);
    // A wrong id fails here, before a large file is sent. A key may lack the scope to read.
    let before = match client.document_head(&id).await {
        Ok(document) => Some(document.version),
        Err(error) if error.status() == Some(403) => None,
        Err(error) => return Err(error.into()),
    };
    let store = async |file_id: &str| {
        let content = Content::FileId(file_id.to_owned());
        client.put_document_content(&id, &content, &remark, None).await
    };
    let name = input::name(&file).to_string();
    let stored = Box::pin(with_upload(client, output, &file, content.clone(), store)).await;
    let document = match stored {
        // A grant allows a new version, but an upload needs a scope of the user's role.
        Err(error) if error.problem().and_then(hints::missing_scope).is_some() => {
            let LocalText { text, notes, unread } = LocalText::read(&file, &content)?;
            let text = Content::Text(text);
            let stored = client.put_document_content(&id, &text, &remark, None).await?.body;
            StoredDocument { note: Some(notes.join("; ")), unread: Some(unread), ..stored }
        }
        stored => stored.map_err(|error| failure(&name, error))?.body,
    };
    if let Some(note) = &document.note {
        output.note(&super::printable(&format!("{name}: {note}")));
    }
    if is_pending(&document) {
        output.note("the document gets another version when OCR has read its scanned pages");
    } else {
        Report::default().print(&name, document.unread.as_deref().unwrap_or_default(), output);
    }
    if before == Some(document.version) {
        output.note("the document has this content already, so it gets no new version");
    }
    Ok(output.items(&[document], FIELDS)?)
}

/// The text of a file as a node would read it from an upload: rows are paragraphs.
struct LocalText {
    text: String,
    notes: Vec<String>,
    unread: Vec<Unread>,
}

impl LocalText {
    fn read(path: &Path, content: &[u8]) -> Result<Self, Failure> {
        let format = Format::of_name(&path.to_string_lossy());
        let request = Request::Documents(Options { format, ..Options::of_import() });
        let mut text = String::new();
        let mut notes = vec![ONLY_TEXT.to_owned()];
        let mut unread = Vec::new();
        let mut mistake = None;
        let outcome = Parser::default().call(request, Source::Bytes(content), &mut |item| {
            match item {
                Item::Note(note) => notes.push(note),
                Item::Document(formats::Document { error: Some(error), row, .. }) => {
                    mistake = Some(format!("row {}: {error}", row.unwrap_or(1)));
                    return ControlFlow::Break(());
                }
                Item::Document(document) => {
                    text.extend([if text.is_empty() { "" } else { "\n\n" }, &document.text]);
                    for part in document.unread {
                        if unread.len() <= UNREAD_MAX && !unread.contains(&part) {
                            unread.push(part);
                        }
                    }
                }
            }
            ControlFlow::Continue(())
        });
        let not_text = |why: String| Failure { exit: Exit::NotText, ..input::failure(path, why) };
        match (mistake, outcome) {
            (Some(mistake), _) => Err(not_text(mistake)),
            (None, Err(ReadError::Unavailable(cause))) => Err(input::failure(path, cause)),
            (None, Err(error)) => Err(not_text(error.to_string())),
            (None, Ok(())) if text.is_empty() => Err(not_text(ReadError::Empty.to_string())),
            (None, Ok(())) => {
                let unread = formats::bounded(unread).into_iter();
                let unread = unread.map(|formats::Unread { part, reason }| Unread { part, reason });
                Ok(Self { text, notes, unread: unread.collect() })
            }
        }
    }
}

/// A file without readable text has the same exit code as in an import.
fn failure(name: &str, error: ClientError) -> Failure {
    match unreadable(&error) {
        Some(reason) => Failure::new(Exit::NotText, super::printable(&format!("{name}: {reason}"))),
        None => needing("versions from files", error),
    }
}

//! `skep documents put`: a file becomes the next version of a document.

use std::path::PathBuf;

use client::documents::{Content, Remark};
use client::{Client, ClientError};

use super::calls::{needing, with_upload};
use super::{FIELDS, Remarks};
use crate::failure::{Exit, Failure};
use crate::input;
use crate::output::Output;
use crate::unread::Report;

#[derive(Debug, clap::Args)]
pub struct Put {
    /// The document
    id: String,
    /// A file of any format, `-` for stdin; a DOCX is kept with its formatting
    file: PathBuf,
    #[command(flatten)]
    remarks: Remarks,
}

pub(super) async fn run(put: Put, client: &Client, output: Output) -> Result<(), Failure> {
    let Put { id, file, remarks } = put;
    let content = input::bytes(&file)?.into();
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
    let stored = Box::pin(with_upload(client, output, &file, content, store)).await;
    let document = stored.map_err(|error| failure(&name, error))?.body;
    if let Some(note) = &document.note {
        output.note(&super::printable(&format!("{name}: {note}")));
    }
    Report::default().print(&name, document.unread.as_deref().unwrap_or_default(), output);
    if before == Some(document.version) {
        output.note("the document has this content already, so it gets no new version");
    }
    Ok(output.items(&[document], FIELDS)?)
}

/// A file without readable text has the same exit code as in an import.
fn failure(name: &str, error: ClientError) -> Failure {
    let mistakes = error.problem().map(|problem| &problem.errors[..]).unwrap_or_default();
    match mistakes {
        [only] if only.pointer == "/file_id" => {
            Failure::new(Exit::NotText, super::printable(&format!("{name}: {}", only.detail)))
        }
        _ => needing("versions from files", error),
    }
}

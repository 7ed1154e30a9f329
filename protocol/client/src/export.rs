//! Exports of documents: their changes for Word or a browser, and their original files.

use bytes::{Bytes, BytesMut};

use crate::connection::ANSWER_BYTES_MAX;
use crate::uploads::FILES_TIMEOUT;
use crate::{Answer, Call, Client, ClientError};

/// The kind of file that an export gives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExportFormat {
    /// A Word file with tracked changes and comments.
    #[default]
    Docx,
    /// A page with `ins` and `del`.
    Html,
    /// The file of the version `to`, as it was uploaded.
    Original,
    /// The text of the version `to`, with its headings and tables.
    Markdown,
}

/// The format and the versions of an export.
#[derive(Debug, Clone, Copy, Default)]
pub struct Export {
    pub format: ExportFormat,
    /// The oldest kept version if `None`.
    pub from: Option<u64>,
    /// The current version if `None`.
    pub to: Option<u64>,
}

/// The comments that an export has. It never has an internal one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExportComments {
    /// Also those of the kept files and of versions.
    #[default]
    All,
    /// Only those of the markup.
    Shared,
    None,
}

/// The markup in an export. Only what differs from the defaults is sent, so older servers accept those.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct ExportOptions {
    /// Leaves out the open suggestions, as an export with `to` always does.
    pub without_suggestions: bool,
    pub comments: ExportComments,
    /// With [`ExportFormat::Original`], the file of the other side in this round.
    pub round: Option<u32>,
}

/// An exported file.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ExportedFile {
    pub content: Bytes,
    /// Of a DOCX with tracked changes: `kept`, `partial` or `plain`.
    pub formatting: Option<String>,
    /// How the file differs from an exact redline, if it does.
    pub note: Option<String>,
}

impl Client {
    /// The text of one version with the tracked changes that lead to another, or the original file.
    pub async fn export_document(
        &self,
        id: &str,
        export: Export,
    ) -> Result<Answer<ExportedFile>, ClientError> {
        self.export_document_with(id, export, ExportOptions::default()).await
    }

    /// Like [`Self::export_document`], with options.
    pub async fn export_document_with(
        &self,
        id: &str,
        export: Export,
        options: ExportOptions,
    ) -> Result<Answer<ExportedFile>, ClientError> {
        let comments = match options.comments {
            ExportComments::All => None,
            ExportComments::Shared => Some("shared"),
            ExportComments::None => Some("none"),
        };
        let format = match export.format {
            ExportFormat::Docx => "docx",
            ExportFormat::Html => "html",
            ExportFormat::Original => "original",
            ExportFormat::Markdown => "markdown",
        };
        let call = Call::get("/v1/documents").segment(id).segment("export");
        let call =
            call.query("format", Some(format)).query("from", export.from).query("to", export.to);
        let call = call.query("suggestions", options.without_suggestions.then_some(false));
        self.download(call.query("comments", comments).query("round", options.round)).await
    }

    pub(crate) async fn download(&self, call: Call) -> Result<Answer<ExportedFile>, ClientError> {
        let mut answer = self.clone().with_timeout(FILES_TIMEOUT).open(call.accept("*/*")).await?;
        let mut content = BytesMut::new();
        while let Some(chunk) = answer.body.chunk().await? {
            if content.len() + chunk.len() > ANSWER_BYTES_MAX {
                return Err(ClientError::TooLarge { what: "the export", limit: ANSWER_BYTES_MAX });
            }
            content.extend_from_slice(&chunk);
        }
        Ok(answer.map(|stream| ExportedFile {
            content: content.freeze(),
            formatting: stream.header("skep-formatting"),
            note: stream.header("skep-note"),
        }))
    }
}

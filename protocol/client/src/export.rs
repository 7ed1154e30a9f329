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
        let format = match export.format {
            ExportFormat::Docx => "docx",
            ExportFormat::Html => "html",
            ExportFormat::Original => "original",
            ExportFormat::Markdown => "markdown",
        };
        let call = Call::get("/v1/documents").segment(id).segment("export");
        let call =
            call.query("format", Some(format)).query("from", export.from).query("to", export.to);
        self.download(call).await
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

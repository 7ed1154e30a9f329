//! Decides whether an import uploads a file or sends only its text.

use std::io;
use std::path::{Path, PathBuf};

use client::documents::StoredDocument;
use protocol::Digest;

use crate::input::Files;

/// A node keeps no larger file.
const KEPT_BYTES_MAX: usize = (32 << 20) - 1024;
/// The beginnings of the office formats.
const MARKS: [&[u8]; 3] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"{\\rtf"];

/// A file that a node reads itself, for its blocks and its scanned pages.
#[derive(Debug, Clone)]
pub(super) struct Original {
    pub(super) path: PathBuf,
    pub(super) content: PathBuf,
    pub(super) sha256: String,
    is_too_large: bool,
}

impl Original {
    /// `None` for a file that is its own text, and for one that only the flags of the command make readable.
    pub(super) fn of(
        files: &Files,
        path: &Path,
        content: &Path,
        text: &str,
    ) -> io::Result<Option<Self>> {
        let bytes = std::fs::read(content)?;
        let is_binary = || {
            MARKS.iter().any(|mark| bytes.starts_with(mark))
                || formats::media_type(&bytes).is_some()
        };
        Ok((bytes != text.as_bytes() && (files.needs_no_flags(path) || is_binary())).then(|| {
            Self {
                path: path.to_owned(),
                content: content.to_owned(),
                sha256: Digest::of(&bytes).to_string(),
                is_too_large: bytes.len() > KEPT_BYTES_MAX,
            }
        }))
    }

    pub(super) fn is_source_of(&self, document: &StoredDocument) -> bool {
        document.source_sha256.as_ref() == Some(&self.sha256)
    }

    /// Whether a document has all of it that it is to have.
    pub(super) fn is_with(&self, document: &StoredDocument, is_wanted: bool) -> bool {
        document.file.as_ref().is_some_and(|file| file.sha256 == self.sha256)
            || (!is_wanted || self.is_too_large) && self.is_source_of(document)
    }
}

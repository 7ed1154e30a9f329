//! Why a file, or one of its rows, has no text.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

use crate::text::TextError;

/// Longest message of a library in an error. It may quote the file.
const CAUSE_CHARS_MAX: usize = 200;

/// The message names the cause for the person who brought the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ReadError {
    #[error("{0}")]
    NotText(String),
    #[error("has no text")]
    Empty,
    #[error("a PDF without text: scanned pages need OCR first")]
    OnlyImages,
    #[error("has no text that can be read; {part}: {reason}")]
    OnlyUnread { part: String, reason: String },
    #[error("encrypted: save it without a password")]
    Encrypted,
    #[error("damaged {format}: {cause}")]
    Damaged { format: String, cause: String },
    #[error("too large: more than {limit} {unit}")]
    TooLarge { limit: u64, unit: String },
    #[error("has no column {wanted:?}, only {found}")]
    NoColumn { wanted: String, found: String },
    #[error("has more cells than the header: put quotes around a text that contains the separator")]
    ExtraCells,
    #[error("nested too deeply")]
    TooDeep,
    #[error("reading it needs more than {0} MiB of memory")]
    Memory(u64),
    #[error("reading it takes more than {0} s")]
    Time(u64),
    #[error("the parser failed on it: {0}")]
    Crashed(String),
    /// It does not depend on the file: another attempt may succeed.
    #[error("no parser is available: {0}")]
    Unavailable(String),
    /// Neither does this one.
    #[error("all {0} parsers of the tenant are busy")]
    ShareUsed(usize),
}

impl ReadError {
    pub(crate) fn damaged(format: &str, cause: impl Display) -> Self {
        Self::Damaged { format: format.to_owned(), cause: shortened(cause) }
    }

    pub(crate) fn too_large(limit: u64, unit: &str) -> Self {
        Self::TooLarge { limit, unit: unit.to_owned() }
    }
}

pub(crate) fn shortened(text: impl Display) -> String {
    let printable = |next: char| if next.is_control() { ' ' } else { next };
    text.to_string().chars().take(CAUSE_CHARS_MAX).map(printable).collect()
}

impl From<std::io::Error> for ReadError {
    fn from(error: std::io::Error) -> Self {
        // A stream that finds a fault of the file passes it on inside of its error.
        error.downcast().unwrap_or_else(|error| Self::Unavailable(error.to_string()))
    }
}

impl From<TextError> for ReadError {
    fn from(error: TextError) -> Self {
        Self::NotText(error.to_string())
    }
}

//! Writes a redline as a DOCX with tracked changes, or as a page. Invariant: a DOCX is returned only after it was read
//! again with its changes accepted and rejected, and gave the two texts.

mod align;
mod atoms;
mod basis;
mod blocks;
mod check;
mod comments;
mod compare;
mod exchange;
mod fields;
mod formatted;
mod html;
mod incoming;
mod inline;
mod labels;
mod markup;
mod original;
mod outcome;
mod pack;
mod plain;
mod plan;
mod redline;
mod render;
mod resolve;

use serde::{Deserialize, Serialize};

pub use self::exchange::{Basis, Comments, Message, Part, Proposal, Receive, Received, Thread};
pub use self::html::page;
pub use self::incoming::{receive, settled_text, untracked};
pub use self::redline::{Fate, Piece, Redline, Revision};
use crate::error::ReadError;

/// The changes to write into a DOCX.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Export {
    pub redline: Redline,
    /// The file for the old text. Where its text differs, it is changed without tracking.
    pub old: Basis,
    /// The file for the new text, if that has another one. The two are then compared as files.
    pub new: Option<Basis>,
    /// Their ranges are in the new text of the redline.
    pub threads: Vec<Thread>,
    pub comments: Comments,
}

/// A DOCX with tracked changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Exported {
    #[serde(with = "crate::frame::base64_bytes")]
    pub bytes: Vec<u8>,
    pub formatting: Formatting,
    /// Each way in which the file differs from an exact redline of the original.
    pub notes: Vec<String>,
}

/// How much of the formatting of the original an export has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Formatting {
    Kept,
    /// Some paragraphs or rows are deleted and inserted as a whole.
    Partial,
    Plain,
}

/// Why the original cannot take the changes. The messages are in ASCII, for a header.
#[derive(Debug, thiserror::Error)]
enum Unfit {
    #[error("a part of it is damaged")]
    Damaged(#[from] ReadError),
    #[error("the text cannot be traced to its XML")]
    Unusual,
    #[error(
        "Word cannot track one of the changes, such as one in a chart, a form field or the mark before a note"
    )]
    Unreachable,
}

impl Formatting {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Partial => "partial",
            Self::Plain => "plain",
        }
    }
}

/// Writes the changes into `original`, or into a new file if that is empty or cannot take them. It has no limits on
/// memory and time: files of users go through a [`Parser`](crate::process::Parser).
pub fn docx(original: &[u8], mut export: Export) -> Result<Exported, ReadError> {
    let has_replaced = export.redline.replace_forbidden();
    let original = original.get(..export.old.bytes).unwrap_or_default();
    let write =
        || formatted::write(&export.old.settled(original)?, export.old.numbers(), &export.redline);
    let mut exported = match (!original.is_empty()).then(write) {
        None => plain::write(&export.redline)?,
        Some(Ok(exported)) => exported,
        Some(Err(unfit)) => {
            let note =
                format!("the formatting, pictures and comments of the original are lost: {unfit}");
            Exported { notes: vec![note], ..plain::write(&export.redline)? }
        }
    };
    if has_replaced {
        exported.notes.push("characters that a DOCX cannot hold are replaced by U+FFFD".to_owned());
    }
    Ok(exported)
}

//! Writes a redline as a DOCX with tracked changes, or as a page. Invariant: a DOCX is returned only after it was read
//! again with its changes accepted and rejected, and gave the two texts.

mod align;
mod atoms;
mod basis;
mod blocks;
mod cells;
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
mod pair;
mod plain;
mod plan;
mod redline;
mod references;
mod render;
mod resolve;
mod typed;

use serde::{Deserialize, Serialize};

use self::comments::Selection;
pub use self::exchange::{Basis, Comments, Message, Part, Proposal, Receive, Received, Thread};
pub use self::html::page;
pub use self::incoming::{receive, settled_text, untracked};
use self::pair::Source;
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

/// Writes the changes into the old file, or into a new one if there is none or it cannot take them. `files` has the old
/// file and then the new one. There are no limits on memory and time: files of users go through a
/// [`Parser`](crate::process::Parser).
pub fn docx(files: &[u8], mut export: Export) -> Result<Exported, ReadError> {
    let selection = Selection::take(&mut export);
    let has_replaced = export.redline.replace_forbidden();
    let (old, new) = files.split_at(export.old.bytes.min(files.len()));
    let old = Source { file: old, basis: &export.old };
    let writer = Writer { old, redline: &export.redline, selection };
    let mut exported = match export.new.as_ref().filter(|_| !new.is_empty()) {
        Some(basis) => writer.compared(Source { file: new, basis })?,
        None => writer.redlined(&[])?,
    };
    if has_replaced {
        exported.notes.push("characters that a DOCX cannot hold are replaced by U+FFFD".to_owned());
    }
    Ok(exported)
}

/// The ways to write an export. Each falls back to the next.
struct Writer<'a> {
    old: Source<'a>,
    redline: &'a Redline,
    selection: Option<Selection>,
}

impl Writer<'_> {
    fn compared(&self, new: Source<'_>) -> Result<Exported, ReadError> {
        let compared = pair::write(self.old, new, self.redline);
        compared.and_then(|it| self.commented(it, &[new.file, self.old.file])).or_else(|unfit| {
            let is_readable = comments::read(new.file).is_ok();
            let mut exported = self.redlined(if is_readable { new.file } else { &[] })?;
            exported.formatting = exported.formatting.max(Formatting::Partial);
            exported.notes.push(format!(
                "only the text of the newer file is compared, so its tables, notes and formatting may be lost: {unfit}"
            ));
            Ok(exported)
        })
    }

    /// The file `newer` contributes only its comments.
    fn redlined(&self, newer: &[u8]) -> Result<Exported, ReadError> {
        if self.old.file.is_empty() {
            return self.plain(newer);
        }
        self.formatted(newer).or_else(|unfit| {
            let mut exported = self.plain(newer)?;
            exported.notes.push(format!(
                "the formatting, pictures and comments of the original are lost: {unfit}"
            ));
            Ok(exported)
        })
    }

    fn formatted(&self, newer: &[u8]) -> Result<Exported, Unfit> {
        let file = self.old.basis.settled(self.old.file)?;
        let mut exported = formatted::write(&file, self.old.basis.numbers(), self.redline)?;
        exported.notes.extend(references::note(&file, &exported.bytes));
        if self.selection.is_none() {
            exported.notes.extend(comments::note_on_copies(&file)?);
        }
        self.commented(exported, &[newer])
    }

    fn plain(&self, newer: &[u8]) -> Result<Exported, ReadError> {
        let commented = self.commented(plain::write(self.redline)?, &[newer]);
        commented.map_err(|unfit| {
            ReadError::Crashed(format!("the export cannot take its comments: {unfit}"))
        })
    }

    fn commented(&self, exported: Exported, files: &[&[u8]]) -> Result<Exported, Unfit> {
        match &self.selection {
            Some(selection) => selection.write(exported, files),
            None => Ok(exported),
        }
    }
}

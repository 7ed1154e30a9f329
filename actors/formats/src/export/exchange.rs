//! The values with which a node asks for the comparison of Word files, and gets the other side's changes. All ranges
//! are bytes.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// A DOCX that gives a text its formatting. The body of a request has its files one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// Its length; 0 for a text without a file.
    pub bytes: usize,
    /// For a [`Received::comparison`]: the changes that count as accepted. All others count as rejected.
    pub accepted: Option<BTreeSet<u32>>,
}

/// The comments that an export has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comments {
    /// Also those of its files and revisions.
    #[default]
    All,
    /// Only the threads of the request.
    Given,
}

/// A comment with its replies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thread {
    pub range: Range<usize>,
    /// The words that it covers in the file from which it was read, with the changes accepted.
    pub quote: String,
    pub is_resolved: bool,
    pub messages: Vec<Message>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub author: String,
    /// In the form `2026-01-31T12:00:00Z`, or empty.
    pub date: String,
    pub text: String,
}

/// Asks for the changes that a file makes to our text. That file follows ours in the body.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receive {
    pub ours: Basis,
    pub text: String,
}

/// The other side's file as changes and comments on [`Receive::text`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// Our file with their changes tracked. Empty if only the texts could be compared.
    #[serde(with = "crate::frame::base64_bytes")]
    pub comparison: Vec<u8>,
    /// In the order of the text. No two overlap.
    pub changes: Vec<Proposal>,
    pub threads: Vec<Thread>,
    /// Differences that no change shows.
    pub notes: Vec<String>,
}

/// One change for a person to decide. The numbers of other clauses and notes are no part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Its changes in the comparison; see [`Basis::accepted`].
    pub ids: Vec<u32>,
    pub parts: Vec<Part>,
    /// Empty if the file names none.
    pub author: String,
    /// As that of a [`Message`].
    pub date: String,
    pub is_untracked: bool,
    pub is_move: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub range: Range<usize>,
    pub replacement: String,
}

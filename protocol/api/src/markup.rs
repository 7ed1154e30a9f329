//! JSON types of the HTTP API for the markup of a document: its suggestions and comments.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::documents::{Replacement, TextRange};

/// The suggestions and comments of a document, in the order of its text. They share one series of ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Markup {
    /// The version to whose text the ranges refer.
    pub version: u64,
    pub suggestions: Vec<Suggestion>,
    pub comments: Vec<Comment>,
    /// The kept files of the other side, oldest first.
    pub rounds: Vec<Round>,
}

/// A change that waits for a decision, or has got one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Suggestion {
    pub id: u32,
    pub state: SuggestionState,
    /// They are decided together: a move has two, and so has a note with its mark. Only while the suggestion is open
    /// does a range have the `old` text.
    pub changes: Vec<Replacement>,
    /// A name for people to read. skep does not verify one that a file or a request has stated.
    pub author: String,
    /// The caller, if it is a key or has stated another `author`.
    pub entered_by: Option<String>,
    /// The caller has made it.
    pub mine: bool,
    pub created_at: String,
    /// The round that has brought it.
    pub round: Option<u32>,
    /// The other side has made it, or a part of it, without tracking.
    pub untracked: bool,
    pub moved: bool,
    pub decided_by: Option<String>,
    /// Its reason, and the replies.
    pub messages: Vec<CommentMessage>,
}

/// The state of a suggestion. The words of an `outdated` one have changed, so it can only be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SuggestionState {
    Open,
    Outdated,
    Accepted,
    Rejected,
}

/// A comment on some words, with its replies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Comment {
    pub id: u32,
    pub range: TextRange,
    /// The words on which it was made.
    pub quote: String,
    /// These words have changed, and `range` is the text in their place.
    pub gone: bool,
    pub resolved: bool,
    /// The round that has brought it.
    pub round: Option<u32>,
    /// The comment, then the replies.
    pub messages: Vec<CommentMessage>,
}

/// A comment or a reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CommentMessage {
    /// The first message of a comment has the id of the comment.
    pub id: u32,
    pub author: String,
    /// The caller, if it is a key or has stated another `author`.
    pub entered_by: Option<String>,
    /// The caller has written it.
    pub mine: bool,
    pub created_at: String,
    pub text: String,
    /// No export of the document has it, and only its author and those who may edit the document see it.
    pub internal: bool,
}

/// A file of the other side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Round {
    /// Counts from 1.
    pub number: u32,
    /// The version with which it was compared.
    pub base_version: u64,
    pub file_name: Option<String>,
    pub received_at: String,
    /// Differences that no suggestion shows, such as changed links and hidden text.
    pub notes: Vec<String>,
}

/// The result of a change of the markup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MarkupResult {
    /// The version of the document afterwards.
    pub version: u64,
    /// The suggestions, comments and replies that the request has added or changed.
    pub ids: Vec<u32>,
}

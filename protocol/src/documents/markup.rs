//! The suggestions and comments of a document. They are one blob of its record, so they change in the log entry that
//! changes the text, and go wherever the document goes. Invariant: their ranges are bytes of the current text.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{File, Place, Splice, Unit};
use crate::Time;
use crate::jobs::Blob;
use crate::people::UserId;

/// Most suggestions, comments and replies of a document, and the size of their JSON.
pub const MARKS_MAX: usize = 10_000;
pub const MARKUP_BYTES_MAX: usize = 16 << 20;
pub const ROUNDS_KEPT: usize = 10;

/// The blobs of the markup, as the record of the document names them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMarkup {
    /// A [`Markup`] as JSON.
    pub marks: Blob,
    /// One for each of [`Markup::rounds`].
    pub files: Vec<RoundFiles>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundFiles {
    pub theirs: File,
    /// Our file with their changes tracked, unless only the texts could be compared.
    pub comparison: Option<Blob>,
}

impl StoredMarkup {
    pub fn blobs(&self) -> impl Iterator<Item = Blob> {
        let files = self.files.iter().flat_map(|it| [Some(it.theirs.blob), it.comparison]);
        [self.marks].into_iter().chain(files.flatten())
    }
}

/// Each list is in the order of its ids or numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Markup {
    pub last_id: u32,
    pub suggestions: Vec<Suggestion>,
    pub comments: Vec<Comment>,
    pub rounds: Vec<Round>,
}

impl Markup {
    pub fn next_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    pub fn messages(&self) -> impl Iterator<Item = &Message> {
        let reasons = self.suggestions.iter().flat_map(|it| &it.messages);
        reasons.chain(self.comments.iter().flat_map(|it| &it.messages))
    }

    pub fn signatures(&self) -> impl Iterator<Item = &Signature> {
        let authors = self.suggestions.iter().map(|it| &it.by);
        let deciders = self.suggestions.iter().filter_map(|it| it.state.decider());
        authors.chain(deciders).chain(self.messages().map(|it| &it.by))
    }
}

/// Some words of the text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anchor {
    pub range: Range<usize>,
    pub words: String,
    /// The words have changed, and the range has what stands in their place.
    pub is_gone: bool,
}

impl Anchor {
    #[must_use]
    pub fn at(text: &str, range: Range<usize>) -> Self {
        let words = text.get(range.clone());
        Self { range, words: words.unwrap_or_default().to_owned(), is_gone: words.is_none() }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suggestion {
    pub id: u32,
    pub parts: Vec<Part>,
    pub by: Signature,
    pub state: State,
    pub source: Option<Source>,
    pub messages: Vec<Message>,
}

impl Suggestion {
    /// Whether it can be accepted.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.state == State::Undecided && self.parts.iter().all(|part| !part.anchor.is_gone)
    }

    #[must_use]
    pub fn round(&self) -> Option<u32> {
        self.source.as_ref().map(|source| source.round)
    }

    /// The range of its first part.
    #[must_use]
    pub fn range(&self) -> Range<usize> {
        self.parts.first().map_or(0..0, |part| part.anchor.range.clone())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub anchor: Anchor,
    pub replacement: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    #[default]
    Undecided,
    Accepted(Signature),
    Rejected(Signature),
}

impl State {
    #[must_use]
    pub fn decider(&self) -> Option<&Signature> {
        match self {
            Self::Undecided => None,
            Self::Accepted(by) | Self::Rejected(by) => Some(by),
        }
    }
}

/// The place of a suggestion in a file of the other side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub round: u32,
    /// Its changes in [`RoundFiles::comparison`].
    pub changes: Vec<u32>,
    pub is_untracked: bool,
    pub is_move: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comment {
    pub id: u32,
    pub anchor: Anchor,
    /// The words that it covers in the other side's file, until the text has them.
    pub awaited: Option<String>,
    pub is_resolved: bool,
    pub round: Option<u32>,
    pub messages: Vec<Message>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub id: u32,
    pub by: Signature,
    pub text: String,
    pub is_internal: bool,
}

/// The author and the date of a mark or a decision. The names of users are looked up when they are shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The actor of the audit record.
    pub actor: String,
    pub user: Option<UserId>,
    /// The name that a request or a file has stated.
    pub name: Option<String>,
    /// In the form of [`date_of`].
    pub date: String,
    /// The actor has only handed in the file.
    pub is_from_file: bool,
}

/// A time as Word takes it, without fractions of a second.
#[must_use]
pub fn date_of(time: Time) -> String {
    format!("{}Z", time.to_string().split('.').next().unwrap_or_default())
}

/// A caller as it reads or changes markup.
#[derive(Clone, Debug)]
pub struct Participant {
    pub by: Signature,
    pub may_edit: bool,
}

impl Participant {
    #[must_use]
    pub fn has_made(&self, by: &Signature) -> bool {
        !by.is_from_file
            && by.user == self.by.user
            && (by.user.is_some() || by.actor == self.by.actor)
    }

    /// A viewer or a commenter may belong to the other side.
    #[must_use]
    pub fn sees(&self, message: &Message) -> bool {
        !message.is_internal || self.may_edit || self.has_made(&message.by)
    }

    #[must_use]
    pub fn sees_comment(&self, comment: &Comment) -> bool {
        comment.messages.first().is_some_and(|first| self.sees(first))
    }
}

/// A file of the other side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    pub number: u32,
    /// The version with which it was compared.
    pub base_version: u64,
    pub date: String,
    pub notes: Vec<String>,
    /// The version that has accepted each change of its comparison.
    pub accepted: BTreeMap<u32, u64>,
}

impl Round {
    #[must_use]
    pub fn accepted_in(&self, version: u64) -> BTreeSet<u32> {
        let earlier = self.accepted.iter().filter(|(_, since)| **since <= version);
        earlier.map(|(change, _)| *change).collect()
    }
}

/// An entry of [`Version::undo`](super::Version::undo), with the author of the suggestion that it undoes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedSplice {
    #[serde(flatten)]
    pub splice: Splice,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Signature>,
}

impl From<Splice> for SignedSplice {
    fn from(splice: Splice) -> Self {
        Self { splice, by: None }
    }
}

/// A change of the markup: all of it or none.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Marking {
    Add { marks: Vec<NewMark>, unit: Unit, author: Option<String> },
    Decide(Decisions),
    Receive(Box<NewRound>),
}

impl Marking {
    /// Bytes of the texts and files that it brings.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Add { marks, .. } => marks.iter().map(NewMark::bytes).sum::<usize>() as u64,
            Self::Decide(_) => 0,
            Self::Receive(new) => {
                new.files.theirs.blob.bytes + new.files.comparison.map_or(0, |it| it.bytes)
            }
        }
    }
}

/// The owner gives it its id and its signature.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum NewMark {
    Suggestion { place: Place, replacement: String, reason: Option<Message> },
    Comment(Place, Message),
    Reply(u32, Message),
}

impl NewMark {
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Suggestion { replacement, reason, .. } => {
                replacement.len() + reason.as_ref().map_or(0, |it| it.text.len())
            }
            Self::Comment(_, message) | Self::Reply(_, message) => message.text.len(),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Decisions {
    pub verdicts: BTreeMap<u32, Verdict>,
    pub count: Option<Count>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Accept,
    Reject,
    Resolve,
    Reopen,
    Delete,
}

/// The text of a round's comparison after some decisions. Only Word's rules give the numbers of its clauses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Count {
    pub round: u32,
    /// The changes of the round that were accepted before.
    pub accepted: usize,
    pub text: String,
}

/// A file of the other side. Its blobs were stored shortly before.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewRound {
    pub files: RoundFiles,
    /// The id of its upload.
    pub upload: Option<crate::records::RecordKey>,
    /// The text to which `markup` refers.
    pub base: String,
    /// The caller has named its version, so a known file is compared again if that is another one.
    pub is_base_chosen: bool,
    /// It has one round, and no ids yet.
    pub markup: Markup,
}

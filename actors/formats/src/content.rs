//! The account that a reader gives of a file or a row. Invariant: each part is visible text, hidden text or unread.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

use crate::error::shortened;

/// Most entries in the `unread` of one document. The last one then counts the others.
pub const UNREAD_MAX: usize = 20;
/// Most named parts of one document. The text of further parts counts as the last one's.
const PARTS_MAX: usize = 1_000;

/// A part of a file whose text, if it has any, is missing from the document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    pub part: String,
    pub reason: String,
}

/// The origin of a piece of a document's text. The piece ends where the next one starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Position in the text, in characters.
    pub start: usize,
    pub place: Place,
}

/// The name of a place in a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// A column, or the path of a string in a row, such as `messages[1].content`.
    Field(String),
    /// Any other part, such as `page 2` or `comments`.
    Part(String),
}

impl From<&str> for Place {
    fn from(part: &str) -> Self {
        Self::Part(part.to_owned())
    }
}

impl From<String> for Place {
    fn from(part: String) -> Self {
        Self::Part(part)
    }
}

impl Place {
    /// The place that the character at this position comes from.
    #[must_use]
    pub fn at(origins: &[Origin], position: usize) -> Option<&Self> {
        let after = origins.partition_point(|origin| origin.start <= position);
        Some(&origins.get(after.checked_sub(1)?)?.place)
    }

    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Field(name) | Self::Part(name) => name,
        }
    }

    fn with_short_name(self) -> Self {
        match self {
            Self::Field(name) => Self::Field(shortened(name)),
            Self::Part(name) => Self::Part(shortened(name)),
        }
    }
}

/// The parts of a file or a row, in the order in which they were added.
#[derive(Debug, Default)]
pub(crate) struct Content {
    visible: Vec<(Place, String)>,
    hidden: Vec<(Place, String)>,
    unread: Vec<Unread>,
}

/// The parts that were taken, as one text with a line break between them.
#[derive(Debug, Default)]
pub(crate) struct Joined {
    pub(crate) text: String,
    pub(crate) origins: Vec<Origin>,
    pub(crate) unread: Vec<Unread>,
}

impl Content {
    /// Content with one visible part.
    pub(crate) fn of(place: impl Into<Place>, text: String) -> Self {
        Self { visible: vec![(place.into(), text)], ..Self::default() }
    }

    /// Adds text that a person sees in the usual program for the file.
    pub(crate) fn show(&mut self, place: impl Into<Place>, text: String) {
        self.visible.push((place.into(), text));
    }

    /// Adds text that only a scan reads, such as comments, properties and deleted words.
    pub(crate) fn hide(&mut self, place: impl Into<Place>, text: String) {
        self.hidden.push((place.into(), text));
    }

    /// Reports a part whose text cannot be read.
    pub(crate) fn leave_out(&mut self, part: impl Display, reason: impl Display) {
        self.unread.push(Unread { part: shortened(part), reason: shortened(reason) });
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.visible.extend(other.visible);
        self.hidden.extend(other.hidden);
        self.unread.extend(other.unread);
    }

    /// Whether [`Self::join`] would give any text.
    pub(crate) fn has_text(&self, with_hidden: bool) -> bool {
        let hidden = self.hidden.iter().filter(|_| with_hidden);
        self.visible.iter().chain(hidden).any(|(_, text)| !text.trim().is_empty())
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    pub(crate) fn take_unread(&mut self) -> Vec<Unread> {
        bounded(std::mem::take(&mut self.unread))
    }

    /// Makes all its text hidden.
    pub(crate) fn into_hidden(mut self) -> Self {
        self.visible.append(&mut self.hidden);
        Self { visible: Vec::new(), hidden: self.visible, unread: self.unread }
    }

    pub(crate) fn join(self, with_hidden: bool) -> Joined {
        let mut joined = Joined { unread: bounded(self.unread), ..Joined::default() };
        let hidden = self.hidden.into_iter().filter(|_| with_hidden);
        let mut counted = 0;
        let mut start = 0;
        for (place, text) in self.visible.into_iter().chain(hidden) {
            if text.trim().is_empty() {
                continue;
            }
            if joined.text.is_empty() {
                joined.text = text;
            } else {
                joined.text.push('\n');
                start += joined.text[counted..].chars().count();
                counted = joined.text.len();
                joined.text.push_str(&text);
            }
            let is_same = joined.origins.last().is_some_and(|last| last.place == place);
            if !is_same && joined.origins.len() < PARTS_MAX {
                joined.origins.push(Origin { start, place: place.with_short_name() });
            }
        }
        joined
    }
}

/// The first distinct entries, and one that counts the others.
#[must_use]
pub fn bounded(all: Vec<Unread>) -> Vec<Unread> {
    let mut kept = Vec::new();
    let mut more = 0;
    for unread in all {
        if kept.contains(&unread) {
            continue;
        }
        if kept.len() < UNREAD_MAX {
            kept.push(unread);
        } else {
            more += 1;
        }
    }
    if more > 0 {
        kept[UNREAD_MAX - 1] = Unread {
            part: format!("{} more parts", more + 1),
            reason: "too many to list".to_owned(),
        };
    }
    kept
}

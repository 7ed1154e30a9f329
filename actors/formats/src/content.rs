//! The account that a reader gives of a file or a row. Invariant: each part is visible text, hidden text or unread.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use structure::Block;

use crate::error::shortened;
use crate::lines::Lines;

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
    visible: Vec<Part>,
    hidden: Vec<Part>,
    unread: Vec<Unread>,
    /// The pages that OCR has yet to read.
    pub(crate) scanned_pages: Vec<u32>,
}

#[derive(Debug)]
struct Part {
    place: Place,
    lines: Lines,
    /// Whether its text begins with its own joint, in place of a line break.
    is_attached: bool,
}

impl Part {
    fn new(place: impl Into<Place>, lines: impl Into<Lines>) -> Self {
        Self { place: place.into(), lines: lines.into(), is_attached: false }
    }
}

/// The parts that were taken, as one text with a line break between them.
#[derive(Debug, Default)]
pub(crate) struct Joined {
    pub(crate) text: String,
    pub(crate) blocks: Vec<Block>,
    pub(crate) origins: Vec<Origin>,
    pub(crate) unread: Vec<Unread>,
}

impl Content {
    /// Content with one visible part.
    pub(crate) fn of(place: impl Into<Place>, text: String) -> Self {
        Self { visible: vec![Part::new(place, text)], ..Self::default() }
    }

    /// Adds text that a person sees in the usual program for the file.
    pub(crate) fn show(&mut self, place: impl Into<Place>, text: impl Into<Lines>) {
        self.visible.push(Part::new(place, text));
    }

    /// Like [`Self::show`], for text that may go on in the middle of a line.
    pub(crate) fn attach(&mut self, place: impl Into<Place>, lines: Lines) {
        self.visible.push(Part { is_attached: true, ..Part::new(place, lines) });
    }

    /// Adds text that only a scan reads, such as comments, properties and deleted words.
    pub(crate) fn hide(&mut self, place: impl Into<Place>, text: impl Into<Lines>) {
        self.hidden.push(Part::new(place, text));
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
        self.visible.iter().chain(hidden).any(|part| !part.lines.trim().is_empty())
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
        Self { hidden: self.visible, unread: self.unread, ..Self::default() }
    }

    pub(crate) fn join(self, with_hidden: bool) -> Joined {
        let mut joined = Joined { unread: bounded(self.unread), ..Joined::default() };
        let hidden = self.hidden.into_iter().filter(|_| with_hidden);
        let mut counted = 0;
        let mut start = 0;
        for Part { place, lines, is_attached } in self.visible.into_iter().chain(hidden) {
            let (text, blocks) = lines.into_parts();
            if text.trim().is_empty() {
                continue;
            }
            if joined.text.is_empty() {
                joined.text = text;
                joined.blocks = blocks;
            } else {
                joined.text.extend((!is_attached).then_some('\n'));
                joined
                    .blocks
                    .extend(blocks.into_iter().map(|block| block.shifted(joined.text.len())));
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

/// A name such as `page 2` or `pages 1-3, 7`.
pub(crate) fn page_names(pages: &[u32]) -> String {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run.iter().map(u32::to_string).collect(),
    };
    let ranges: Vec<_> = pages.chunk_by(|page, next| page + 1 == *next).map(range).collect();
    format!("{} {}", if pages.len() == 1 { "page" } else { "pages" }, ranges.join(", "))
}

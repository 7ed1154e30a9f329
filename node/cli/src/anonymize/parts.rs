//! Cuts a long text into overlapping parts for `/v1/anonymize`, and joins their entities. Each character belongs to one
//! part. The margins around it let this part see the whole of an entity that begins there.

use client::anonymize::{AnonymizedText, ReplacedEntity, Sensitivity};

/// Characters of a part with its margins. They count as two documents, and fit into a request for names.
const PART_CHARACTERS: usize = 40_000;
/// The margin before a part has the words that tell the type of a number.
const BEFORE: usize = 500;
/// The margin after a part has the rest of its last entity, which may be a private key of 4,096 bits.
const AFTER: usize = 4_000;

/// A part of a text with its margins. Positions are characters of the whole text.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) text: &'a str,
    start: usize,
    /// The first character that belongs to this part.
    own_start: usize,
    /// The first character that belongs to the next part, if there is one.
    own_end: Option<usize>,
}

impl Part<'_> {
    pub(super) fn is_last(&self) -> bool {
        self.own_end.is_none()
    }
}

/// The parts of a text; at least one.
pub(super) fn cut(text: &str) -> Vec<Part<'_>> {
    const STEP: usize = PART_CHARACTERS - AFTER - BEFORE;
    let byte_of = |text: &str, character| text.char_indices().nth(character).map(|(at, _)| at);
    let mut parts = Vec::new();
    let mut rest = text;
    let mut start = 0;
    let mut own_start = 0;
    while let Some(end) = byte_of(rest, PART_CHARACTERS) {
        let own_end = start + STEP + BEFORE;
        parts.push(Part { text: &rest[..end], start, own_start, own_end: Some(own_end) });
        rest = &rest[byte_of(rest, STEP).unwrap_or(end)..];
        start += STEP;
        own_start = own_end;
    }
    parts.push(Part { text: rest, start, own_start, own_end: None });
    parts
}

/// The findings in the parts of one text so far.
#[derive(Debug, Default)]
pub(super) struct Joined {
    pub(super) classification: Sensitivity,
    pub(super) entities: Vec<ReplacedEntity>,
}

impl Joined {
    /// Adds the result of the next part.
    pub(super) fn add(&mut self, part: &Part<'_>, result: AnonymizedText) {
        self.classification = self.classification.max(result.classification);
        for mut entity in result.entities {
            entity.start += part.start;
            entity.end += part.start;
            let covered = self.entities.last().map_or(0, |last| last.end);
            let is_of_next = part.own_end.is_some_and(|end| entity.start >= end);
            if is_of_next || entity.end <= covered.max(part.own_start) {
                continue;
            }
            // Two parts may disagree on the length of an entity. Then the rest of the longer one is replaced, too.
            if entity.start < covered {
                entity.start = covered;
                if entity.replacement.starts_with('*') {
                    entity.replacement.truncate(entity.end - covered);
                }
            }
            self.entities.push(entity);
        }
    }
}

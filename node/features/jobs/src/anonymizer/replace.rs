//! Turns the entities that were found in a text into replacements and a class. It uses no I/O and no model.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::ops::Range;

use api::anonymize::{AnonymizeOptions, AnonymizedText, Labels, Mode, ReplacedEntity, Sensitivity};
use base::pepper::Pepper;
use inference::personal::{Found, Kind, decode};
use protocol::TenantId;

#[cfg(test)]
mod tests;

/// Replaces entities in texts. Equal values get equal labels in all texts of one replacer.
#[derive(Debug)]
pub(super) struct Replacer {
    options: AnonymizeOptions,
    pepper: Pepper,
    tenant: TenantId,
    labels: Labels,
}

impl Replacer {
    pub(super) fn new(options: AnonymizeOptions, pepper: Pepper, tenant: TenantId) -> Self {
        Self { options, pepper, tenant, labels: Labels::default() }
    }

    /// `found` has the entities of all types, in any order.
    pub(super) fn replace(&mut self, text: &str, mut found: Vec<Found>) -> AnonymizedText {
        let classification = class_of(text, &found);
        let wanted = &self.options.entities;
        found.retain(|one| wanted.is_empty() || wanted.contains(one.kind.name()));
        let mut entities = Vec::with_capacity(found.len());
        let mut byte = 0;
        let mut end = 0;
        for Found { kind, bytes } in without_overlaps(text, found) {
            let start = end + text[byte..bytes.start].chars().count();
            byte = bytes.end;
            let value = &text[bytes];
            end = start + value.chars().count();
            let replacement = self.replacement(kind, value);
            entities.push(ReplacedEntity { kind: kind.name().to_owned(), start, end, replacement });
        }
        AnonymizedText::new(text, classification, entities)
    }

    fn replacement(&mut self, kind: Kind, value: &str) -> String {
        let name = kind.name();
        match self.options.mode {
            Mode::Label => self.labels.of(name, normal_form(kind, value)),
            Mode::Mask => "*".repeat(value.chars().count()),
            Mode::Hash => {
                let tenant = self.tenant.0.to_be_bytes();
                let value = normal_form(kind, value);
                let parts: [&[u8]; 3] = [&tenant, name.as_bytes(), value.as_bytes()];
                let digest = self.pepper.digest("anonymize", &parts).to_string();
                format!("<{name}_{}>", &digest[..16])
            }
        }
    }
}

/// The class of the most sensitive entity. Without any, a text that calls itself confidential is internal.
pub(super) fn class_of(text: &str, found: &[Found]) -> Sensitivity {
    found.iter().map(|one| sensitivity(one.kind)).max().unwrap_or_else(|| {
        let mut words = text.split(|character: char| !character.is_alphabetic());
        let is_marked = words.any(|word| word.eq_ignore_ascii_case("confidential"));
        if is_marked { Sensitivity::Internal } else { Sensitivity::Public }
    })
}

fn sensitivity(kind: Kind) -> Sensitivity {
    match kind {
        Kind::CreditCard | Kind::Ssn | Kind::Iban | Kind::Secret => Sensitivity::Restricted,
        Kind::Person | Kind::EmailAddress | Kind::PhoneNumber => Sensitivity::Sensitive,
        Kind::IpAddress => Sensitivity::Internal,
    }
}

/// The form in which two spellings of a value are equal. Clients keep its hashes, so it must never change.
fn normal_form(kind: Kind, value: &str) -> String {
    match kind {
        Kind::Person => value.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase(),
        Kind::EmailAddress => decode(value).replace('\\', "").to_lowercase(),
        Kind::PhoneNumber | Kind::CreditCard | Kind::Ssn | Kind::Iban => {
            decode(value).replace(|character: char| !character.is_alphanumeric(), "").to_lowercase()
        }
        Kind::IpAddress => decode(value)
            .parse::<IpAddr>()
            .map_or_else(|_| value.to_owned(), |parsed| parsed.to_string()),
        Kind::Secret => value.to_owned(),
    }
}

/// Gives each byte to the longest entity that has it, and orders the entities by position. The part of a shorter
/// entity that lies outside stays an entity, because it would otherwise be readable.
fn without_overlaps(text: &str, mut found: Vec<Found>) -> Vec<Found> {
    found.sort_by_cached_key(|Found { kind, bytes }| {
        (Reverse(text[bytes.clone()].chars().count()), Reverse(sensitivity(*kind)), bytes.start)
    });
    let mut is_taken = vec![false; text.len()];
    let mut kept = Vec::with_capacity(found.len());
    for Found { kind, bytes } in found {
        let mut start = bytes.start;
        for run in is_taken[bytes.clone()].chunk_by(|a, b| a == b) {
            let part = start..start + run.len();
            start = part.end;
            if !run[0] {
                let part = if part == bytes { Some(part) } else { trimmed(text, part) };
                kept.extend(part.map(|bytes| Found { kind, bytes }));
            }
        }
        is_taken[bytes].fill(true);
    }
    kept.sort_by_key(|one| one.bytes.start);
    kept
}

/// A part of a text from its first letter or digit to its last one, if it has any.
fn trimmed(text: &str, part: Range<usize>) -> Option<Range<usize>> {
    let content = &text[part.clone()];
    let first = content.find(char::is_alphanumeric)?;
    let end = content.trim_end_matches(|character: char| !character.is_alphanumeric()).len();
    Some(part.start + first..part.start + end)
}

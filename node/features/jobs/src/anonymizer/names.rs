//! Finds the names of persons with a tagger of the registry, through the inference slots and the result cache.

use std::ops::Range;

use actors::indexes::Encoders;
use actors::models::{Key, NotReady};
use base::grant::Grant;
use futures::{StreamExt as _, TryStreamExt as _};
use inference::outputs::entities;
use inference::personal::{Found, Kind};
use protocol::Name;
use protocol::models::{ModelId, Task};

use super::error::AnonymizeError;
use super::pieces::{self, PIECE_BYTES_MAX};
use super::spellings;

/// The tagger's word for a person.
const PERSON: &str = "per";
/// Batches of one caller at a time, so that one request does not fill the queues of the slots.
const BATCHES_AT_ONCE: usize = 4;

/// A loaded version of a tagger that knows persons.
#[derive(Debug)]
pub(super) struct Tagger<'a> {
    encoders: &'a Encoders,
    grant: Grant,
    key: Key,
    labels: Vec<Name>,
}

/// A part of a text that the tagger reads on its own.
struct Piece<'t> {
    /// The position of its text among all texts.
    number: usize,
    /// Its first byte in this text.
    start: usize,
    content: &'t str,
}

/// A name, and the position of its text among all texts.
struct Person {
    number: usize,
    found: Found,
}

impl<'a> Tagger<'a> {
    /// Loads the version of a model that serves.
    pub(super) async fn load(
        encoders: &'a Encoders,
        grant: Grant,
        model: ModelId,
    ) -> Result<Self, AnonymizeError> {
        let map = encoders.router.map().ok_or(AnonymizeError::NoMap)?;
        let (_, found) = map.models.find(model).ok_or(NotReady::Gone)?;
        let number = found.target.ok_or(NotReady::NoTarget)?.version;
        let version = found.versions.get(&number).ok_or(NotReady::Gone)?;
        // Any other model would find no name, and its results would look clean.
        if version.task != Task::Tagger || !version.labels.iter().any(is_person) {
            return Err(AnonymizeError::NoModel("it is no tagger with the label per".to_owned()));
        }
        let labels = version.labels.clone();
        let key = (model, number);
        encoders.models.ready(key).await?;
        Ok(Self { encoders, grant, key, labels })
    }

    /// The names in each text.
    pub(super) async fn persons(
        &self,
        texts: &[String],
    ) -> Result<Vec<Vec<Found>>, AnonymizeError> {
        let texts: Vec<String> = texts.iter().map(|text| spellings::unescaped(text)).collect();
        let runs: Vec<_> = batches(&texts).into_iter().map(|batch| self.tag(batch)).collect();
        let persons: Vec<Person> =
            futures::stream::iter(runs).buffered(BATCHES_AT_ONCE).try_concat().await?;
        let mut by_text: Vec<Vec<Found>> = texts.iter().map(|_| Vec::new()).collect();
        for Person { number, found } in persons {
            by_text[number].push(found);
        }
        for (text, names) in texts.iter().zip(&mut by_text) {
            let repeats =
                spellings::repeats(text, names.iter().map(|name| &text[name.bytes.clone()]));
            names.extend(repeats.into_iter().map(|bytes| Found { kind: Kind::Person, bytes }));
        }
        Ok(by_text)
    }

    async fn tag(&self, batch: Vec<Piece<'_>>) -> Result<Vec<Person>, AnonymizeError> {
        let contents: Vec<&str> = batch.iter().map(|piece| piece.content).collect();
        let outputs = self.encoders.embed(self.grant, self.key, &contents).await?;
        let mut persons = Vec::new();
        for (piece, output) in batch.iter().zip(outputs) {
            persons.extend(piece.persons(&output, &self.labels)?);
        }
        Ok(persons)
    }
}

impl Piece<'_> {
    /// Decodes the output of the tagger for this piece.
    fn persons(&self, output: &[f32], labels: &[Name]) -> Result<Vec<Person>, AnonymizeError> {
        let Self { number, start, content } = *self;
        let all = entities(output, labels).ok_or(AnonymizeError::Refused(number))?;
        let mut names: Vec<Range<usize>> = Vec::new();
        for entity in all.into_iter().filter(|entity| entity.kind == PERSON) {
            if content.get(entity.bytes.clone()).is_none() {
                return Err(AnonymizeError::Refused(number));
            }
            match names.last_mut() {
                Some(last) if continues(content, last, entity.bytes.start) => {
                    last.end = entity.bytes.end;
                }
                Some(_) | None => names.push(entity.bytes),
            }
        }
        let person = |name: Range<usize>| {
            let name = spellings::whole(content, name);
            let bytes = start + name.start..start + name.end;
            Person { number, found: Found { kind: Kind::Person, bytes } }
        };
        Ok(names.into_iter().map(person).collect())
    }
}

/// Whether the name that begins at `next` is the rest of another. The tagger often begins a new entity at the
/// punctuation in `O'Brien`, `Meier-Schmidt` or `J. R. Smith`.
fn continues(text: &str, name: &Range<usize>, next: usize) -> bool {
    let Some(gap) = text.get(name.end..next) else { return false };
    let last_word = text[name.clone()].rsplit(|character: char| !character.is_alphabetic()).next();
    let is_initial = last_word.is_some_and(|word| word.chars().count() <= 1);
    matches!(gap, "" | "-" | "'" | "’") || (is_initial && matches!(gap, "." | ". " | " "))
}

/// Whether a label is `per`, with or without a prefix such as `b-`.
fn is_person(label: &Name) -> bool {
    label.as_str().rsplit('-').next().is_some_and(|kind| kind.eq_ignore_ascii_case(PERSON))
}

/// The pieces of all texts that have a letter. A batch is no larger than one full piece, because the scans of other
/// tenants wait for the batch that a slot has begun.
fn batches(texts: &[String]) -> Vec<Vec<Piece<'_>>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for (number, text) in texts.iter().enumerate() {
        for range in pieces::cut(text) {
            let piece = Piece { number, start: range.start, content: &text[range] };
            if !piece.content.contains(char::is_alphabetic) {
                continue;
            }
            if bytes + piece.content.len() > PIECE_BYTES_MAX {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
            bytes += piece.content.len();
            batch.push(piece);
        }
    }
    batches.extend((!batch.is_empty()).then_some(batch));
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_that_the_model_refuses_is_an_error_of_its_text() {
        let labels = ["o", "b-per", "i-per"].map(|label| Name::parse(label).unwrap());
        let piece = Piece { number: 3, start: 0, content: "Ada Lovelace" };
        assert!(matches!(piece.persons(&[], &labels), Err(AnonymizeError::Refused(3))));
    }

    #[test]
    fn short_texts_share_a_batch_and_texts_without_letters_get_none() {
        let texts = ["Ada", " 12 ", "", "Bob", &"x".repeat(PIECE_BYTES_MAX)].map(str::to_owned);
        let numbers = |batch: &Vec<Piece<'_>>| batch.iter().map(|piece| piece.number).collect();
        let numbers: Vec<Vec<usize>> = batches(&texts).iter().map(numbers).collect();
        assert_eq!(numbers, [vec![0, 3], vec![4]]);
    }
}

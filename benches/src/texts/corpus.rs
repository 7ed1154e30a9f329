//! Documents of about 1 kB and queries that find them, from invented words or from English prose.

use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::Result;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{DOCUMENT_BYTES, English, Zipf, stamp};
use crate::table::line;

const QUERY_LETTERS_MIN: usize = 4;
/// The words of at least [`QUERY_LETTERS_MIN`] that skep or Postgres ignores in a query.
const STOP_WORDS: &str = "about above after again against also because been before being below \
    between both could does doing down during each from further have having here hers herself \
    himself into itself just many more most much myself once only other ours ourselves over please \
    same shall should some such tell than that their theirs them themselves then there these they \
    this those through under until very were what when where which while whom whose will with \
    would your yours yourself yourselves";

/// The source of documents, which are numbered from 0.
#[derive(Debug)]
pub(crate) enum Corpus {
    Invented(Zipf),
    Prose(English),
}

impl Corpus {
    /// The prose of a file or folder, or invented words without one.
    pub(crate) fn open(path: Option<&Path>) -> Result<Corpus> {
        if path.is_none() {
            return Ok(Corpus::Invented(Zipf::new()));
        }
        let english = English::open(path)?;
        let count = english.prose.len() / DOCUMENT_BYTES;
        line(&format!("prose for {count} documents; further ones repeat it after a new word"));
        Ok(Corpus::Prose(english))
    }

    pub(crate) fn text(&self, number: usize) -> String {
        match self {
            Corpus::Invented(zipf) => zipf.text(number),
            Corpus::Prose(english) => cut(&english.prose, number),
        }
    }

    /// A longer document, from `count` texts in a row.
    pub(crate) fn joined(&self, number: usize, count: NonZeroUsize) -> String {
        let texts = (0..count.get()).map(|at| self.text(number * count.get() + at));
        Vec::from_iter(texts).join(" ")
    }

    /// Two words from one of the first `documents` texts.
    pub(crate) fn query(&self, number: usize, documents: usize) -> String {
        let mut random = SmallRng::seed_from_u64(number as u64);
        match self {
            Corpus::Invented(zipf) => zipf.query(number, documents),
            Corpus::Prose(_) => self.query_for(number, random.random_range(0..documents)),
        }
    }

    /// Two words of a document, or of the nearest earlier one if it has too few, as a table of figures does.
    pub(crate) fn query_for(&self, number: usize, document: usize) -> String {
        let mut texts = (0..=document).rev().map(|at| self.text(at));
        texts.find_map(|text| two_words(&text, number)).unwrap_or_default()
    }
}

/// Cuts at spaces. A repetition of the prose is cut at other places, so that its passages are new too.
fn cut(prose: &str, number: usize) -> String {
    // An odd span has no factor in common with the size of a document.
    let span = (prose.len() - DOCUMENT_BYTES - 1) | 1;
    let start = number * DOCUMENT_BYTES % span;
    let repetition = number * DOCUMENT_BYTES / span;
    let space = |at: usize| prose[..at].rfind(' ').unwrap_or(0);
    let text = prose[space(start)..space(start + DOCUMENT_BYTES)].trim();
    if repetition == 0 { text.to_owned() } else { format!("{} {text}", stamp(repetition as u64)) }
}

fn two_words(text: &str, number: usize) -> Option<String> {
    let words: Vec<&str> = text.split(' ').collect();
    let (before, after) = words.split_at(number % words.len());
    let mut searchable = after.iter().chain(before).copied().filter(|word| is_searchable(word));
    let first = searchable.next()?;
    let second = searchable.find(|word| *word != first)?;
    Some(format!("{first} {second}"))
}

fn is_searchable(word: &str) -> bool {
    word.len() >= QUERY_LETTERS_MIN
        && word.bytes().all(|letter| letter.is_ascii_lowercase())
        && !STOP_WORDS.split(' ').any(|stop| stop == word)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Corpus, two_words};

    #[test]
    fn a_folder_gives_distinct_documents_that_need_no_escape() {
        let folder = tempfile::tempdir().unwrap();
        assert!(Corpus::open(Some(folder.path())).is_err());
        let lines: Vec<String> =
            (0..100).map(|n| format!("\"Café\" {n}\\\tserves fresh bread <b>")).collect();
        std::fs::write(folder.path().join("a.txt"), lines.join("\n")).unwrap();
        let corpus = Corpus::open(Some(folder.path())).unwrap();
        let texts: BTreeSet<String> = (0..50).map(|number| corpus.text(number)).collect();
        assert_eq!(texts.len(), 50);
        for text in &texts {
            assert!((1000..1050).contains(&text.len()), "{text}");
            assert_eq!(serde_json::to_string(text).unwrap().len(), text.len() + 2);
        }
        assert_eq!(corpus.query(0, 1), "serves fresh");
    }

    #[test]
    fn a_query_has_two_different_words_and_no_stop_word() {
        assert_eq!(two_words("honey from the bees bees", 1).as_deref(), Some("bees honey"));
        assert_eq!(two_words("about 1234 bees", 0), None);
    }
}

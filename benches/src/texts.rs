//! Texts for the load of benchmarks: English prose for the detector, and words with the frequencies of a language for
//! searches. Invariant: a number always gives the same text, which needs no escape in JSON or SQL.

pub(crate) mod corpus;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Deserialize;

/// Model-written documents of an office.
const OFFICE: &str = include_str!("../questions/office.jsonl");
/// Size of an English text in bytes.
pub(crate) const ENGLISH_BYTES: usize = 512;
/// Letters of a [`stamp`].
pub(crate) const STAMP_LETTERS: usize = 8;
/// Size of a document that is cut from prose.
const DOCUMENT_BYTES: usize = 1024;
const VOCABULARY: usize = 50_000;
/// Words of a document, which then has about 1 kB.
const DOCUMENT_WORDS: usize = 140;
/// Places in the table from which words are drawn. The rarest word has seven.
const DRAWS: f64 = 4_000_000.0;

/// A word that is different for each number. It has no digits, which the detector could take for personal data.
pub(crate) fn stamp(mut number: u64) -> String {
    let mut word = String::with_capacity(STAMP_LETTERS);
    while word.len() < STAMP_LETTERS {
        word.push(char::from(b'a' + (number % 26) as u8));
        number /= 26;
    }
    word
}

/// A model-written document of an office. Unlike the generated texts, it needs escapes.
#[derive(Debug, Deserialize)]
pub(crate) struct OfficeDocument {
    pub(crate) title: Option<String>,
    pub(crate) text: String,
    /// Questions, each with a part of the sentence that answers it.
    pub(crate) answered: Vec<(String, String)>,
}

/// The documents from which [`English`] takes its prose.
pub(crate) fn office() -> Result<Vec<OfficeDocument>> {
    OFFICE.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
}

/// Ordinary prose, from which texts are cut.
#[derive(Debug)]
pub(crate) struct English {
    prose: String,
}

impl English {
    pub(crate) fn new() -> Result<English> {
        let plain = |letter: &char| letter.is_ascii_graphic() && !"\"\\'".contains(*letter);
        let mut prose = String::new();
        for document in office()? {
            for word in document.text.split_whitespace() {
                prose.extend(word.chars().filter(plain));
                prose.push(' ');
            }
        }
        Ok(English { prose })
    }

    /// The prose of a file or of all files below a folder, or the built-in prose without a path.
    pub(crate) fn open(path: Option<&Path>) -> Result<English> {
        let Some(path) = path else { return English::new() };
        let mut prose = String::new();
        append(path, &mut prose).with_context(|| path.display().to_string())?;
        ensure!(prose.len() > DOCUMENT_BYTES, "{} has too little text", path.display());
        Ok(English { prose })
    }

    /// A text of [`ENGLISH_BYTES`] that begins with the word `first`.
    pub(crate) fn text(&self, first: &str, number: usize) -> String {
        let start = number * ENGLISH_BYTES % (self.prose.len() - ENGLISH_BYTES);
        let end = start + ENGLISH_BYTES - first.len() - 1;
        format!("{first} {}", &self.prose[start..end])
    }
}

/// Appends the ASCII text of a file, or of the files below a folder in the order of their paths.
fn append(path: &Path, prose: &mut String) -> Result<()> {
    if path.is_dir() {
        let mut entries = path.read_dir()?.collect::<std::io::Result<Vec<_>>>()?;
        entries.sort_by_key(std::fs::DirEntry::path);
        return entries.iter().try_for_each(|entry| append(&entry.path(), prose));
    }
    for byte in std::fs::read(path)? {
        // Postgres indexes no word between angle brackets.
        if byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\\' | b'\'' | b'<') {
            prose.push(char::from(byte));
        } else if prose.as_bytes().last() != Some(&b' ') {
            prose.push(' ');
        }
    }
    prose.push(' ');
    Ok(())
}

/// Invented words that follow Zipf's law: the frequency of a word is the inverse of its rank.
#[derive(Debug)]
pub(crate) struct Zipf {
    words: Vec<String>,
    /// The rank of each word, repeated by its frequency. A draw is one look-up, which is cheap in a debug build too.
    draws: Vec<usize>,
}

impl Zipf {
    pub(crate) fn new() -> Zipf {
        let mut random = SmallRng::seed_from_u64(u64::MAX);
        let words = (0..VOCABULARY).map(|_| invent(&mut random)).collect();
        let weight = |rank: usize| 1.0 / (rank + 1) as f64;
        let total: f64 = (0..VOCABULARY).map(weight).sum();
        let mut draws = Vec::new();
        for rank in 0..VOCABULARY {
            let places = (DRAWS * weight(rank) / total).round() as usize;
            draws.resize(draws.len() + places, rank);
        }
        Zipf { words, draws }
    }

    /// The text of a document.
    pub(crate) fn text(&self, number: usize) -> String {
        let mut random = SmallRng::seed_from_u64(number as u64);
        let mut text = String::with_capacity(DOCUMENT_WORDS * 10);
        for _ in 0..DOCUMENT_WORDS {
            let rank = self.draws[random.random::<u32>() as usize % self.draws.len()];
            text.push_str(&self.words[rank]);
            text.push(' ');
        }
        text.pop();
        text.push('.');
        text
    }

    /// Two words from one of the first `documents` texts.
    pub(crate) fn query(&self, number: usize, documents: usize) -> String {
        let mut random = SmallRng::seed_from_u64(!(number as u64) - 1);
        let text = self.text(random.random_range(0..documents));
        // The words of a text are independent draws, so its first two are as good as any.
        let words: Vec<&str> = text.split(' ').take(2).collect();
        words.join(" ")
    }
}

fn invent(random: &mut SmallRng) -> String {
    let length = random.random_range(3..=8);
    let mut pick = |letters: &[u8]| char::from(letters[random.random_range(0..letters.len())]);
    let mut word = String::from(pick(b"bdfgklmnprstv"));
    word.extend((0..length).map(|_| pick(b"aeioulnrt")));
    word
}

#[cfg(test)]
mod tests {
    use super::{ENGLISH_BYTES, English, Zipf, stamp};

    #[test]
    fn english_texts_have_their_size_and_need_no_escape() {
        let english = English::new().unwrap();
        for number in 0..500 {
            let text = english.text(&stamp(number as u64), number);
            assert_eq!(serde_json::to_string(&text).unwrap().len(), ENGLISH_BYTES + 2);
        }
        assert_ne!(stamp(1), stamp(27));
    }

    #[test]
    fn a_query_has_the_words_of_a_loaded_document() {
        let zipf = Zipf::new();
        for number in 0..20 {
            let query = zipf.query(number, 3);
            assert!((0..3).any(|document| zipf.text(document).contains(&query)), "{query}");
        }
    }
}

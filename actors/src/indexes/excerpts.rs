//! The text index keeps each passage of a long text with its location, so that a hit costs the same in any document.
//! A blob can only be decrypted as a whole, and a location depends on all the text before it.

use std::ops::Range;

use api::blocks::Location;
use protocol::documents::Unit;
use search::text::{Analysed, Error};
use serde::{Deserialize, Serialize};
use structure::Structure;
use zstd::bulk::Compressor;

use super::locations::Locator;

/// Reading a text up to this size costs about as much as the rest of its hit.
pub(super) const SHORT_BYTES_MAX: u64 = 8 << 10;

/// A passage with all that a hit shows of its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The characters of the document before it.
    pub start: usize,
    pub text: String,
    pub location: Location,
}

impl Excerpt {
    /// `None` makes the search read the text instead.
    pub(super) fn decode(stored: &[u8]) -> Option<Self> {
        let bytes = zstd::zstd_safe::get_frame_content_size(stored).ok()??;
        serde_json::from_slice(&zstd::bulk::decompress(stored, bytes as usize).ok()?).ok()
    }
}

/// Adds the excerpts of a long text.
pub(super) fn add(
    analysed: &mut Analysed,
    text: &str,
    of_file: Option<Structure>,
) -> Result<(), Error> {
    if text.len() as u64 <= SHORT_BYTES_MAX {
        return Ok(());
    }
    let structure = of_file.unwrap_or_else(|| Structure::inferred(text));
    let locator = Locator::new(text, &structure);
    let mut compressor = Compressor::new(1)?;
    let mut counted = 0;
    let mut start = 0;
    analysed.set_excerpts(|bytes: Range<usize>| {
        start += Unit::Char.count(&text[counted..bytes.start]);
        counted = bytes.start;
        let location = locator.spots(&bytes).location(&(0..bytes.len()));
        let excerpt = Excerpt { start, text: text[bytes].to_owned(), location };
        Ok(compressor.compress(&serde_json::to_vec(&excerpt)?)?)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use encryption::Keyring;
    use search::Passage;
    use search::passages::passages_along;
    use search::text::{Store, TextIndex};

    use super::*;

    #[test]
    fn each_passage_of_a_long_text_has_its_place_before_and_after_a_commit() {
        let section = |n| format!("# Füße {n}\n\n{}\n\n", "Die Tür 🚪 bleibt zu. ".repeat(90));
        let text = String::from_iter((1..=6).map(section));
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path(), Keyring::random()).unwrap());
        let mut index = TextIndex::open(store, "tenant".to_owned()).unwrap();
        for (key, text) in [(1, text.clone()), (2, section(7))] {
            let mut analysed = Analysed::new("", &text);
            add(&mut analysed, &text, None).unwrap();
            index.insert(key, analysed);
        }
        for _ in 0..2 {
            for bytes in passages_along(&text, None) {
                let passage = Passage { key: 1, start: bytes.start as u32, end: bytes.end as u32 };
                let excerpt = Excerpt::decode(&index.excerpt(passage).unwrap().unwrap()).unwrap();
                let number = bytes.start / section(1).len() + 1;
                assert_eq!(excerpt.location.section, Some(format!("Füße {number}")));
                assert_eq!(excerpt.start, text[..bytes.start].chars().count());
                assert_eq!(excerpt.text, text[bytes]);
                assert_eq!(index.excerpt(Passage { key: 2, ..passage }).unwrap(), None);
            }
            index.commit().unwrap();
        }
    }
}

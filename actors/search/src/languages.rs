//! The languages with Latin letters whose passages get their own stems, beside the English ones that all have. A wrong
//! guess therefore loses no hit. A change here needs a new `text::FORMAT`.

use std::sync::LazyLock;

use frostem::{Algorithm, Stemmer};
use rustc_hash::FxHashMap;

use crate::words::{fold, unaccented, words};

/// Begins the terms of these languages. No word has it.
pub(crate) const MARK: &str = "~";
/// The first words of a text tell its language.
const WORDS_MAX: usize = 60;
const COMMON_BYTES_MAX: usize = 6;

/// Each language with its most common words, and the letters that few others have. An earlier one wins a tie.
const ALL: [(Algorithm, &str, &str); 14] = [
    (
        Algorithm::English,
        "the and of to is in that for with are it on as be at an was by or a i do no",
        "",
    ),
    (
        Algorithm::German,
        "der die das und ist nicht mit von den dem des ein eine für auf zu im in an sind wird",
        "äöüß",
    ),
    (
        Algorithm::French,
        "le la les des et est une un du de en que pour dans au aux sur pas sont à il",
        "éèêçœ",
    ),
    (
        Algorithm::Spanish,
        "el la los las de del y en que es un una por con para se al no a son",
        "ñáéíó",
    ),
    (
        Algorithm::Italian,
        "il la le di che e è un una per del della con non sono gli dei nel in a i",
        "òù",
    ),
    (
        Algorithm::Portuguese,
        "o os a as de do da dos das e é em um uma que não para com por no na",
        "ãõçá",
    ),
    (Algorithm::Dutch, "de het een en van is dat niet op te voor met zijn wordt in die aan", ""),
    (
        Algorithm::Turkish,
        "ve bir bu için ile da de olarak olan en çok veya daha gibi her",
        "ığşİçöü",
    ),
    (Algorithm::Swedish, "och att det som är en ett av för på med inte till den har i", "åäö"),
    (Algorithm::Danish, "og at det som er en et af for på med ikke til den har i blev", "æøå"),
    (Algorithm::Norwegian, "og å det som er en et av for på med ikke til den har i ble", "æøå"),
    (Algorithm::Finnish, "ja on ei että oli se tai myös kun ovat mutta joka sekä", "äö"),
    (Algorithm::Hungarian, "a az és hogy nem egy is van meg vagy volt kell", "őűáéö"),
    (Algorithm::Romanian, "și şi de în la cu este pe un o care din nu să pentru a", "ășțţî"),
];

/// A language of [`ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Language(usize);

impl Language {
    /// All but English.
    pub(crate) fn others() -> impl Iterator<Item = Self> {
        (1..ALL.len()).map(Self)
    }

    /// `None` if no word tells. A detector by trigrams would take longer than the indexing itself.
    pub(crate) fn of(text: &str) -> Option<Self> {
        static COMMON: LazyLock<FxHashMap<&str, Vec<usize>>> = LazyLock::new(|| {
            let mut common = FxHashMap::<_, Vec<_>>::default();
            for (language, (_, words, _)) in ALL.iter().enumerate() {
                words.split(' ').for_each(|word| common.entry(word).or_default().push(language));
            }
            common
        });
        let mut votes = [0; ALL.len()];
        for word in words(text).take(WORDS_MAX).map(|word| &text[word]) {
            if word.len() <= COMMON_BYTES_MAX {
                COMMON.get(&*fold(word)).into_iter().flatten().for_each(|&at| votes[at] += 2);
            }
            if !word.is_ascii() {
                for (votes, (.., letters)) in votes.iter_mut().zip(&ALL) {
                    *votes += usize::from(word.contains(|letter| letters.contains(letter)));
                }
            }
        }
        (0..ALL.len()).rev().max_by_key(|&at| votes[at]).filter(|&at| votes[at] > 0).map(Self)
    }

    pub(crate) fn is_english(self) -> bool {
        self == Self::default()
    }

    /// The beginning of its terms. Each of its passages has it as a term too.
    pub(crate) fn mark(self) -> String {
        format!("{MARK}{:x}", self.0)
    }

    /// Whether a word may have this stem, by their first letters. The Dutch stemmer alone drops a prefix, "ge".
    pub(crate) fn may_give(self, word: &str, stem: &str) -> bool {
        let first = word.as_bytes()[0].to_ascii_lowercase();
        stem.bytes().next().is_none_or(|own| own == first)
            || !first.is_ascii()
            || first == b'g' && matches!(ALL[self.0].0, Algorithm::Dutch)
    }

    /// The term of a word as it is written, unless it has other letters than Latin ones.
    pub(crate) fn term(self, word: &str) -> Option<String> {
        const BYTES_MAX: usize = 100;
        let is_latin = |letter: char| u32::from(letter) < 0x370 && !letter.is_numeric();
        if word.len() > BYTES_MAX || !word.chars().all(is_latin) {
            return None;
        }
        let (algorithm, ..) = ALL[self.0];
        // Turkish endings differ by the dot of the i, which folding adds.
        let lower = if matches!(algorithm, Algorithm::Turkish) {
            Vec::from_iter(word.split(['I', 'ı']).map(fold)).join("ı").into()
        } else {
            fold(word)
        };
        Some(self.mark() + &unaccented(&fold(&Stemmer::new(algorithm).stem(&lower))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_letter_never_rules_out_the_stem_of_a_word() {
        let odd = "gewerkt Gemeenten Äpfel aepfel Irmaklar İşçiler œuvres yeux ijzer leri Ueber";
        let all = ALL.iter().flat_map(|(_, words, _)| words.split(' ')).chain(odd.split(' '));
        for word in all {
            for language in Language::others() {
                let term = language.term(word).unwrap();
                assert!(language.may_give(word, &term[language.mark().len()..]), "{word}: {term}");
            }
        }
        assert!(!Language(1).may_give("Häuser", "maus"));
    }
}

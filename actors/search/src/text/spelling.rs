//! Finds the forms in which an index has the words of a question: in its languages, completed, or without a typing
//! error. Invariant: a word that only hidden texts have is neither known nor proposed.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::{Error, Level, Visible};
use crate::IsLate;
use crate::keywords::Keyword;
use crate::query::Pattern;
use crate::words::{fold, stem, unaccented, words};

/// Least letters of a word with one typing error, and with two. Shorter words are too close to others.
const ONE_ERROR_CHARS_MIN: usize = 5;
const TWO_ERRORS_CHARS_MIN: usize = 10;
const CORRECTED_CHARS_MAX: usize = 40;
/// Unknown words of a question whose neighbours are looked up.
const CORRECTED_MAX: usize = 4;
const PREFIX_CHARS_MIN: usize = 2;

/// How far the words of a passage may differ from those of a question.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tolerance {
    pub corrects_typos: bool,
    pub completes_last_word: bool,
}

/// A question as an index reads it.
#[derive(Debug, Default)]
pub struct Spelled {
    pub keywords: Vec<Keyword>,
    /// Each unknown word, with the one that was added for it.
    pub corrections: Vec<(String, String)>,
}

impl Visible<'_> {
    /// A late call leaves words as they are.
    pub fn spell(
        &self,
        question: &str,
        tolerance: Tolerance,
        is_late: IsLate<'_>,
    ) -> Result<Spelled, Error> {
        let mut keywords = Keyword::all(question);
        if tolerance.completes_last_word
            && let Some(last) = words(question).last()
            && unaccented(&fold(&question[last.clone()])).chars().count() >= PREFIX_CHARS_MIN
        {
            let last = self.completed(&question[last], is_late)?;
            keywords.retain(|keyword| keyword.stem != last.stem);
            keywords.push(last);
        }
        keywords.iter_mut().try_for_each(|keyword| self.add_languages(keyword))?;
        let unknown = if tolerance.corrects_typos { self.unknown(&keywords)? } else { Vec::new() };
        let mut corrections = Vec::new();
        for typed in unknown {
            let Some(mut meant) = self.nearest(&fold(&typed), is_late)? else { continue };
            corrections.push((typed, meant.word.clone()));
            if keywords.iter().all(|known| known.stem != meant.stem) {
                self.add_languages(&mut meant)?;
                keywords.push(meant);
            }
        }
        Ok(Spelled { keywords, corrections })
    }

    /// Adds only the forms that a passage has. Any form of another language makes each hit find its own language.
    fn add_languages(&self, keyword: &mut Keyword) -> Result<(), Error> {
        let stored = LazyCell::new(|| self.stored());
        for term in self.index.languages.iter().filter_map(|language| language.term(&keyword.word))
        {
            let form = [Pattern::Word(term)];
            if stored.has_any(&form)? || !self.recent_passages(&form).is_empty() {
                keyword.forms.extend(form);
            }
        }
        Ok(())
    }

    fn completed(&self, word: &str, is_late: IsLate<'_>) -> Result<Keyword, Error> {
        let folded = fold(word).into_owned();
        let bare = unaccented(&folded).into_owned();
        let own = stem(&folded).unwrap_or_else(|| bare.clone());
        let mut stems = BTreeSet::from([own.clone()]);
        // "installat" is longer than the stem of "installation".
        for whole in self.completions(&folded, is_late)?.into_iter().take_while(|_| !is_late()) {
            let shorter = stem(&whole).filter(|it| !it.starts_with(&bare) && !stems.contains(it));
            if shorter.is_some() && self.texts_with(whole)? > 0 {
                stems.extend(shorter);
            }
        }
        let forms = stems.into_iter().map(Pattern::Word).chain([Pattern::Prefix(bare)]).collect();
        Ok(Keyword { word: word.to_owned(), stem: own, forms })
    }

    /// The words that begin with a prefix. An unknown one may lack accents, which the dictionary of words keeps, so all
    /// words with a form of its first letter are then compared.
    fn completions(&self, prefix: &str, is_late: IsLate<'_>) -> Result<BTreeSet<String>, Error> {
        let mut found = self.words(&Pattern::Prefix(prefix.to_owned()))?;
        if prefix.chars().count() < ONE_ERROR_CHARS_MIN || prefix.contains(char::is_numeric) {
            return Ok(found);
        }
        for word in &found {
            if is_late() || self.texts_with(word.clone())? > 0 {
                return Ok(found);
            }
        }
        let bare = unaccented(prefix);
        let letters = ('a'..='ώ').map(String::from).filter(|it| bare.starts_with(&*unaccented(it)));
        for letter in letters.take_while(|_| !is_late()) {
            let all = self.words(&Pattern::Prefix(letter))?;
            found.extend(all.into_iter().filter(|word| unaccented(word).starts_with(&*bare)));
        }
        Ok(found)
    }

    /// The words that may have a typing error. A digit makes another number or code, not an error.
    fn unknown(&self, keywords: &[Keyword]) -> Result<Vec<String>, Error> {
        let stored = self.stored();
        let mut unknown = Vec::new();
        for Keyword { word, forms, .. } in keywords {
            if unknown.len() < CORRECTED_MAX
                && (ONE_ERROR_CHARS_MIN..=CORRECTED_CHARS_MAX).contains(&word.chars().count())
                && !word.contains(char::is_numeric)
                && !stored.has_any(forms)?
                && self.recent_passages(forms).is_empty()
            {
                unknown.push(word.clone());
            }
        }
        Ok(unknown)
    }

    /// The most common of the words with the fewest errors. People seldom mistype the first letter.
    fn nearest(&self, typed: &str, is_late: IsLate<'_>) -> Result<Option<Keyword>, Error> {
        let with_umlauts = typed.replace("ae", "ä").replace("oe", "ö").replace("ue", "ü");
        if with_umlauts != typed && self.texts_with(with_umlauts.clone())? > 0 {
            return Ok(Keyword::of(&with_umlauts));
        }
        let letters = Vec::from_iter(typed.chars());
        let errors_max = if letters.len() >= TWO_ERRORS_CHARS_MIN { 2 } else { 1 };
        for errors in 1..=errors_max {
            let mut best = None;
            let mut most = 0;
            for word in self.words(&Pattern::Fuzzy(letters.clone(), errors))? {
                if word.chars().next() != typed.chars().next()
                    || word.contains(char::is_numeric)
                    || is_late()
                {
                    continue;
                }
                let texts = self.texts_with(word.clone())?;
                if texts > most {
                    most = texts;
                    best = Some(word);
                }
            }
            if let Some(best) = best {
                return Ok(Keyword::of(&best));
            }
        }
        Ok(None)
    }

    /// The matching words of all texts, also of hidden and deleted ones.
    fn words(&self, pattern: &Pattern) -> Result<BTreeSet<String>, Error> {
        let mut found = self.index.store.words(&self.index.tenant, pattern)?;
        let units = self.index.recent.values().flatten().flat_map(|text| text.units.iter());
        for unit in units.filter(|unit| unit.level == Level::Text) {
            found.extend(unit.matches(pattern).map(str::to_owned));
        }
        Ok(found)
    }

    fn texts_with(&self, word: String) -> Result<usize, Error> {
        let postings = self.index.postings(&Pattern::Word(word))?;
        Ok(postings.iter().filter(|posting| !self.hidden.contains(&posting.unit.key)).count())
    }
}

//! Names the references to clauses that Word has renumbered. They are not rewritten: an export must read as its
//! version, and a typed number may mean another contract.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;

use structure::clauses::Alignment;

use super::align::{self, Span};
use super::original::Original;
use crate::docx::trace::Kind;
use crate::xml::{Tree, is_among};

const NAMES: &str = "clause subclause sub-clause section subsection article paragraph § §§";
const JOINERS: &str = "and or to through";
/// The note is a header of a response.
const NAMED_MAX: usize = 10;
const NUMBER_BYTES_MAX: usize = 24;

/// A paragraph that Word numbers.
struct Clause<'a> {
    label: Range<usize>,
    /// As a reference has it, such as `2.1(a)`.
    number: String,
    words: &'a str,
    bookmarks: Vec<String>,
}

struct Reference<'a> {
    bytes: Range<usize>,
    clause: &'a Clause<'a>,
}

/// A note on the references of `old` that `new` still has, although their clause has another number or is gone. Both
/// files are read with their tracked changes accepted.
pub(super) fn note(old: &[u8], new: &[u8]) -> Option<String> {
    let old = Original::read(old).ok()?;
    let spans = align::spans(&old.trace.tokens, &old.text)?;
    let before = clauses(&old, &spans);
    let all = typed(&old.text, &before).into_iter().chain(fields(&old, &spans, &before));
    // A field knows its clause, so it replaces the guess from its text.
    let references: BTreeMap<_, _> = all.map(|it| (it.bytes.start, it)).collect();
    if references.is_empty() {
        return None;
    }
    let new = Original::read(new).ok()?;
    let after = clauses(&new, &align::spans(&new.trace.tokens, &new.text)?);
    let by_place: HashMap<_, _> = after.iter().map(|it| (it.label.start, it)).collect();
    let [old_wordings, new_wordings] = [&before, &after].map(|all| by_unique_words(all));
    let alignment = Alignment::new(&old.text, &new.text);
    let stays = |bytes: &Range<usize>| {
        new.text.get(alignment.map(bytes.clone())) == old.text.get(bytes.clone())
    };
    let mut stale = Vec::new();
    for Reference { clause, .. } in references.values().filter(|it| stays(&it.bytes)) {
        let place = alignment.map(clause.label.clone());
        let same =
            new_wordings.get(clause.words).filter(|_| old_wordings.contains_key(clause.words));
        match same.or_else(|| by_place.get(&place.start).filter(|_| !place.is_empty())) {
            Some(now) if now.number != clause.number => {
                stale.push(format!("{} (now {})", clause.number, now.number));
            }
            None if !stays(&clause.label) => stale.push(format!("{} (deleted)", clause.number)),
            Some(_) | None => {}
        }
    }
    listed(stale)
}

fn listed(mut stale: Vec<String>) -> Option<String> {
    let mut seen = HashSet::new();
    stale.retain(|entry| seen.insert(entry.clone()));
    if stale.len() > NAMED_MAX {
        let others = stale.split_off(NAMED_MAX).len();
        stale.push(format!("and {others} more"));
    }
    (!stale.is_empty())
        .then(|| format!("check the references to these clauses: {}", stale.join(", ")))
}

fn clauses<'a>(file: &'a Original<'_>, spans: &[Span<'_>]) -> Vec<Clause<'a>> {
    let mut clauses = Vec::new();
    let mut parent = "";
    for span in spans.iter().filter(|span| span.source.start == 0) {
        let Some(token) = span.token.filter(|token| token.kind == Kind::Label) else { continue };
        let label = file.text[span.bytes.clone()].trim_end();
        let Some(own) = label.split_whitespace().next_back().and_then(number) else { continue };
        let is_item = own.starts_with('(');
        parent = if is_item { parent } else { own };
        let bookmarks = file.element(token).all("bookmarkStart");
        clauses.push(Clause {
            label: span.bytes.start..span.bytes.start + label.len(),
            number: if is_item { format!("{parent}{own}") } else { own.to_owned() },
            words: file.text[span.bytes.end..].lines().next().unwrap_or_default(),
            bookmarks: bookmarks
                .filter_map(|it| Some(it.attribute("name")?.into_owned()))
                .collect(),
        });
    }
    clauses
}

/// Finds a clause that has moved, which an alignment takes for a deleted one.
fn by_unique_words<'a>(clauses: &'a [Clause<'a>]) -> HashMap<&'a str, &'a Clause<'a>> {
    let mut all = HashMap::new();
    for clause in clauses {
        all.entry(clause.words).and_modify(|only| *only = None).or_insert(Some(clause));
    }
    all.into_iter().filter_map(|(words, only)| Some((words, only?))).collect()
}

/// The beginning of a word that may be a number, without the punctuation of its sentence. It is in ASCII.
fn number(word: &str) -> Option<&str> {
    let head =
        word.split(|sign: char| !sign.is_ascii_alphanumeric() && !".()".contains(sign)).next()?;
    let head = head.trim_end_matches('.');
    let is_unpaired = head.matches(')').count() > head.matches('(').count();
    let number = head.strip_suffix(')').filter(|_| is_unpaired).unwrap_or(head);
    (1..=NUMBER_BYTES_MAX).contains(&number.len()).then_some(number)
}

/// The numbers in phrases such as `clauses 2.1(a) and 3`. Of two clauses with one number, the first is meant.
fn typed<'a>(text: &str, clauses: &'a [Clause<'a>]) -> Vec<Reference<'a>> {
    let by_number: HashMap<_, _> = clauses.iter().rev().map(|it| (&*it.number, it)).collect();
    let find = |number: &str| {
        let parents = number.rmatch_indices('(').map(|(at, _)| &number[..at]);
        std::iter::once(number).chain(parents).find_map(|it| by_number.get(it).copied())
    };
    let mut references = Vec::new();
    let mut expects_number = false;
    let mut end = 0;
    for piece in text.split_inclusive(char::is_whitespace) {
        let start = end;
        end += piece.len();
        let found = number(piece).filter(|_| expects_number).and_then(|number| {
            Some(Reference { bytes: start..start + number.len(), clause: find(number)? })
        });
        let word = piece.trim_end().trim_start_matches('(').to_lowercase();
        let goes_on = found.is_some() || expects_number && is_among(JOINERS, &word);
        expects_number = (goes_on || is_among(NAMES, word.trim_end_matches('s')))
            && !piece.ends_with(['\n', '\t'])
            && !word.ends_with('.');
        references.extend(
            found.filter(|it| !it.clause.label.contains(&start) && !names_a_law(&text[end..])),
        );
    }
    references
}

/// Whether the words after a number are like `of the Companies Act`.
fn names_a_law(rest: &str) -> bool {
    const TITLE_WORDS_MAX: usize = 6;
    let title = rest.strip_prefix("of the ").unwrap_or_default().split_whitespace();
    let mut words = title.take(TITLE_WORDS_MAX).take_while(|it| it.starts_with(char::is_uppercase));
    words.any(|word| is_among("Act Code Regulation Directive", word.trim_end_matches(['.', ','])))
}

/// The results of the fields that show the number of a clause.
fn fields<'a>(
    file: &Original<'_>,
    spans: &[Span<'_>],
    clauses: &'a [Clause<'a>],
) -> Vec<Reference<'a>> {
    let marked = clauses.iter().flat_map(|it| it.bookmarks.iter().map(move |name| (name, it)));
    let by_bookmark: HashMap<_, _> = marked.collect();
    let results: Vec<_> = file.trees.iter().map(results).collect();
    let reference = |span: &Span<'_>| {
        let token = span.token?;
        let clause = by_bookmark.get(results[token.part].get(&token.node)?)?;
        Some(Reference { bytes: span.bytes.clone(), clause })
    };
    spans.iter().filter_map(reference).collect()
}

/// The bookmark of each such field, by the index of the first text of its result.
fn results(tree: &Tree) -> HashMap<usize, String> {
    let mut results = HashMap::new();
    let mut code = String::new();
    for element in tree.top().descendants() {
        match element.name() {
            "fldChar" if !element.has("fldCharType", "separate") => code.clear(),
            "fldSimple" => code = element.attribute("instr").unwrap_or_default().into_owned(),
            "instrText" => code += &element.text(),
            // Word may begin a result with a mark of direction, in a run of its own.
            "t" if !code.is_empty() && element.text().contains(char::is_alphanumeric) => {
                if let ["REF", name, switches @ ..] = &*Vec::from_iter(code.split_whitespace())
                    && switches.iter().any(|switch| is_among(r"\r \n \w", switch))
                {
                    results.insert(element.index(), (*name).to_owned());
                }
                code.clear();
            }
            _ => {}
        }
    }
    results
}

//! Brings a kept file up to the text of a version, without tracked changes.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use structure::clauses;
use structure::diff::Hunk;

use super::original::Original;
use super::redline::{Fate, Redline, Side};
use super::{Basis, Exported, Unfit, align, check, compare, formatted, incoming, plain};

/// After this time, the rest of two texts counts as one change.
pub(super) const TIME_LIMIT: Duration = Duration::from_secs(5);

/// A DOCX without tracked changes.
pub(super) type Materialized = Exported;

/// The source of the numbers where a file and a text differ in nothing else.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Numbers {
    /// Those of the text, even if they have to be typed.
    Stated,
    /// Those that Word counts. A text lags behind them when only some changes of a comparison are accepted.
    Counted,
}

/// A DOCX that reads as `text`, apart from white space and the numbers that Word counts. It is plain if `file` is empty.
pub(super) fn materialize(file: &[u8], basis: &Basis, text: &str) -> Result<Materialized, Unfit> {
    let mut redline = Redline::new([(text, Fate::Kept)], Vec::new());
    redline.replace_forbidden();
    if file.is_empty() {
        return Ok(plain::write(&redline)?);
    }
    let file = basis.settled(file)?;
    let mut text = redline.text(Side::New);
    if basis.accepted.is_some() {
        text = with_margins_of(&Original::read(&file)?, &text).unwrap_or(text);
    }
    formatted::apply(&file, basis.numbers(), &text)
}

/// A text with the headers and footers of a file, if it has the same lines there. Accepted changes can reorder them, or
/// make two equal, which are then read once; neither is an edit.
fn with_margins_of(file: &Original<'_>, text: &str) -> Option<String> {
    let is_margin = |part: usize| {
        file.trees[part].top().children().any(|root| matches!(root.name(), "hdr" | "ftr"))
    };
    let spans = align::spans(&file.trace.tokens, &file.text)?;
    let first = spans.iter().find(|span| span.token.is_some_and(|it| is_margin(it.part)))?;
    let (body, margins) = file.text.split_at(first.bytes.start);
    let wanted = distinct_lines(margins);
    let tail_start = |text: &str| {
        let lines = text.split_inclusive('\n').rev();
        let tail = lines.take_while(|line| distinct_lines(line).is_subset(&wanted));
        text.len() - tail.map(str::len).sum::<usize>()
    };
    // The body may end with lines that a header has too.
    let shared = body[tail_start(body)..].trim();
    let tail = text[tail_start(text)..].trim_start().strip_prefix(shared)?;
    let head = &text[..text.len() - tail.len()];
    let gap = &body[body.trim_end().len()..];
    (distinct_lines(tail) == wanted).then(|| [head.trim_end(), gap, margins].concat())
}

fn distinct_lines(text: &str) -> BTreeSet<&str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).collect()
}

impl Basis {
    /// The file with the changes of a comparison decided.
    pub(super) fn settled<'a>(&self, file: &'a [u8]) -> Result<Cow<'a, [u8]>, Unfit> {
        match &self.accepted {
            Some(accepted) => Ok(compare::settle(file, accepted)?.into()),
            None => Ok(file.into()),
        }
    }

    pub(super) fn numbers(&self) -> Numbers {
        if self.accepted.is_some() { Numbers::Counted } else { Numbers::Stated }
    }
}

/// The changes that lead from the tokens of a file to a text; `None` if there are none.
pub(super) fn difference(
    original: &mut Original<'_>,
    numbers: Numbers,
    new: &str,
) -> Result<Option<Redline>, Unfit> {
    let deadline = Instant::now() + TIME_LIMIT;
    let old = match numbers {
        Numbers::Stated => original.text.clone(),
        Numbers::Counted => adopt_numbers(original, new, deadline)?,
    };
    if old == new {
        return Ok(None);
    }
    let hunks = joined(clauses::hunks(&old, new, deadline), &old);
    if numbers == Numbers::Counted {
        // The reader trims empty lines and cells at the end of the body, and accepted changes move that end.
        let is_layout = |[from, to]: &Hunk| {
            let both = [&old[from.clone()], &new[to.clone()]];
            both.iter().all(|it| it.trim_matches(['\n', '\t']).is_empty())
                && incoming::is_spacing(&old, from, both[1])
        };
        let needed: Vec<_> = hunks.iter().filter(|it| !is_layout(it)).cloned().collect();
        let is_changed = !needed.is_empty();
        let redline = redline(&old, new, needed);
        if check::lines(&redline.text(Side::New)).eq(check::lines(new)) {
            return Ok(is_changed.then_some(redline));
        }
    }
    Ok(Some(redline(&old, new, hunks)))
}

fn redline(old: &str, new: &str, hunks: Vec<Hunk>) -> Redline {
    let mut pieces = Vec::new();
    let mut done = 0;
    for [deleted, inserted] in hunks {
        pieces.push((&old[done..deleted.start], Fate::Kept));
        done = deleted.end;
        pieces.extend([(&old[deleted], Fate::Deleted(0)), (&new[inserted], Fate::Inserted(0))]);
    }
    pieces.push((&old[done..], Fate::Kept));
    let mut redline = Redline::new(pieces, Vec::new());
    redline.replace_forbidden();
    redline
}

/// Joins the changes that only a space separates.
fn joined(mut hunks: Vec<Hunk>, old: &str) -> Vec<Hunk> {
    hunks.dedup_by(|next, last| {
        let is_adjacent = &old[last[0].end..next[0].start] == " ";
        if is_adjacent {
            last[0].end = next[0].end;
            last[1].end = next[1].end;
        }
        is_adjacent
    });
    hunks
}

/// Gives the counted tokens the numbers that `new` has for them, and returns the text of the tokens. Typed numbers
/// stay, because a change of them is a change of the file.
fn adopt_numbers(
    original: &mut Original<'_>,
    new: &str,
    deadline: Instant,
) -> Result<String, Unfit> {
    let old = format!("{}\n", original.text);
    let spans = align::spans(&original.trace.tokens, &old).ok_or(Unfit::Unusual)?;
    let is_number = |span: &&align::Span<'_>| {
        span.source.start == 0 && span.token.is_some_and(|token| token.kind.is_counted())
    };
    let places: Vec<_> = spans.iter().filter(is_number).map(|span| span.bytes.clone()).collect();
    let of_lines = clauses::relabelled(&original.text, new, deadline);
    // A cell has its paragraphs on one line, so their numbers are mere words to a comparison of texts.
    let of_cells = LazyCell::new(|| {
        let mut hunks = clauses::hunks(&original.text, new, deadline);
        hunks.retain(|[from, to]| is_numeral(&old[from.clone()]) && is_numeral(&new[to.clone()]));
        hunks
    });
    let counted = original.trace.tokens.iter_mut().filter(|token| token.kind.is_counted());
    let mut text = String::new();
    let mut done = 0;
    for (token, place) in counted.zip(places) {
        let within = |hunks: &[Hunk]| {
            let next = hunks.get(hunks.partition_point(|[old, _]| old.start < place.start));
            next.filter(|[old, _]| old.end <= place.end).cloned()
        };
        let found = within(&of_lines).or_else(|| token.is_in_row.then(|| within(&of_cells))?);
        let Some([from, to]) = found else { continue };
        let number = &new[to];
        token.text.replace_range(from.start - place.start..from.end - place.start, number);
        text.extend([&old[done..from.start], number]);
        done = from.end;
    }
    Ok(text + &original.text[done..])
}

/// Whether a word is like `2.1`, `b` or `iv`.
fn is_numeral(word: &str) -> bool {
    let is_made_of = |signs: &str| word.chars().all(|sign| signs.contains(sign));
    word.starts_with(|sign: char| sign.is_ascii_alphanumeric())
        && (word.len() == 1 || ["0123456789.", "ivxl", "IVXL"].into_iter().any(is_made_of))
}

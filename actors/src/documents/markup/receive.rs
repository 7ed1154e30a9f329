//! Adds the changes and comments of the other side's file. A file brings back what was sent in it, and that is not added
//! again.

use std::collections::BTreeSet;
use std::ops::Range;

use protocol::documents::markup::{Comment, Markup, Message, Part, Round, Signature, Suggestion};
use structure::ranges::Edits;

use super::{fit, follow};

/// Word keeps a date only to the minute.
const MINUTE_BYTES: usize = "2026-01-31T12:00".len();
const MISSING: &str = "their file lacks these open suggestions, so they have declined or changed them, or never got them";
const AGREED: &str = "they have accepted these suggestions";

/// `theirs` refers to `base`. Returns the ids of what is new.
pub(in crate::documents) fn receive(
    markup: &mut Markup,
    text: &str,
    mut theirs: Markup,
    base: &str,
    by: &Signature,
) -> Vec<u32> {
    fit(&mut theirs, base);
    if base != text {
        follow(&mut theirs, &Edits::between(base, text), text);
    }
    let first = markup.last_id + 1;
    let number = markup.rounds.last().map_or(1, |last| last.number.saturating_add(1));
    markup.rounds.extend(theirs.rounds.pop().map(|it| Round {
        number,
        date: by.date.clone(),
        ..it
    }));
    let sign = |stated: &mut Signature| {
        let date = if stated.date.is_empty() { &by.date } else { &stated.date }.clone();
        *stated = Signature { name: stated.name.take(), date, is_from_file: true, ..by.clone() };
    };
    let mut agreed = Vec::new();
    for mut new in theirs.suggestions {
        sign(&mut new.by);
        new.source.iter_mut().for_each(|source| source.round = number);
        agreed.extend(add_suggestion(markup, text, new));
    }
    note_answers(markup, &agreed);
    let mut met = BTreeSet::new();
    for mut new in theirs.comments {
        new.messages.iter_mut().for_each(|message| sign(&mut message.by));
        add_comment(markup, Comment { round: Some(number), ..new }, &mut met);
    }
    (first..=markup.last_id).collect()
}

/// Tells what their file has done with the suggestions that were open before it. A refusal leaves no mark in a file.
fn note_answers(markup: &mut Markup, agreed: &[u32]) {
    let Some(round) = markup.rounds.last_mut() else { return };
    let is_missing = |it: &&Suggestion| it.is_open() && it.round() != Some(round.number);
    let missing: Vec<u32> = markup.suggestions.iter().filter(is_missing).map(|it| it.id).collect();
    for (answer, ids) in [(MISSING, &missing[..]), (AGREED, agreed)] {
        if !ids.is_empty() {
            let ids: Vec<String> = ids.iter().map(u32::to_string).collect();
            round.notes.push(format!("{answer}: {}", ids.join(", ")));
        }
    }
}

/// Returns the id of a known suggestion that they have accepted in Word.
fn add_suggestion(markup: &mut Markup, text: &str, new: Suggestion) -> Option<u32> {
    let is_same = |known: &&mut Suggestion| {
        known.round() != new.round()
            && known.is_open()
            && known.parts.len() == new.parts.len()
            && known
                .parts
                .iter()
                .zip(&new.parts)
                .all(|(one, other)| have_same_effect(text, [one, other]))
    };
    let Some(known) = markup.suggestions.iter_mut().find(is_same).filter(|_| new.is_open()) else {
        let id = markup.next_id();
        markup.suggestions.push(Suggestion { id, ..new });
        return None;
    };
    // A suggestion that they have accepted in Word is no secret edit.
    let [was_untracked, is_untracked] =
        [&known.source, &new.source].map(|it| it.as_ref().is_some_and(|it| it.is_untracked));
    known.parts = new.parts;
    known.source = new.source;
    known.source.iter_mut().for_each(|source| source.is_untracked = was_untracked);
    (is_untracked && !was_untracked).then_some(known.id)
}

fn have_same_effect(text: &str, parts: [&Part; 2]) -> bool {
    let [one, other] = parts.map(|part| &part.anchor.range);
    let both = one.start.min(other.start)..one.end.max(other.end);
    let [one, other] = parts.map(|Part { anchor, replacement }| {
        [&text[both.start..anchor.range.start], replacement, &text[anchor.range.end..both.end]]
    });
    one.into_iter().flat_map(str::bytes).eq(other.into_iter().flat_map(str::bytes))
}

/// Adds a comment, or its new replies to the thread that it repeats. `met` has the messages that the file had so far.
fn add_comment(markup: &mut Markup, mut new: Comment, met: &mut BTreeSet<u32>) {
    let Markup { last_id, suggestions, comments, .. } = markup;
    let numbered = |message: Message| {
        *last_id += 1;
        Message { id: *last_id, ..message }
    };
    let reasons = suggestions.iter_mut().map(|it| (it.id, it.range(), &mut it.messages));
    let shared =
        comments.iter_mut().filter(|it| it.messages.first().is_some_and(|it| !it.is_internal));
    let threads = shared.map(|it| (it.id, it.anchor.range.clone(), &mut it.messages));
    let same = threads.chain(reasons).filter(|(_, range, known)| {
        // LibreOffice saves each reply as a comment of its own.
        known.iter().any(|sent| !met.contains(&sent.id) && repeats(&new, range, sent))
    });
    let Some((id, _, known)) =
        same.min_by_key(|(_, range, _)| range.start.abs_diff(new.anchor.range.start))
    else {
        new.messages = new.messages.into_iter().map(numbered).collect();
        let id = new.messages.first().map_or(0, |first| first.id);
        met.extend(new.messages.iter().map(|it| it.id));
        return comments.push(Comment { id, ..new });
    };
    for sent in known.iter().filter(|it| !it.is_internal) {
        if let Some(at) = new.messages.iter().position(|it| have_same_words(it, sent))
            && met.insert(sent.id)
        {
            new.messages.remove(at);
        }
    }
    let has_news = !new.messages.is_empty();
    for message in new.messages.into_iter().map(numbered) {
        met.insert(message.id);
        known.push(message);
    }
    if let Some(comment) = comments.iter_mut().find(|it| it.id == id) {
        // The list hides resolved comments, so a new reply reopens its comment.
        comment.is_resolved &= !has_news;
    }
}

/// Names do not count, because firms remove them from files.
fn repeats(new: &Comment, range: &Range<usize>, sent: &Message) -> bool {
    let touches = range.start <= new.anchor.range.end && new.anchor.range.start <= range.end;
    new.messages.first().is_some_and(|first| {
        !sent.is_internal
            && (touches || first.by.date.get(..MINUTE_BYTES) == sent.by.date.get(..MINUTE_BYTES))
            && have_same_words(first, sent)
    })
}

fn have_same_words(one: &Message, other: &Message) -> bool {
    one.text.split_whitespace().eq(other.text.split_whitespace())
}

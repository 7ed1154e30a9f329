//! The rules of suggestions and comments, as pure functions. A refused change may leave its markup half changed, so the
//! caller drops it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use protocol::documents::markup::{
    Anchor, Comment, MARKUP_BYTES_MAX, Markup, Message, NewMark, Part, Participant, State,
    Suggestion, Verdict,
};
use protocol::documents::{Place, Unit};

use super::edit;

mod accept;
mod follow;
mod receive;
#[cfg(test)]
mod tests;

pub use accept::{Accepted, accept, compatible};
pub use follow::fit;
pub(super) use follow::follow;
pub(super) use receive::receive;

/// Decided suggestions without messages that a document keeps.
const DECIDED_KEPT: usize = 2_000;

/// Why a change of the markup is refused. Clients see the messages.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    #[error("entry {0} {1}")]
    Entry(usize, &'static str),
    #[error("the document has no {1} {0}")]
    Missing(u32, &'static str),
    #[error("suggestion {0} {1}")]
    Suggestion(u32, &'static str),
    #[error("the text would be too long")]
    TooLong,
    #[error("only an editor may do that")]
    Forbidden,
}

/// Adds marks, and returns their ids.
pub(super) fn add(
    markup: &mut Markup,
    text: &str,
    marks: Vec<NewMark>,
    unit: Unit,
    caller: &Participant,
) -> Result<Vec<u32>, Misfit> {
    let located = locate(text, &marks, unit)?;
    let signed = |message: &Message, id| Message { id, by: caller.by.clone(), ..message.clone() };
    let mut ids = Vec::new();
    for (mark, ranges) in marks.into_iter().zip(located) {
        for range in ranges {
            let id = markup.next_id();
            let anchor = Anchor::at(text, range);
            ids.push(id);
            match &mark {
                NewMark::Suggestion { replacement, reason, .. } => {
                    let messages = reason.iter().map(|it| signed(it, markup.next_id())).collect();
                    let parts = vec![Part { anchor, replacement: replacement.clone() }];
                    let by = caller.by.clone();
                    markup.suggestions.push(Suggestion {
                        id,
                        parts,
                        by,
                        messages,
                        ..Suggestion::default()
                    });
                }
                NewMark::Comment(_, message) => {
                    let messages = vec![signed(message, id)];
                    markup.comments.push(Comment { id, anchor, messages, ..Comment::default() });
                }
                NewMark::Reply(to, message) => {
                    let missing = Misfit::Missing(*to, "comment or suggestion");
                    // The replies to an internal comment are hidden with it.
                    let is_comment = markup.comments.iter().any(|it| it.id == *to);
                    let messages = thread(markup, *to, caller).ok_or(missing)?;
                    let mut reply = signed(message, id);
                    reply.is_internal |=
                        !is_comment && messages.iter().any(|it| it.id == *to && it.is_internal);
                    messages.push(reply);
                }
            }
        }
    }
    Ok(ids)
}

/// The ranges of each mark. A reply has one without a meaning.
fn locate(text: &str, marks: &[NewMark], unit: Unit) -> Result<Vec<Vec<Range<usize>>>, Misfit> {
    let place = |mark: &NewMark| match mark {
        NewMark::Suggestion { place, .. } | NewMark::Comment(place, _) => {
            (place.clone(), String::new())
        }
        NewMark::Reply(..) => (Place::End, String::new()),
    };
    let located = edit::locate(text, &Vec::from_iter(marks.iter().map(place)), unit);
    let mut all = Vec::new();
    let mut bytes = 0;
    for (mark, ranges) in marks.iter().zip(located) {
        let wrong = |cause| Misfit::Entry(all.len() + 1, cause);
        let ranges = ranges.map_err(|unfit| wrong(in_words(unfit.reason)))?;
        bytes += ranges.iter().map(|range| range.len() + mark.bytes()).sum::<usize>();
        if bytes > MARKUP_BYTES_MAX {
            return Err(wrong("brings more text than the markup of a document may have"));
        }
        if let NewMark::Suggestion { replacement, .. } = mark
            && ranges.iter().all(|range| text[range.clone()] == *replacement)
        {
            return Err(wrong("would change nothing"));
        }
        all.push(ranges);
    }
    Ok(all)
}

fn in_words(reason: &str) -> &'static str {
    match reason {
        "target_missing" => "names words that the text does not have, or not so often",
        "target_ambiguous" => "names words that the text has more than once: give an occurrence",
        "old_differs" => "names words that are no longer at this place",
        "out_of_range" => "has a range that does not fit the text",
        _ => "names too many places",
    }
}

/// The messages of the suggestion or the comment to which an id belongs.
fn thread<'a>(
    markup: &'a mut Markup,
    id: u32,
    caller: &Participant,
) -> Option<&'a mut Vec<Message>> {
    let comments = markup.comments.iter_mut().filter(|it| caller.sees_comment(it));
    let suggestions = markup.suggestions.iter_mut().map(|it| (it.id, &mut it.messages));
    let mut all = comments.map(|it| (it.id, &mut it.messages)).chain(suggestions);
    let is_named = |message: &Message| message.id == id && caller.sees(message);
    all.find(|(own, messages)| *own == id || messages.iter().any(is_named)).map(|(_, it)| it)
}

/// The effect of some verdicts.
#[derive(Debug, Default)]
pub(super) struct Decided {
    pub(super) changed: Vec<u32>,
    /// The suggestions that [`accept`] must now apply.
    pub(super) accepted: BTreeSet<u32>,
}

pub(super) fn decide(
    markup: &mut Markup,
    verdicts: &BTreeMap<u32, Verdict>,
    caller: &Participant,
) -> Result<Decided, Misfit> {
    let mut decided = Decided::default();
    for (&id, &verdict) in verdicts {
        let has_changed = match markup.suggestions.iter_mut().find(|it| it.id == id) {
            Some(suggestion) => decide_suggestion(suggestion, verdict, caller)?,
            None if verdict == Verdict::Delete => delete(markup, id, caller)?,
            None => decide_comment(markup, id, verdict, caller)?,
        };
        decided.changed.extend(has_changed.then_some(id));
        decided.accepted.extend((has_changed && verdict == Verdict::Accept).then_some(id));
    }
    Ok(decided)
}

fn decide_suggestion(
    suggestion: &mut Suggestion,
    verdict: Verdict,
    caller: &Participant,
) -> Result<bool, Misfit> {
    let is_own = caller.has_made(&suggestion.by)
        && suggestion.state.decider().is_none_or(|by| caller.has_made(by));
    if !caller.may_edit && (verdict == Verdict::Accept || !is_own) {
        return Err(Misfit::Forbidden);
    }
    let refuse = |cause| Err(Misfit::Suggestion(suggestion.id, cause));
    suggestion.state = match (verdict, &suggestion.state) {
        (Verdict::Resolve | Verdict::Delete, _) => {
            return refuse("is no comment: accept or reject it");
        }
        (Verdict::Accept, State::Accepted(_))
        | (Verdict::Reject, State::Rejected(_))
        | (Verdict::Reopen, State::Undecided) => return Ok(false),
        (_, State::Accepted(_)) => return refuse("is already accepted"),
        (Verdict::Accept, State::Rejected(_)) => return refuse("is rejected: reopen it first"),
        (Verdict::Accept, _) if !suggestion.is_open() => {
            return refuse("is outdated, because its words have changed");
        }
        (Verdict::Accept, _) => State::Accepted(caller.by.clone()),
        (Verdict::Reject, _) => State::Rejected(caller.by.clone()),
        (Verdict::Reopen, _) => State::Undecided,
    };
    Ok(true)
}

fn decide_comment(
    markup: &mut Markup,
    id: u32,
    verdict: Verdict,
    caller: &Participant,
) -> Result<bool, Misfit> {
    if matches!(verdict, Verdict::Accept | Verdict::Reject) {
        return Err(Misfit::Missing(id, "suggestion"));
    }
    let comment = markup.comments.iter_mut().find(|it| it.id == id && caller.sees_comment(it));
    let comment = comment.ok_or(Misfit::Missing(id, "comment"))?;
    if !caller.may_edit && !caller.has_made(&comment.messages[0].by) {
        return Err(Misfit::Forbidden);
    }
    let is_resolved = verdict == Verdict::Resolve;
    Ok(std::mem::replace(&mut comment.is_resolved, is_resolved) != is_resolved)
}

/// Deletes a reply, or a comment with its replies.
fn delete(markup: &mut Markup, id: u32, caller: &Participant) -> Result<bool, Misfit> {
    if id > markup.last_id {
        return Err(Misfit::Missing(id, "comment"));
    }
    let is_whole = markup.comments.iter().any(|it| it.id == id);
    let Some(messages) = thread(markup, id, caller) else { return Ok(false) };
    let stays = |message: &Message| !is_whole && message.id != id;
    if !caller.may_edit && !messages.iter().all(|it| stays(it) || caller.has_made(&it.by)) {
        return Err(Misfit::Forbidden);
    }
    messages.retain(stays);
    markup.comments.retain(|it| it.id != id);
    Ok(true)
}

/// Drops the oldest decided suggestions, so that they never fill a document.
pub(super) fn prune(markup: &mut Markup) {
    let is_done = |it: &Suggestion| it.state != State::Undecided && it.messages.is_empty();
    let done = markup.suggestions.iter().rev().filter(|it| is_done(it));
    if let Some(last) = done.map(|it| it.id).nth(DECIDED_KEPT) {
        markup.suggestions.retain(|it| it.id > last || !is_done(it));
    }
}

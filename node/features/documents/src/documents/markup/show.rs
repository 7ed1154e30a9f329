//! The markup of a document as one caller sees it.

use api::documents::{Replacement, TextRange};
use api::markup::{self as shown, CommentMessage, SuggestionState};
use protocol::documents::markup::{Comment, Markup, Message, Part, Participant, State, Suggestion};
use protocol::documents::{Document, Unit};

use super::names::Names;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum States {
    Open,
    All,
}

pub(super) struct View {
    pub(super) caller: Participant,
    pub(super) names: Names,
    pub(super) unit: Unit,
    pub(super) states: States,
}

impl View {
    pub(super) fn show(
        &self,
        document: &Document,
        mut markup: Markup,
        text: &str,
    ) -> shown::Markup {
        actors::documents::markup::fit(&mut markup, text);
        let Markup { mut suggestions, mut comments, rounds, .. } = markup;
        let shows_all = self.states == States::All;
        suggestions.retain(|it| shows_all || it.state == State::Undecided);
        suggestions.sort_by_key(|it| (it.range().start, it.range().end));
        comments.retain(|it| self.caller.sees_comment(it) && (shows_all || !it.is_resolved));
        comments.sort_by_key(|it| it.anchor.range.start);
        let files = document.markup.iter().flat_map(|stored| &stored.files);
        let rounds = rounds.into_iter().zip(files).map(|(round, files)| shown::Round {
            number: round.number,
            base_version: round.base_version,
            file_name: files.theirs.name.clone(),
            received_at: round.date,
            notes: round.notes,
        });
        let mut shown = shown::Markup {
            version: document.version,
            suggestions: suggestions.into_iter().map(|it| self.suggestion(it)).collect(),
            comments: comments.into_iter().map(|it| self.comment(it)).collect(),
            rounds: rounds.collect(),
        };
        self.convert_offsets(&mut shown, text);
        shown
    }

    fn suggestion(&self, stored: Suggestion) -> shown::Suggestion {
        let change = |Part { anchor, replacement }| Replacement {
            range: TextRange { start: anchor.range.start, end: anchor.range.end },
            old: anchor.words,
            replacement,
        };
        shown::Suggestion {
            id: stored.id,
            state: match stored.state {
                State::Undecided if stored.is_open() => SuggestionState::Open,
                State::Undecided => SuggestionState::Outdated,
                State::Accepted(_) => SuggestionState::Accepted,
                State::Rejected(_) => SuggestionState::Rejected,
            },
            author: self.names.author(&stored.by),
            entered_by: self.names.entered_by(&stored.by),
            mine: self.caller.has_made(&stored.by),
            round: stored.round(),
            untracked: stored.source.as_ref().is_some_and(|it| it.is_untracked),
            moved: stored.source.is_some_and(|it| it.is_move),
            decided_by: stored.state.decider().map(|by| self.names.author(by)),
            created_at: stored.by.date,
            changes: stored.parts.into_iter().map(change).collect(),
            messages: self.messages(stored.messages),
        }
    }

    fn comment(
        &self,
        Comment { id, anchor, awaited, is_resolved, round, messages }: Comment,
    ) -> shown::Comment {
        shown::Comment {
            id,
            range: TextRange { start: anchor.range.start, end: anchor.range.end },
            quote: awaited.unwrap_or(anchor.words),
            gone: anchor.is_gone,
            resolved: is_resolved,
            round,
            messages: self.messages(messages),
        }
    }

    fn messages(&self, all: Vec<Message>) -> Vec<CommentMessage> {
        let show = |Message { id, by, text, is_internal }| CommentMessage {
            id,
            author: self.names.author(&by),
            entered_by: self.names.entered_by(&by),
            mine: self.caller.has_made(&by),
            created_at: by.date,
            text,
            internal: is_internal,
        };
        all.into_iter().filter(|it| self.caller.sees(it)).map(show).collect()
    }

    /// Turns bytes into the caller's unit, in one pass over the text.
    fn convert_offsets(&self, shown: &mut shown::Markup, text: &str) {
        let changes = shown.suggestions.iter_mut().flat_map(|it| &mut it.changes);
        let ranges = changes
            .map(|it| &mut it.range)
            .chain(shown.comments.iter_mut().map(|it| &mut it.range));
        let mut offsets: Vec<_> = ranges.flat_map(|it| [&mut it.start, &mut it.end]).collect();
        offsets.sort_unstable();
        let mut bytes = 0;
        let mut units = 0;
        for offset in offsets {
            units += self.unit.count(&text[bytes..*offset]);
            bytes = std::mem::replace(offset, units);
        }
    }
}

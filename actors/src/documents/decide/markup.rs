//! Reads, changes and stores the markup of a document.

use api::markup::MarkupResult;
use protocol::documents::markup::{
    Decisions, MARKS_MAX, MARKUP_BYTES_MAX, Marking, Markup, NewMark, NewRound, Participant,
    ROUNDS_KEPT, RoundFiles, Signature, StoredMarkup, Verdict, date_of,
};
use protocol::documents::{
    Action, Denial, Document, DocumentRole, Happening, Origin, Place, Splice,
};
use protocol::prices::Meter;
use protocol::records::Write;
use raft::background::compute;
use structure::ranges::Edits;

use super::{Decider, Decision, Failure, SEARCHED_BYTES_MAX, reading};
use crate::documents::edit;
use crate::documents::markup::{self, Accepted, Misfit};
use crate::indexes::unless_lost;
use crate::owner_request::OwnerError;

/// The precision with which the splices of a version show its edits.
#[derive(Clone, Copy)]
pub(super) enum Precision {
    Exact,
    /// One splice reaches from the first to the last difference, and its equal ends may be chance.
    Rough,
}

/// The markup of a document while it is changed.
#[derive(Default)]
struct Draft {
    markup: Markup,
    files: Vec<RoundFiles>,
    ids: Vec<u32>,
    accepted: Option<Accepted>,
}

impl From<Misfit> for Failure {
    fn from(misfit: Misfit) -> Self {
        if misfit == Misfit::Forbidden {
            return Self::Denied(Denial::Role(DocumentRole::Editor));
        }
        Self::Unfit(misfit.to_string())
    }
}

impl Decider<'_> {
    pub(super) async fn mark(
        &self,
        mut document: Document,
        marking: Marking,
        decision: &mut Decision,
    ) -> Result<(), Failure> {
        let _memory = self.hold_text(&document).await?;
        let text = unless_lost(self.blobs.of(self.tenant).text(document.text.blob).await)?;
        let text = text.ok_or(OwnerError::ContentLost { document: document.id })?;
        let draft = self.draft(&document).await?;
        self.check_marking(&document, &draft.markup, &marking)?;
        if let Marking::Receive(new) = &marking {
            decision.writes.extend(self.note_upload(document.id, new.upload.clone())?);
        }
        let by = Signature {
            actor: self.author.to_owned(),
            user: self.user.map(|user| user.id.clone()),
            date: date_of(self.now),
            ..Signature::default()
        };
        let caller = Participant { by, may_edit: document.check(self.user, Action::Edit).is_ok() };
        let version = document.version + 1;
        let may_grow = !matches!(marking, Marking::Decide(_));
        let change = move || draft.changed(&text, marking, caller, version);
        let Draft { mut markup, files, ids, accepted } = compute(usize::MAX, change).await??;
        if !self.is_held(&document) {
            markup::prune(&mut markup);
        }
        let json = serde_json::to_vec(&markup)?;
        if may_grow {
            check_size(&markup, &json)?;
        }
        let marks = self.new_blobs.put(self.grant()?, json.into()).await?;
        let before = document.markup.replace(Box::new(StoredMarkup { marks, files }));
        match accepted {
            Some(Accepted { text, undo }) => {
                decision.writes.extend(
                    self.set_text(&mut document, text, &undo, Origin::default(), None).await?,
                );
                decision.writes.push(Write::Meter(Meter::Redlines, 1));
            }
            None => decision.writes.push(Write::put(&document)?),
        }
        if before != document.markup {
            decision.writes.extend(document.event(Happening::Marked, self.protocol));
        }
        decision.changed.markup = Some(MarkupResult { version: document.version, ids });
        Ok(())
    }

    fn check_marking(
        &self,
        document: &Document,
        markup: &Markup,
        marking: &Marking,
    ) -> Result<(), Failure> {
        match marking {
            Marking::Add { marks, .. } => {
                let searches = |mark: &&NewMark| {
                    matches!(
                        mark,
                        NewMark::Suggestion { place: Place::Target(_), .. }
                            | NewMark::Comment(Place::Target(_), _)
                    )
                };
                let got = document.text.blob.bytes * marks.iter().filter(searches).count() as u64;
                Failure::check("bytes of the document times its targets", SEARCHED_BYTES_MAX, got)
            }
            Marking::Receive(_) => document.check(self.user, Action::Edit).map_err(Failure::Denied),
            Marking::Decide(Decisions { verdicts, count }) => {
                if verdicts.values().any(|&it| it == Verdict::Delete) && self.is_held(document) {
                    return Err(Failure::Unfit(
                        "a legal hold keeps the comments of this document".to_owned(),
                    ));
                }
                let now = markup.rounds.last().map(|it| (it.number, it.accepted.len()));
                if count.as_ref().is_some_and(|it| Some((it.round, it.accepted)) != now) {
                    // Another decision came between the count and the lock. A repeated request counts again.
                    return Err(OwnerError::Overloaded { group: self.group.id() }.into());
                }
                Ok(())
            }
        }
    }

    /// Moves the markup to a new text. `undo` leads back to the text of the document.
    pub(super) async fn follow_markup(
        &self,
        document: &mut Document,
        text: &str,
        undo: &[Splice],
        precision: Precision,
    ) -> Result<(), Failure> {
        if document.markup.is_none() || undo.is_empty() {
            return Ok(());
        }
        let Some(old) = edit::apply(text, undo) else { return Ok(()) };
        let Draft { mut markup, files, .. } = Box::pin(self.draft(document)).await?;
        let new = text.to_owned();
        let hunks = reading::hunks(undo);
        let follow = move || {
            let edits = match precision {
                Precision::Exact => Edits::new(&old, &new, hunks),
                Precision::Rough => Edits::between(&old, &new),
            };
            markup::fit(&mut markup, &old);
            markup::follow(&mut markup, &edits, &new);
            serde_json::to_vec(&markup)
        };
        let json = compute(usize::MAX, follow).await??;
        let marks = self.new_blobs.put(self.grant()?, json.into()).await?;
        document.markup = Some(Box::new(StoredMarkup { marks, files }));
        Ok(())
    }

    /// Markup that no replica has any more must not freeze its document, so it counts as empty.
    async fn draft(&self, document: &Document) -> Result<Draft, Failure> {
        let Some(stored) = &document.markup else { return Ok(Draft::default()) };
        let markup = unless_lost(self.blobs.of(self.tenant).json(stored.marks).await)?;
        Ok(markup.map_or_else(Draft::default, |markup| Draft {
            markup,
            files: stored.files.clone(),
            ..Draft::default()
        }))
    }
}

impl Draft {
    fn changed(
        mut self,
        text: &str,
        marking: Marking,
        mut caller: Participant,
        version: u64,
    ) -> Result<Self, Misfit> {
        let markup = &mut self.markup;
        markup::fit(markup, text);
        match marking {
            Marking::Add { marks, unit, author } => {
                // A commenter may belong to the other side, and must not sign for us.
                caller.by.name = author.filter(|_| caller.may_edit);
                self.ids = markup::add(markup, text, marks, unit, &caller)?;
            }
            Marking::Decide(Decisions { verdicts, count }) => {
                let decided = markup::decide(markup, &verdicts, &caller)?;
                self.ids = decided.changed;
                if !decided.accepted.is_empty() {
                    let counted = count.as_ref().map(|it| it.text.as_str());
                    self.accepted =
                        Some(markup::accept(markup, text, &decided.accepted, version, counted)?);
                }
            }
            Marking::Receive(new) if is_known(&new, markup, &self.files) => {}
            Marking::Receive(new) => {
                self.ids = markup::receive(markup, text, new.markup, &new.base, &caller.by);
                self.files.push(new.files);
                if self.files.len() > ROUNDS_KEPT {
                    self.files.remove(0);
                    markup.rounds.remove(0);
                }
            }
        }
        Ok(self)
    }
}

fn check_size(markup: &Markup, json: &[u8]) -> Result<(), Failure> {
    let marks = markup.suggestions.len() + markup.messages().count();
    Failure::check(
        "suggestions, comments and replies of a document",
        MARKS_MAX as u64,
        marks as u64,
    )?;
    Failure::check("bytes of the markup of a document", MARKUP_BYTES_MAX as u64, json.len() as u64)
}

fn is_known(new: &NewRound, markup: &Markup, files: &[RoundFiles]) -> bool {
    let base = new.markup.rounds.first().filter(|_| new.is_base_chosen).map(|it| it.base_version);
    markup.rounds.iter().zip(files).any(|(round, files)| {
        files.theirs.sha256 == new.files.theirs.sha256
            && base.is_none_or(|it| it == round.base_version)
    })
}

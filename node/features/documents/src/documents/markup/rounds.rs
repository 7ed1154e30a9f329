//! The work of a parser on the other side's files: their changes, and the numbers of clauses after a decision.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use base::grant::Grant;
use base::shares::compute;
use fetch::parsers;
use formats::export::{self, Proposal, Received, Thread};
use formats::process::Request;
use jobs::uploads::{Handling, Ocr, file_text, unreadable};
use protocol::documents::markup::{
    Anchor, Comment, Count, Markup, Message, NewRound, Part, Round, RoundFiles, Signature, Source,
    Suggestion, Verdict,
};
use protocol::documents::{Action, Document, File};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use structure::clauses;
use web::app::{App, denied};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::error::{Problem, internal};
use web::memory::READ_WAIT;
use web::query::Consistency;

use super::bodies::Receive;
use super::stored::{self, StoredBasis};
use crate::documents::fields::AUTHOR_CHARS_MAX;
use crate::documents::history::{DIFFS, text_at};
use crate::documents::{content_of, stored_document};

const POINTER: &str = "/file_id";
const OTHER_SIDE: &str = "The other side";
const COUNT_TIME: Duration = Duration::from_secs(2);

/// Compares an uploaded file with the version that it answers.
pub(super) async fn compare(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    grant: Grant,
    id: DocumentId,
    asked: &Receive,
) -> Result<NewRound, Problem> {
    let tenant = caller.tenant;
    let document = editable(app, caller, id).await?;
    let base_version = asked.base_version.unwrap_or(document.version);
    if base_version > document.version {
        return Err(Problem::invalid("/base_version", "is later than the current version"));
    }
    let handling = Handling { keeps_file: true, ocr: Ocr::Off };
    let read = file_text(app, &caller.viewpoint(), grant, &asked.file_id, handling).await?;
    caller.check_size(1, read.text.len() as u64)?;
    let theirs = read.origin.file.filter(|file| !file.is_other_format);
    let theirs = theirs
        .ok_or_else(|| Problem::invalid(POINTER, "must be a Word file (DOCX) of at most 32 MiB"))?;

    let _turn = DIFFS.take(tenant, 1, READ_WAIT).await?;
    let base = text_at(app, tenant, &document, base_version).await?.text;
    let basis =
        StoredBasis::of(&document, &stored::read(app, tenant, &document).await?, base_version);
    let mut body = Vec::new();
    let ours = basis.append(app, tenant, &document, &mut body).await?;
    body.extend_from_slice(&app.system.blobs.of(tenant).get(theirs.blob).await?);
    let request = Request::Receive(export::Receive { ours, text: base.clone() });
    let Received { comparison, changes, threads, notes } =
        parsers::call(grant, request, body.into())
            .await
            .map_err(|error| unreadable(POINTER, &error))?;

    let comparison = if comparison.is_empty() {
        None
    } else {
        Some(app.system.blobs.put(grant, comparison).await?)
    };
    let reader = Reader { base: &base, unnamed: asked.author.as_deref().unwrap_or(OTHER_SIDE) };
    let threads = threads.into_iter().filter(|it| !it.messages.is_empty());
    let markup = Markup {
        last_id: 0,
        suggestions: changes.into_iter().map(|it| reader.suggestion(it)).collect(),
        comments: threads.map(|it| reader.comment(it)).collect(),
        rounds: vec![Round { base_version, notes, ..Round::default() }],
    };
    Ok(NewRound {
        files: RoundFiles { theirs, comparison },
        upload: RecordKey::parse(&asked.file_id).ok(),
        base,
        is_base_chosen: asked.base_version.is_some(),
        markup,
    })
}

/// Turns what a parser has found into marks.
struct Reader<'a> {
    base: &'a str,
    unnamed: &'a str,
}

impl Reader<'_> {
    fn suggestion(
        &self,
        Proposal { ids, parts, author, date, is_untracked, is_move }: Proposal,
    ) -> Suggestion {
        let part = |it: export::Part| Part {
            anchor: Anchor::at(self.base, it.range),
            replacement: it.replacement,
        };
        Suggestion {
            parts: parts.into_iter().map(part).collect(),
            by: self.signature(&author, date),
            source: Some(Source { round: 0, changes: ids, is_untracked, is_move }),
            ..Suggestion::default()
        }
    }

    fn comment(&self, Thread { range, quote, is_resolved, messages }: Thread) -> Comment {
        let message = |it: export::Message| Message {
            by: self.signature(&it.author, it.date),
            text: it.text,
            ..Message::default()
        };
        let anchor = Anchor::at(self.base, range);
        Comment {
            awaited: Some(quote).filter(|quote| !quote.is_empty() && *quote != anchor.words),
            anchor,
            is_resolved,
            messages: messages.into_iter().map(message).collect(),
            ..Comment::default()
        }
    }

    fn signature(&self, author: &str, date: String) -> Signature {
        let name = if author.trim().is_empty() { self.unnamed } else { author };
        let name = name.chars().filter(|sign| !sign.is_control()).take(AUTHOR_CHARS_MAX).collect();
        Signature { name: Some(name), date, ..Signature::default() }
    }
}

/// How Word numbers the clauses once changes of the newest round are accepted. `None` if the verdicts accept none, or
/// if somebody has numbered the text by hand.
pub(super) async fn count(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    grant: Grant,
    id: DocumentId,
    verdicts: &BTreeMap<u32, Verdict>,
) -> Result<Option<Count>, Problem> {
    if !verdicts.values().any(|&it| it == Verdict::Accept) {
        return Ok(None);
    }
    let tenant = caller.tenant;
    let document = editable(app, caller, id).await?;
    let Some(comparison) = document.markup.as_ref().and_then(|it| it.files.last()?.comparison)
    else {
        return Ok(None);
    };
    let _turn = DIFFS.take(tenant, 1, READ_WAIT).await?;
    let markup = stored::read(app, tenant, &document).await?;
    let Some(round) = markup.rounds.last() else { return Ok(None) };
    let before = round.accepted_in(document.version);
    let mut after = before.clone();
    for suggestion in &markup.suggestions {
        if verdicts.get(&suggestion.id) == Some(&Verdict::Accept)
            && suggestion.round() == Some(round.number)
        {
            after.extend(suggestion.source.iter().flat_map(|it| &it.changes));
        }
    }
    if after == before {
        return Ok(None);
    }
    let file = content_of(id, app.system.blobs.of(tenant).get(comparison).await)?;
    let settle = |accepted| parsers::call::<String>(grant, Request::Settle(accepted), file.clone());
    let refused = |error| unreadable("/accept", &error);
    let counted = settle(before).await.map_err(refused)?;
    let text = text_at(app, tenant, &document, document.version).await?.text;
    let agrees =
        move || clauses::recounted(&text, &counted, Instant::now() + COUNT_TIME).is_empty();
    if !compute(usize::MAX, agrees).await.map_err(internal)? {
        return Ok(None);
    }
    let text = settle(after).await.map_err(refused)?;
    Ok(Some(Count { round: round.number, accepted: round.accepted.len(), text }))
}

/// The warning for a file that is about to become the next version, if it tracks some of its edits and not others.
pub(in crate::documents) async fn untracked_note(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    grant: Grant,
    id: DocumentId,
    file: &File,
) -> Result<Option<String>, Problem> {
    let document = editable(app, caller, id).await?;
    let ours = text_at(app, caller.tenant, &document, document.version).await?;
    let theirs = app.system.blobs.of(caller.tenant).get(file.blob).await?;
    let found =
        parsers::call::<Vec<export::Part>>(grant, Request::Untracked(ours.text), theirs).await;
    let count = found.map_err(|error| unreadable(POINTER, &error))?.len();
    Ok((count > 0)
        .then(|| format!("the file also has edits that are not tracked (places: {count})")))
}

async fn editable(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    id: DocumentId,
) -> Result<Document, Problem> {
    let viewpoint = caller.viewpoint();
    let (document, _) = stored_document(app, &viewpoint, id, Consistency::Linearizable).await?;
    document.check(viewpoint.user(), Action::Edit).map_err(denied)?;
    Ok(document)
}

//! The changes between two versions, with the open suggestions and the comments for the other side, as a DOCX or a page.
//! Invariant: no internal message reaches a parser or a file.

use std::collections::BTreeSet;
use std::ops::Range;

use actors::documents::markup::{accept, compatible, fit};
use axum::body::Bytes;
use base::grant::Grant;
use base::shares::compute;
use fetch::parsers;
use formats::ReadError;
use formats::export::{self, Basis, Export, Exported, Revision, Thread};
use formats::process::Request;
use protocol::TenantId;
use protocol::admission::Demand;
use protocol::documents::Document;
use protocol::documents::markup::{Markup, Message, State};
use web::app::App;
use web::error::{Problem, internal};
use web::memory::READ_WAIT;

use super::download::{self, Download, Kind};
use super::versions::{History, Step};
use super::{Comments, ExportQuery, Format, compose, title};
use crate::documents::history::DIFFS;
use crate::documents::markup::names::{Names, PROGRAM};
use crate::documents::markup::stored::{self, StoredBasis};

/// An export whose files are not read yet.
struct Draft {
    export: Export,
    /// It has the exported suggestions as accepted in `version`.
    markup: Markup,
    version: u64,
    notes: Vec<String>,
}

pub(super) async fn write(
    app: &App,
    tenant: TenantId,
    document: &Document,
    wanted: ExportQuery,
) -> Result<Download, Problem> {
    // The turn bounds the memory of the texts, the edits and the files.
    let turn = DIFFS.take(tenant, 1, READ_WAIT).await?;
    let to = wanted.to.unwrap_or(document.version);
    let unnamed = (wanted.comments != Comments::All).then_some(PROGRAM);
    let history = History::read(app, tenant, document, wanted.from, to, unnamed).await?;
    let from = history.from;
    let markup = stored::read(app, tenant, document).await?;
    let signatures = markup.signatures().chain(history.signatures()).collect();
    let names = Names::of(app, tenant, signatures).await?;
    let title = title(document);
    let name = download::name(&title, from, to);
    let compose = move || (Draft::of(history, markup, to, &names, wanted), turn);
    let (draft, turn) = compute(usize::MAX, compose).await.map_err(internal)?;
    let Draft { mut export, markup, version, mut notes } = draft;
    if wanted.format == Format::Html {
        let write = move || (export::page(&title, &export.redline), turn);
        let (page, _) = compute(usize::MAX, write).await.map_err(internal)?;
        return Ok(Download { kind: Kind::Page, name, bytes: page.into(), notes });
    }
    let grant = app.grant(tenant, Demand::default()).await?;
    let [old, new] = [from, version].map(|it| StoredBasis::of(document, &markup, it));
    let is_other_file = new != old;
    let mut files = Vec::new();
    export.old = old.append(app, tenant, document, &mut files).await?;
    if is_other_file {
        export.new = Some(new.append(app, tenant, document, &mut files).await?);
    }
    let exported = docx(grant, export, files.into()).await.map_err(|error| refused(&error))?;
    notes.extend(exported.notes);
    Ok(Download {
        kind: Kind::Tracked(exported.formatting),
        name,
        bytes: exported.bytes.into(),
        notes,
    })
}

impl Draft {
    fn of(
        mut history: History,
        markup: Markup,
        version: u64,
        names: &Names,
        wanted: ExportQuery,
    ) -> Self {
        let mut draft = Self { export: Export::default(), markup, version, notes: Vec::new() };
        if wanted.to.is_none() {
            fit(&mut draft.markup, &history.new);
            let added = if wanted.has_suggestions {
                draft.add_suggestions(&mut history)
            } else {
                BTreeSet::new()
            };
            // The reason for a suggestion of ours would tell of it.
            draft.markup.suggestions.retain(|it| {
                it.source.is_some()
                    || matches!(it.state, State::Accepted(_))
                    || added.contains(&it.id)
            });
            if wanted.comments != Comments::None {
                draft.export.threads = threads(&draft.markup, names);
            }
        }
        if wanted.comments != Comments::All {
            draft.export.comments = export::Comments::Given;
            history.steps.iter_mut().for_each(|step| step.revision.comment = None);
        }
        let composed = compose::redline(&history, names);
        draft.export.redline = composed.redline;
        draft.notes.extend(composed.note);
        draft
    }

    /// Appends the version that accepting them would make, and returns their ids.
    fn add_suggestions(&mut self, history: &mut History) -> BTreeSet<u32> {
        let all = &self.markup.suggestions;
        let mut left_out = all.iter().filter(|it| it.state == State::Undecided).count();
        let open: BTreeSet<_> = all.iter().filter(|it| it.is_open()).map(|it| it.id).collect();
        let ids = compatible(&self.markup, &open);
        let mut added = BTreeSet::new();
        let mut after = self.markup.clone();
        if !ids.is_empty()
            && let Ok(accepted) = accept(&mut after, &history.new, &ids, self.version + 1, None)
        {
            self.markup = after;
            self.version += 1;
            history.new = accepted.text;
            history.steps.push(Step { revision: Revision::default(), undo: Some(accepted.undo) });
            self.notes
                .push(format!("open suggestions are among the tracked changes: {}", ids.len()));
            left_out -= ids.len();
            added = ids;
        }
        if left_out > 0 {
            self.notes.push(format!("suggestions are left out, because they are outdated or overlap earlier ones: {left_out}"));
        }
        added
    }
}

/// The comments for the other side. A reply to an internal comment would tell of it.
fn threads(markup: &Markup, names: &Names) -> Vec<Thread> {
    let thread = |range: Range<usize>, is_resolved, messages: &[Message]| {
        let shared = messages.iter().filter(|it| !it.is_internal).map(|it| export::Message {
            author: names.author(&it.by),
            date: it.by.date.clone(),
            text: it.text.clone(),
        });
        Thread { range, quote: String::new(), is_resolved, messages: shared.collect() }
    };
    let comments = markup
        .comments
        .iter()
        .filter(|it| it.messages.first().is_some_and(|first| !first.is_internal));
    let comments = comments.map(|it| thread(it.anchor.range.clone(), it.is_resolved, &it.messages));
    let reasons = markup.suggestions.iter().map(|it| thread(it.range(), false, &it.messages));
    comments.chain(reasons).filter(|it| !it.messages.is_empty()).collect()
}

async fn docx(grant: Grant, export: Export, files: Bytes) -> Result<Exported, ReadError> {
    let has_file = !files.is_empty();
    match parsers::call(grant, Request::Export(export.clone()), files).await {
        Err(ReadError::Time(_) | ReadError::Memory(_) | ReadError::Crashed(_)) if has_file => {
            let plain = Request::Export(Export { old: Basis::default(), new: None, ..export });
            let mut exported: Exported = parsers::call(grant, plain, Bytes::new()).await?;
            let note = "the formatting is lost: the original exceeds the limits of an export";
            exported.notes.insert(0, note.to_owned());
            Ok(exported)
        }
        outcome => outcome,
    }
}

fn refused(error: &ReadError) -> Problem {
    let problem = jobs::uploads::unreadable("", error);
    if matches!(error, ReadError::ShareUsed(_) | ReadError::Unavailable(_)) {
        return problem;
    }
    problem.detail(format!("no DOCX can be made of these versions, so ask for html: {error}"))
}

//! The output of an import: its documents on stdout, and a summary and warnings on stderr.

use std::collections::HashMap;
use std::io;

use client::documents::StoredDocument;
use serde::Serialize;

use super::plan::{Entry, Plan, Status};
use super::refusal::Refusal;
use crate::documents::files::is_pending;
use crate::failure::{Exit, Failure};
use crate::input;
use crate::output::Output;
use crate::unread::Report;

/// A document in the output.
#[derive(Serialize)]
#[serde(untagged)]
enum Row {
    Whole {
        #[serde(flatten)]
        document: Box<StoredDocument>,
        status: Status,
    },
    /// In a dry run, and if a stored document could not be read back.
    Brief {
        id: Option<String>,
        version: Option<u64>,
        external_id: Option<String>,
        title: Option<String>,
        status: Status,
    },
}

impl Row {
    fn whole(mut entry: Entry) -> Self {
        let Some(document) = entry.document.take() else { return Self::brief(entry) };
        let document =
            Box::new(StoredDocument { unread: document.unread.or(Some(entry.unread)), ..document });
        Self::Whole { document, status: entry.status }
    }

    fn brief(entry: Entry) -> Self {
        let Entry { id, version, external_id, title, status, document, .. } = entry;
        let title = title.or_else(|| document?.title);
        Self::Brief { id, version, external_id, title, status }
    }
}

/// Prints the documents that are stored or deleted, also after a failure.
pub(super) fn results(mut entries: Vec<Entry>, output: Output) -> io::Result<()> {
    let is_gone = |it: &Entry| {
        it.status == Status::Deleted
            || matches!(it.refusal, Some(Refusal::Undeletable | Refusal::Held))
    };
    let of_input = |all: &[Entry]| all.iter().filter(|it| !is_gone(it)).count();
    let all = of_input(&entries);
    entries.retain(|entry| entry.pending.is_none());
    let counts = counts(&entries);
    entries.retain(|entry| entry.refusal.is_none());
    let summary = format!("{} of {all} documents are stored: {counts}", of_input(&entries));
    let waiting = scans(&entries, output);
    let rows: Vec<_> = entries.into_iter().map(Row::whole).collect();
    output.items(&rows, &["id", "version", "characters", "collection", "title", "status"])?;
    output.note(&summary);
    if waiting > 0 {
        output.note(&format!("{waiting} of them wait for OCR, and are `pending` in `skep documents unread` until they are read"));
    }
    Ok(())
}

/// Prints the unread parts of the scans that wait for no OCR, and counts the others.
fn scans(entries: &[Entry], output: Output) -> usize {
    let all = entries
        .iter()
        .filter(|entry| entry.is_scan)
        .filter_map(|entry| Some((entry, entry.document.as_ref()?)));
    let (waiting, read): (Vec<_>, Vec<_>) = all.partition(|(_, document)| is_pending(document));
    for (entry, document) in read {
        let name = entry.external_id.as_ref().unwrap_or(&document.id);
        Report::default().print(name, document.unread.as_ref().unwrap_or(&entry.unread), output);
    }
    waiting.len()
}

/// Prints the path and the reason of each refused document on stderr, and returns these lines.
pub(super) fn name_refused(entries: &[Entry], output: Output) -> Vec<String> {
    let line = |it: &Entry| Some(format!("{}: {}", it.external_id.as_ref()?, it.refusal?));
    entries.iter().filter_map(line).inspect(|line| output.note(line)).collect()
}

/// Names the refused documents, and fails if there are any.
pub(super) fn refusals(entries: &[Entry], output: Output) -> Result<(), Failure> {
    let lines = name_refused(entries, output);
    let message = match lines.len() {
        0 => return Ok(()),
        _ if output.is_quiet() => input::listed(lines),
        1 => "1 document is refused".to_owned(),
        count => format!("{count} documents are refused"),
    };
    let hint = if entries.iter().any(|it| it.refusal == Some(Refusal::Held)) {
        "import without --prune until the hold is lifted"
    } else {
        "an owner of a document or an admin can give you a grant on it"
    };
    Err(Failure::new(Exit::Refused, message).with_hint(hint))
}

/// Prints the documents that an import would create, change or delete.
pub(super) fn dry_run(mut entries: Vec<Entry>, output: Output) -> io::Result<()> {
    let summary = format!("dry run, nothing was stored: {}", counts(&entries));
    entries.retain(|entry| entry.status != Status::Unchanged);
    let rows: Vec<_> = entries.into_iter().map(Row::brief).collect();
    output.items(&rows, &["status", "id", "external_id"])?;
    output.note(&summary);
    Ok(())
}

fn counts(entries: &[Entry]) -> String {
    let count = |status| entries.iter().filter(|entry| entry.status == status).count();
    let existing = match count(Status::Existing) {
        0 => String::new(),
        existing => format!(", {existing} existing (changed or not)"),
    };
    let renamed = match count(Status::Renamed) {
        0 => String::new(),
        renamed => format!(", {renamed} renamed"),
    };
    let refused = match count(Status::Refused) {
        0 => String::new(),
        refused => format!(", {refused} refused"),
    };
    format!(
        "{} created, {} changed, {} unchanged, {} deleted{renamed}{existing}{refused}",
        count(Status::Created),
        count(Status::Changed),
        count(Status::Unchanged),
        count(Status::Deleted)
    )
}

/// A warning if new documents repeat texts of documents that stay. That is the sign of an import from another working
/// directory, or of an earlier one without external ids.
pub(super) fn doubles(plan: &Plan) -> Option<String> {
    let named = plan.others.by_external_id.values().map(|it| (&it.sha256, &it.id));
    let others: HashMap<_, _> = named.chain(&plan.others.unnamed).collect();
    let created = plan.entries.iter().filter(|entry| entry.status == Status::Created);
    let mut doubled =
        created.filter_map(|it| others.get(&it.sha256).filter(|_| it.external_id.is_some()));
    let first = doubled.next()?;
    Some(format!(
        "warning: the collection has {} of the new texts already, under another external id or none, as in {first}; \
         ids are paths from the working directory, or from --base",
        1 + doubled.count()
    ))
}

//! The output of an import: its documents on stdout, and a summary and warnings on stderr.

use std::collections::HashMap;
use std::io;

use client::documents::StoredDocument;
use serde::Serialize;

use super::plan::{Entry, Plan, Status};
use crate::output::Output;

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
        let document = Box::new(StoredDocument { unread: Some(entry.unread), ..document });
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
    let of_input = |all: &[Entry]| all.iter().filter(|it| it.status != Status::Deleted).count();
    let all = of_input(&entries);
    entries.retain(|entry| entry.pending.is_none());
    let summary =
        format!("{} of {all} documents are stored: {}", of_input(&entries), counts(&entries));
    let rows: Vec<_> = entries.into_iter().map(Row::whole).collect();
    output.items(&rows, &["id", "version", "characters", "collection", "title", "status"])?;
    output.note(&summary);
    Ok(())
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
    format!(
        "{} created, {} changed, {} unchanged, {} deleted{existing}",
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

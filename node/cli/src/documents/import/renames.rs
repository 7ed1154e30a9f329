//! Files that have another path than at the last import. Their documents keep their ids, versions and grants.

use std::collections::{HashMap, VecDeque};

use client::ClientError;
use client::documents::{Ocr, StoredDocument};
use formats::title_of;

use super::known::Remote;
use super::names::file_of_row;
use super::plan::{Entry, Plan, Status};
use crate::documents::calls::{is_unknown_to_node, patiently};

/// Gives each new file the document of a missing one with the same content.
pub(super) fn find(plan: &mut Plan, is_missing: impl Fn(&str) -> bool) {
    let is_new = |entry: &Entry| {
        entry.status == Status::Created
            && entry.external_id.as_deref().is_some_and(|id| file_of_row(id).is_none())
    };
    if !plan.entries.iter().any(is_new) {
        return;
    }
    let mut missing = HashMap::<String, VecDeque<String>>::new();
    for (id, document) in &plan.others.by_external_id {
        if file_of_row(id).is_none() && !plan.coverage.contains_key(id) && is_missing(id) {
            missing.entry(content_of(document).clone()).or_default().push_back(id.clone());
        }
    }
    for entry in plan.entries.iter_mut().filter(|entry| is_new(entry)) {
        let original = entry.pending.as_ref().and_then(|pending| pending.original.as_ref());
        let content = original.map_or(&entry.sha256, |original| &original.sha256);
        let Some(ids) = missing.get_mut(content) else { continue };
        // Of several copies, the one with the same name has moved with its folder.
        let name = |id: &str| id.rsplit('/').next().map(str::to_owned);
        let same_name =
            ids.iter().position(|id| name(id) == entry.external_id.as_deref().and_then(name));
        let Some(document) = ids
            .remove(same_name.unwrap_or(0))
            .and_then(|id| plan.others.by_external_id.remove(&id))
        else {
            continue;
        };
        entry.status = Status::Renamed;
        entry.id = Some(document.id.clone());
        entry.version = Some(document.version);
        entry.document = Some(document);
    }
}

fn content_of(document: &StoredDocument) -> &String {
    let kept = document.file.as_ref().map(|file| &file.sha256);
    document.source_sha256.as_ref().or(kept).unwrap_or(&document.sha256)
}

/// Renames the documents. If one cannot be, its file becomes a new document.
pub(super) async fn apply(remote: Remote<'_>, entries: &mut [Entry]) -> Result<(), ClientError> {
    for entry in entries.iter_mut().filter(|entry| entry.status == Status::Renamed) {
        let (Some(before), Some(external_id)) = (entry.document.take(), &entry.external_id) else {
            continue;
        };
        // A title that a person has chosen stays.
        let old_name = title_of(before.external_id.as_deref().unwrap_or_default());
        let is_default = before
            .title
            .as_ref()
            .is_none_or(|title| title.ends_with(&old_name) || old_name.ends_with(title));
        let title = entry.title.as_deref().filter(|_| is_default);
        match patiently(remote.output, || {
            remote.client.rename_document(&before.id, external_id, title, entry.version)
        })
        .await
        {
            Ok(renamed) => {
                entry.title = None;
                entry.version = Some(renamed.version);
                // As for any other file, its text replaces later edits unless it is a scan.
                let has_its_text = renamed.sha256 == entry.sha256 && !entry.is_scan
                    || renamed.ocr.is_some() && remote.options.ocr != Some(Ocr::Again);
                entry.pending.take_if(|_| {
                    has_its_text && (!remote.options.restricted || renamed.restricted == Some(true))
                });
                entry.document = Some(renamed.body);
            }
            Err(error)
                if is_unknown_to_node(&error)
                    || matches!(error.status(), Some(403 | 404 | 409 | 412)) =>
            {
                entry.status = Status::Created;
                entry.id = None;
                entry.version = None;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

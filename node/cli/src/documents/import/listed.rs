//! Keeps the list of the refused files of a collection in step with an import.

use client::documents::ReportedFile;
use client::{ClientError, all_pages};
use protocol::documents::BATCH_DOCUMENTS_MAX;

use super::known::Remote;
use super::plan::Plan;
use crate::documents::calls::patiently;
use crate::input::short_id;

const REASON_CHARS_MAX: usize = 500;

/// Lists the files that the import has refused, and takes off those that it has stored or that are gone.
pub(super) async fn update(
    remote: Remote<'_>,
    plan: &Plan,
    is_missing: impl Fn(&str) -> bool,
) -> Result<(), ClientError> {
    let Remote { client, collection, options, output } = remote;
    let listed = all_pages(async |cursor| {
        patiently(output, || client.refused_files(collection, cursor)).await
    })
    .await;
    let listed = match listed {
        // The key may only write.
        Err(error) if error.status() == Some(403) => Vec::new(),
        listed => listed?,
    };
    let one_line =
        |reason: &String| short_id(reason.replace(char::is_control, " "), REASON_CHARS_MAX);
    let mut new: std::collections::BTreeMap<_, _> =
        plan.refused.iter().map(|(id, reason)| (id, one_line(reason))).collect();
    let mut files = Vec::new();
    for file in listed.into_iter().filter(|file| file.collection.as_deref() == collection) {
        let id = file.external_id;
        // The list does not tell whether an entry is restricted.
        if !options.restricted && new.get(&id) == Some(&file.reason) {
            new.remove(&id);
        } else if !new.contains_key(&id)
            && (plan.coverage.contains_key(&id) || plan.archives.contains(&id) || is_missing(&id))
        {
            files.push(ReportedFile { external_id: id, reason: None });
        }
    }
    files.extend(
        new.into_iter()
            .map(|(id, reason)| ReportedFile { external_id: id.clone(), reason: Some(reason) }),
    );
    for some in files.chunks(BATCH_DOCUMENTS_MAX) {
        patiently(output, || client.report_refused_files(collection, options.restricted, some))
            .await?;
    }
    Ok(())
}

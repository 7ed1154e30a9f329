//! `--prune`: the documents whose files or rows are gone. Invariant: in doubt, a document stays.

use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use client::ClientError;
use client::documents::DocumentRole;
use futures::future::join_all;

use super::known::Remote;
use super::names::{Names, file_of_row};
use super::plan::{Entry, Plan, Status};
use super::refusal::Refusal;
use super::sources::is_archive;
use crate::documents::calls::patiently;
use crate::failure::Failure;
use crate::input::Coverage;

const DELETIONS_AT_ONCE: usize = 8;

/// Decides whether the file with an external id is missing. `roots` are the resolved paths of the command.
pub(super) fn missing<'a>(
    plan: &Plan,
    names: &'a Names,
    roots: &'a [PathBuf],
) -> impl Fn(&str) -> bool + use<'a> {
    let roots: HashSet<&Path> = roots.iter().map(PathBuf::as_path).collect();
    let opened: HashSet<PathBuf> =
        plan.archives.iter().filter_map(|id| names.place_of(id)).collect();
    move |file_id| names.place_of(file_id).is_some_and(|place| is_missing(&place, &roots, &opened))
}

/// Takes the documents to delete out of the others of a plan.
pub(super) fn gone(plan: &mut Plan, is_missing: impl Fn(&str) -> bool) -> Vec<Entry> {
    let is_gone = |id: &str| {
        let file_of_row = file_of_row(id);
        let file_id = file_of_row.unwrap_or(id);
        match plan.coverage.get(file_id) {
            Some(Coverage::Whole) => true,
            // A table may have lost its last row, but a letter without text may be a scan of the same letter.
            Some(Coverage::Empty) => file_of_row.is_some(),
            Some(Coverage::Partial) => false,
            None => is_missing(file_id),
        }
    };
    let gone = plan.others.by_external_id.extract_if(.., |id, _| is_gone(id));
    let mut gone: Vec<_> = gone.map(|(_, document)| Entry::of(document, Status::Deleted)).collect();
    for entry in gone.iter_mut().filter(|entry| is_read_only(entry)) {
        entry.refuse(Refusal::Undeletable);
    }
    gone
}

fn is_read_only(entry: &Entry) -> bool {
    has_role(entry, DocumentRole::Viewer) || has_role(entry, DocumentRole::Commenter)
}

fn has_role(entry: &Entry, role: DocumentRole) -> bool {
    entry.document.as_ref().is_some_and(|document| document.my_role == Some(role))
}

/// Marks the deletions that a node would refuse to an editor. A user who edits by its role in the tenant may delete,
/// and one who edits by a grant may not. `my_role` is the same for both, so only the grants can tell.
pub(super) async fn foresee(remote: Remote<'_>, gone: &mut [Entry]) -> Result<(), ClientError> {
    let Remote { client, output, .. } = remote;
    let mut unsure: Vec<_> =
        gone.iter_mut().filter(|entry| has_role(entry, DocumentRole::Editor)).collect();
    if unsure.is_empty() {
        return Ok(());
    }
    let Some(user) = patiently(output, || client.me()).await?.body.user else { return Ok(()) };
    let check = async |entry: &mut Entry| {
        let id = entry.id.as_deref().unwrap_or_default();
        let access = match patiently(output, || client.document_access(id)).await {
            Ok(access) => access.body,
            Err(error) if error.status() == Some(404) => return Ok(()),
            Err(error) => return Err(error),
        };
        if access.grants.iter().any(|grant| grant.user == user.name)
            || access.groups.iter().any(|grant| user.groups.contains(&grant.group))
        {
            entry.refuse(Refusal::Undeletable);
        }
        Ok(())
    };
    for some in unsure.chunks_mut(DELETIONS_AT_ONCE) {
        let checked = join_all(some.iter_mut().map(|entry| check(entry))).await;
        checked.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

/// Whether a file was below one of the roots and no longer exists. The walk through a folder leaves out hidden names and
/// links, so only the file system can tell. The target of a broken link may be a disk that is not mounted.
fn is_missing(place: &Path, roots: &HashSet<&Path>, opened: &HashSet<PathBuf>) -> bool {
    if !place.ancestors().skip(1).any(|folder| roots.contains(folder)) {
        return false;
    }
    for path in place.ancestors() {
        match path.symlink_metadata() {
            Ok(found) if path == place => return found.is_dir(),
            // An archive that was damaged or left out may still have the file.
            Ok(_) if is_archive(path) && path.is_file() => return opened.contains(path),
            Ok(_) => return path.exists(),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            Err(_) => return false,
        }
    }
    false
}

/// Deletes documents and adds them to `done`, as it does the refused ones. One that has changed since the list was read stays.
pub(super) async fn delete(
    remote: Remote<'_>,
    gone: Vec<Entry>,
    done: &mut Vec<Entry>,
) -> Result<(), Failure> {
    let Remote { client, output, .. } = remote;
    let bar = output.bar(gone.len() as u64, "deleting");
    let bar = bar.with_finish(indicatif::ProgressFinish::AndClear);
    let delete = async |mut entry: Entry| {
        if entry.refusal.is_some() {
            return Ok(Some(entry));
        }
        let id = entry.id.as_deref().unwrap_or_default();
        match patiently(output, || client.delete_document(id, entry.version)).await {
            Err(error) if error.status() == Some(412) => {
                output.note(&format!("{id} is not deleted, because it changed during the import"));
                Ok(None)
            }
            Err(error) if error.status() != Some(404) => {
                entry.refuse(Refusal::of_deletion(&error).ok_or(error)?);
                Ok(Some(entry))
            }
            Ok(_) | Err(_) => Ok(Some(entry)),
        }
    };
    let mut left = gone.into_iter();
    let mut failure: Option<ClientError> = None;
    while left.len() > 0 && failure.is_none() {
        for deleted in join_all(left.by_ref().take(DELETIONS_AT_ONCE).map(&delete)).await {
            bar.inc(1);
            match deleted {
                Ok(entry) => done.extend(entry),
                Err(error) => failure = Some(error),
            }
        }
    }
    failure.map_or(Ok(()), |error| Err(error.into()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Of documents with these external ids, those that an import of `docs` deletes.
    fn pruned(ids: &[&str], coverage: &[(&str, Coverage)]) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        std::fs::create_dir_all(top.join("docs/folder")).unwrap();
        std::fs::write(top.join("docs/.hidden"), "text").unwrap();
        std::os::unix::fs::symlink("nowhere", top.join("docs/broken")).unwrap();
        let mut plan = Plan::default();
        plan.coverage.extend(coverage.iter().map(|(id, coverage)| ((*id).to_owned(), *coverage)));
        for id in ids {
            let document = json!({"id": "doc", "version": 1, "characters": 1, "sha256": "", "metadata": {},
                "created_at": "", "updated_at": "", "external_id": id});
            plan.others
                .by_external_id
                .insert((*id).to_owned(), serde_json::from_value(document).unwrap());
        }
        let names = Names::new(top.clone(), None).unwrap();
        let roots = [top.join("docs")];
        let is_missing = missing(&plan, &names, &roots);
        let gone = gone(&mut plan, is_missing);
        gone.into_iter().filter_map(|entry| entry.external_id).collect()
    }

    #[test]
    fn missing_files_are_pruned_with_their_rows() {
        let ids = ["docs/a.csv#2", "docs/a.txt", r"docs/caf\xE9", "docs/folder", "docs/old/b.txt"];
        assert_eq!(pruned(&ids, &[]), ids);
    }

    #[test]
    fn documents_outside_the_paths_stay() {
        let ids = ["a.txt", "docs", "docs2/a.txt", "docs/../a.txt", "/docs/a.txt", "customer#7"];
        assert_eq!(pruned(&ids, &[]), [""; 0]);
    }

    #[test]
    fn files_that_the_walk_leaves_out_stay() {
        let ids = ["docs/.hidden", "docs/.hidden#1", "docs/broken", "docs/broken/a.txt"];
        assert_eq!(pruned(&ids, &[]), [""; 0]);
    }

    #[test]
    fn rows_are_pruned_only_from_files_that_were_read_to_the_end() {
        let coverage = [("a", Coverage::Whole), ("b", Coverage::Partial), ("c", Coverage::Empty)];
        assert_eq!(pruned(&["a#3", "b", "b#3", "c", "c#1"], &coverage), ["a#3", "c#1"]);
    }
}

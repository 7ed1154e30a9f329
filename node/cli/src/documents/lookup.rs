//! Finds a document by its title or path. Invariant: a name that fits two documents chooses neither.

use std::path::Path;

use client::Client;
use client::documents::{DocumentFilter, StoredDocument};

use super::import::names::Names;
use super::printable;
use crate::failure::{Exit, Failure};

const PAGE_DOCUMENTS: usize = 1_000;
const CANDIDATES_SHOWN_MAX: usize = 20;

/// The id of the document with this id, whole title, external id or path. An id costs no request, so it works with a
/// key that may not list documents.
pub(super) async fn id_of(
    client: &Client,
    name: &str,
    collection: Option<&str>,
) -> Result<String, Failure> {
    if looks_like_id(name) {
        return Ok(name.to_owned());
    }
    match &Box::pin(candidates(client, name, collection)).await?[..] {
        [] => Err(unknown(name)),
        [only] => Ok(only.id.clone()),
        several => Err(ambiguous(name, several)),
    }
}

fn looks_like_id(name: &str) -> bool {
    name.strip_prefix("doc_").is_some_and(|rest| rest.chars().all(|it| it.is_ascii_alphanumeric()))
}

/// Reads the whole list, because a node looks an external id up in one collection only.
async fn candidates(
    client: &Client,
    name: &str,
    collection: Option<&str>,
) -> Result<Vec<StoredDocument>, Failure> {
    let imported_as = external_id_of(Path::new(name));
    let fits = |document: &StoredDocument| {
        document.title.as_deref() == Some(name)
            || document.external_id.as_deref() == Some(name)
            || imported_as.is_some() && document.external_id == imported_as
    };
    let filter =
        DocumentFilter { collection, limit: Some(PAGE_DOCUMENTS), ..DocumentFilter::default() };
    let mut found = Vec::new();
    let mut cursor: Option<String> = None;
    loop {
        let page = client.filter_documents(filter, cursor.as_deref()).await?.body;
        found.extend(page.data.into_iter().filter(fits));
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(found);
        }
    }
}

/// The external id that an import from the working directory gives a file.
fn external_id_of(path: &Path) -> Option<String> {
    Names::new(std::env::current_dir().ok()?, None).ok()?.of_file(path)
}

fn unknown(name: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("no document has the id, title or path {name:?}"))
        .with_hint(
            "a path begins at the folder of its import, and a row of a table is PATH#ROW\n\
             `skep documents list --title TEXT` finds a part of a title",
        )
}

fn ambiguous(name: &str, candidates: &[StoredDocument]) -> Failure {
    let mut lines = vec!["name one by its id:".to_owned()];
    lines.extend(candidates.iter().take(CANDIDATES_SHOWN_MAX).map(described));
    if candidates.len() > CANDIDATES_SHOWN_MAX {
        lines.push(format!("and {} more", candidates.len() - CANDIDATES_SHOWN_MAX));
    }
    let message = format!("{} documents have the title or path {name:?}", candidates.len());
    Failure::new(Exit::Usage, message).with_hint(lines.join("\n"))
}

fn described(document: &StoredDocument) -> String {
    let mut parts = vec![document.id.clone()];
    parts.extend(document.external_id.as_ref().or(document.title.as_ref()).cloned());
    parts.extend(document.collection.as_ref().map(|name| format!("in {name}")));
    parts.push(format!("changed {}", document.updated_at));
    printable(&parts.join("  "))
}

//! Finds the pages that a run does not need: those without text, and those that it has stored as they are. Their job
//! counts them as failed, so they are not billed.

use actors::task_lines::{Document, RunReading, StoredPages};
use actors::work::{TaskError, Worker, failed};
use api::extract::Extraction;
use protocol::Digest;
use protocol::documents::{self, ExternalId, Lineage};
use protocol::jobs::Assignment;
use protocol::records::{Collection, RecordId};

/// The `error` in the result of an unchanged page.
pub const UNCHANGED: &str = "unchanged: the page is stored as it is";

/// The unread parts without which a page is not stored, each with the `error` of its result.
const FATAL_GAPS: [(&str, &str); 3] = [
    ("redirect", "duplicate: the page only leads to another"),
    ("data", "incomplete: the site has failed on a request of the page"),
    ("scripts", "empty: the page needs scripts to show its text"),
];

/// A page as a run passes it on.
#[derive(Debug)]
pub struct PageText {
    pub title: Option<String>,
    pub content: String,
}

impl PageText {
    #[must_use]
    pub fn of(page: &Extraction) -> Self {
        let title = page.title.as_deref().map(formats::title_of);
        let mut content = page.content.clone().unwrap_or_default();
        // As a part of the text, the title is scanned and anonymized.
        if let Some(title) = title.as_ref().filter(|&title| !content.contains(title)) {
            content = format!("{title}\n\n{content}");
        }
        Self { title, content }
    }
}

/// The title of a text in which an anonymization may have replaced it.
#[must_use]
pub fn title_in(content: &str, title: String) -> String {
    if content.contains(&title) {
        return title;
    }
    formats::title_of(content.lines().next().unwrap_or_default())
}

/// The instructions for a document, if a run has submitted its job.
pub(super) fn of(task: Assignment, document: &Document) -> Option<&RunReading> {
    document.carried.as_ref()?.reading.as_ref().filter(|it| it.job == task.job.to_string())
}

/// The reason why the run of a page does not need it.
pub(super) async fn why_skipped(
    worker: &Worker,
    task: Assignment,
    document: &Document,
    page: &Extraction,
) -> Result<Option<&'static str>, TaskError> {
    let Some(reading) = of(task, document).filter(|_| page.source.fetched_at.is_some()) else {
        return Ok(None);
    };
    for (part, reason) in FATAL_GAPS {
        if page.unread.iter().any(|unread| unread.part == part) {
            return Ok(Some(reason));
        }
    }
    if !has_text(page.content.as_deref().unwrap_or(""), page.title.as_deref().unwrap_or("")) {
        return Ok(Some("empty: the page has no text"));
    }
    let Some(StoredPages { recipe, collections }) = &reading.stored else { return Ok(None) };
    let text = PageText::of(page);
    for collection in collections {
        let external = ExternalId::record(collection.as_ref(), &document.id);
        if !is_stored(worker, task, external, recipe, &text).await? {
            return Ok(None);
        }
    }
    Ok(Some(UNCHANGED))
}

/// Keeps the source and the targets of the links, which the run needs to continue a crawl.
pub(super) fn without_text(mut page: Extraction) -> Extraction {
    page.links.iter_mut().for_each(|link| link.text.clear());
    Extraction { title: None, byline: None, published_at: None, content: None, nodes: None, ..page }
}

fn has_text(content: &str, title: &str) -> bool {
    letters(content).next().is_some() && !letters(content).eq(letters(title))
}

/// Leaves out the marks of Markdown.
fn letters(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter(|character| character.is_alphanumeric())
}

/// Whether the same steps have made a document from the same text, and nobody has edited it since.
async fn is_stored(
    worker: &Worker,
    task: Assignment,
    external: RecordId,
    recipe: &str,
    text: &PageText,
) -> Result<bool, TaskError> {
    let external = find::<ExternalId>(worker, task, external).await?;
    let Some(ExternalId { document: id, .. }) = external else { return Ok(false) };
    let lineage = find::<Lineage>(worker, task, Lineage::record(id)).await?;
    let Some(Lineage { trail, .. }) = lineage else { return Ok(false) };
    let [read, .., stored] = trail.stages.as_slice() else { return Ok(false) };
    if trail.recipe.as_deref() != Some(recipe)
        || read.output_sha256 != Digest::of(&text.content).to_string()
    {
        return Ok(false);
    }
    let found = find::<documents::Document>(worker, task, documents::Document::record(id)).await?;
    let Some(document) = found.filter(|it| it.text.sha256 == stored.output_sha256) else {
        return Ok(false);
    };
    if document.title == text.title {
        return Ok(true);
    }
    let bytes = worker.blob(task, document.text.blob).await?;
    let content = String::from_utf8_lossy(&bytes);
    Ok(document.title == text.title.clone().map(|title| title_in(&content, title)))
}

async fn find<C: Collection>(
    worker: &Worker,
    task: Assignment,
    id: RecordId,
) -> Result<Option<C>, TaskError> {
    worker.record(task, id).await?.map(|record| record.value().map_err(failed)).transpose()
}

#[cfg(test)]
mod tests {
    use super::has_text;

    #[test]
    fn a_title_alone_is_no_text() {
        assert!(!has_text(" \n", "Prices"));
        assert!(!has_text("# Prices\n", "Prices"));
        assert!(has_text("# Prices\n\n5", "Prices"));
    }
}

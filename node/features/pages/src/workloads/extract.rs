//! Jobs of the type `extract`: the main content of each document, which is a URL, HTML or the text of a file.

use actors::cache::ScoredText;
use actors::task_lines::{self, Document, ResultSource};
use actors::work::workload::{Output, Workload};
use actors::work::{TaskError, Worker};
use api::extract::{Extraction, Format};
use api::jobs::Record;
use blobs::BLOB_BYTES_MAX;
use fetch::extract::{ExtractError, Options};
use fetch::outbound::parse_url;
use formats::ReadError;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::Digest;
use protocol::jobs::{Assignment, TaskResult};

use super::cause::reason_of;
use super::reading;
use super::retries::Retries;

pub(super) const OPTIONS: Options = Options {
    format: Format::Markdown,
    max_nodes: None,
    confidence: true,
    all_links: false,
    frames: false,
    uses_cache: true,
};
pub(super) const PAGES_AT_ONCE: usize = 2;

type PageResult = Result<Extraction, ExtractError>;

/// The workload of the job type `extract`.
#[derive(Debug)]
pub(crate) struct Extract;

impl Workload for Extract {
    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            let retries = Retries::new(worker, task);
            let pages = pages(&retries, &documents, OPTIONS, PAGES_AT_ONCE).await?;
            output(worker, task, documents, pages, BLOB_BYTES_MAX).await
        })
    }
}

/// One result for each document. A page that cannot be fetched or read fails alone.
pub(super) async fn pages(
    retries: &Retries<'_>,
    documents: &[Document],
    options: Options,
    at_once: usize,
) -> Result<Vec<PageResult>, TaskError> {
    let pages: Vec<_> = documents.iter().map(|one| page(retries, one, options)).collect();
    futures::stream::iter(pages).buffered(at_once).try_collect().await
}

async fn page(
    retries: &Retries<'_>,
    document: &Document,
    options: Options,
) -> Result<PageResult, TaskError> {
    if let Some(error) = &document.error {
        return Ok(Err(ExtractError::Unreadable(ReadError::NotText(error.clone()))));
    }
    let extractor = retries.extractor();
    let content = document.content.trim();
    if let Some(url) = parse_url(content).ok().filter(|_| !content.contains(char::is_whitespace)) {
        let render = reading::of(retries.task, document).map(|it| it.render).unwrap_or_default();
        return retries
            .run(Some(&url), || extractor.url_rendered(retries.grant(), content, options, render))
            .await;
    }
    let media_type =
        if is_html(content) { "text/html; charset=utf-8" } else { "text/plain; charset=utf-8" };
    let bytes = || document.content.clone().into();
    retries.run(None, || extractor.bytes(retries.grant(), bytes(), media_type, options)).await
}

/// Whether trimmed content is HTML. Markdown may also begin with a tag, but then it has a paragraph in Markdown syntax
/// or ends with one without tags. The parser recognizes a whole page whatever this returns.
fn is_html(content: &str) -> bool {
    const MARKDOWN: [&str; 9] = ["# ", "## ", "### ", "```", "- ", "* ", "1. ", "![", "[!["];
    if !content.starts_with('<') {
        return false;
    }
    let content = content.replace('\r', "").to_ascii_lowercase();
    // Code inside these elements may look like Markdown.
    let code = ["<pre", "<script", "<style"].into_iter().filter_map(|tag| content.find(tag)).min();
    let mut paragraphs = content[..code.unwrap_or(content.len())]
        .split("\n\n")
        .map(|part| part.trim_start_matches('\n'));
    let has_markdown = paragraphs.any(|part| MARKDOWN.iter().any(|mark| part.starts_with(*mark)));
    !has_markdown && content.rsplit_once("\n\n").is_none_or(|(_, last)| last.contains('<'))
}

/// Writes one result line for each document. A page that exceeds its share of `bytes_max` fails.
pub(super) async fn output(
    worker: &Worker,
    task: Assignment,
    documents: Vec<Document>,
    pages: Vec<PageResult>,
    bytes_max: usize,
) -> Result<Output, TaskError> {
    let mut counts = TaskResult::none(task.input);
    let line_bytes_max = bytes_max / documents.len().max(1);
    let mut lines = Vec::new();
    for (document, page) in documents.into_iter().zip(pages) {
        let units = protocol::windows::units(&document.content);
        let mut record = record(worker, task, document, page).await?;
        let mut line = task_lines::lines([&record]);
        if line.len() > line_bytes_max {
            "failed".clone_into(&mut record.status);
            record.error =
                Some(format!("too_large: the result has more than {line_bytes_max} bytes"));
            record.extraction = None;
            record.unread.clear();
            line = task_lines::lines([&record]);
        }
        if record.error.is_some() {
            counts.failed += units;
        } else {
            counts.done += units;
            counts.tokens += record.extraction.map_or(0, |page| page.tokens.extracted);
        }
        lines.extend_from_slice(&line);
    }
    Ok(Output { lines: lines.into(), counts, next: None })
}

async fn record(
    worker: &Worker,
    task: Assignment,
    document: Document,
    page: PageResult,
) -> Result<Record, TaskError> {
    let error = match &page {
        Ok(page) => reading::why_skipped(worker, task, &document, page).await?.map(str::to_owned),
        Err(error) => Some(reason_of(error)),
    };
    let sha256 = Digest::of(&document.content);
    let unscored = ScoredText { sha256, result: Err(String::new()), cached: false };
    let source = ResultSource::named("extract@1", "dom_smoothie");
    let bare = source.record(document.id.clone(), unscored, task.attempt);
    let record = Record { error, ..document.annotate(bare) };
    let Ok(mut page) = page else { return Ok(record) };
    if record.error.is_some() {
        return Ok(Record { extraction: Some(Box::new(reading::without_text(page))), ..record });
    }
    page.unread.splice(..0, record.unread.iter().cloned());
    let unread = page.unread.clone();
    Ok(Record { status: "done".to_owned(), extraction: Some(Box::new(page)), unread, ..record })
}

#[cfg(test)]
mod tests {
    use super::is_html;

    #[test]
    fn markdown_that_begins_with_a_tag_is_not_html() {
        assert!(!is_html("<img src=logo.png>\r\n\r\n# Bees\r\n\r\nThey hum.<br>"));
        assert!(!is_html("<!-- draft -->\n# Bees\n\nThey hum."));
        assert!(is_html("<p>Bees\n\n<p>hum"));
        assert!(is_html("<PRE>\n\n# a comment\n</PRE>"));
    }
}

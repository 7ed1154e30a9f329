//! Jobs of the type `extract`: the main content of each document, which is a URL, HTML or the text of a file.

use std::time::Duration;

use api::extract::{Extraction, Format};
use api::jobs::Record;
use formats::ReadError;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::Digest;
use protocol::jobs::{Assignment, TaskResult};
use tokio::time::Instant;

use super::{Document, InvalidInput, ModelTask, Output, TaskError, Worker, Workload};
use crate::admission::Grant;
use crate::blobs::BLOB_BYTES_MAX;
use crate::cache::ScoredText;
use crate::extract::{ExtractError, Options};
use crate::outbound::parse_url;
use crate::task_lines::{self, ResultSource};
use crate::work::text;

pub(super) const OPTIONS: Options =
    Options { format: Format::Markdown, max_nodes: None, confidence: true, all_links: false };
pub(super) const PAGES_AT_ONCE: usize = 2;
/// Time for which a page waits for a busy node before the attempt fails, and the pause between two tries.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);
const BUSY_PAUSE: Duration = Duration::from_millis(200);

type PageResult = Result<Extraction, ExtractError>;

/// The workload of the job type `extract`.
pub(super) struct Extract;

impl Workload for Extract {
    fn price_percent(&self) -> u16 {
        100
    }

    fn check(&self, _: ModelTask, _: &[Document]) -> Result<(), InvalidInput> {
        Ok(())
    }

    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            let pages = pages(worker, task, &documents, OPTIONS, PAGES_AT_ONCE).await?;
            Ok(output(task, documents, pages))
        })
    }
}

/// One result for each document. A page that cannot be fetched or read fails alone.
pub(super) async fn pages(
    worker: &Worker,
    task: Assignment,
    documents: &[Document],
    options: Options,
    at_once: usize,
) -> Result<Vec<PageResult>, TaskError> {
    let pages: Vec<_> = documents.iter().map(|one| page(worker, task, one, options)).collect();
    futures::stream::iter(pages).buffered(at_once).try_collect().await
}

async fn page(
    worker: &Worker,
    task: Assignment,
    document: &Document,
    options: Options,
) -> Result<PageResult, TaskError> {
    if let Some(error) = &document.error {
        return Ok(Err(ExtractError::Unreadable(ReadError::NotText(error.clone()))));
    }
    let (extractor, began) = (&worker.inner.extractor, Instant::now());
    let content = document.content.trim();
    let is_url = !content.contains(char::is_whitespace) && parse_url(content).is_ok();
    let media_type =
        if is_html(content) { "text/html; charset=utf-8" } else { "text/plain; charset=utf-8" };
    while began.elapsed() < BUSY_TIMEOUT {
        if !worker.change(task, |_| ()) {
            return Err(TaskError::Unwanted);
        }
        let page = if is_url {
            extractor.url(Grant::of_task(task), content, options).await
        } else {
            let bytes = document.content.clone().into();
            extractor.bytes(Grant::of_task(task), bytes, media_type, options).await
        };
        if !page.as_ref().is_err_and(ExtractError::is_busy) {
            return Ok(page);
        }
        tokio::time::sleep(BUSY_PAUSE).await;
    }
    Err(text(ExtractError::Busy))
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

/// Writes one result line for each document. A page that exceeds its share of the blob fails.
pub(super) fn output(task: Assignment, documents: Vec<Document>, pages: Vec<PageResult>) -> Output {
    let mut counts = TaskResult::none(task.input);
    let source = ResultSource::named("extract@1", "dom_smoothie");
    let line_bytes_max = BLOB_BYTES_MAX / documents.len().max(1);
    let lines = task_lines::lines_by(documents.into_iter().zip(pages), |(document, page), out| {
        let (sha256, units) =
            (Digest::of(&document.content), protocol::windows::units(&document.content));
        let why = match &page {
            Ok(_) => format!("too_large: the result has more than {line_bytes_max} bytes"),
            Err(error) => format!("{}: {error}", error.reason()),
        };
        let failure = ScoredText { sha256, result: Err(why), cached: false };
        let failed = source.record(document.id.clone(), failure, task.attempt);
        let failed = document.annotate(failed);
        let done = page.ok().and_then(|mut page| {
            page.unread.splice(..0, failed.unread.iter().cloned());
            let unread = page.unread.clone();
            let (status, tokens) = ("done".to_owned(), page.tokens.extracted);
            let extraction = Some(Box::new(page));
            let line = serde_json::to_vec(&Record {
                status,
                extraction,
                unread,
                error: None,
                ..failed.clone()
            });
            Some((line.ok().filter(|line| line.len() < line_bytes_max)?, tokens))
        });
        if let Some((line, tokens)) = done {
            counts.done += units;
            counts.tokens += tokens;
            out.extend(line);
        } else {
            counts.failed += units;
            // Cannot fail: a record is serialized into a `Vec`.
            let _ = serde_json::to_writer(out, &failed);
        }
    });
    Output { lines, counts, next: None }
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

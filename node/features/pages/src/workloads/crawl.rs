//! Runs jobs of the type `crawl`, which follow the links of a site breadth first and extract each page.
//!
//! Each task fetches a few pages. The log entry with its result adds the next task, whose input has the [`Frontier`]:
//! the URLs that are still to be fetched, and those already seen. So a worker keeps no state of a crawl, and the loss
//! of a node repeats at most one task.
//!
//! Those copies would grow with the square of a large site. So the crawl of a run ends its job with a [`Handover`] once
//! it has found more pages than one job takes, and the run submits the rest as plain lists.

use actors::task_lines;
use actors::task_lines::{Document, RunReading};
use actors::work::workload::{InvalidInput, Output, Workload};
use actors::work::{TaskError, Worker, failed};
use api::extract::Format;
use blobs::BLOB_BYTES_MAX;
use bytes::Bytes;
use fetch::extract::Options;
use fetch::outbound::parse_url;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, JobType};
use protocol::models::Task as ModelTask;
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};

use super::retries::Retries;
use super::{extract, reading};

mod frontier;
mod sitemaps;

use frontier::final_url;
pub use frontier::{Frontier, NotReached};

pub const CONCURRENCY_MAX: usize = 10;
pub const DEPTH_MAX: u8 = 10;
pub const PAGES_MAX: usize = 500;
pub const RUN_DEPTH_MAX: u8 = 100;
pub const RUN_PAGES_MAX: usize = 50_000;
pub const PATTERNS_MAX: usize = 20;
pub const PATTERN_CHARS_MAX: usize = 200;

/// The settings of a crawl: its first URL, its limits, and the paths that it may visit.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rules {
    pub url: String,
    /// Most links between the first page and any other.
    pub max_depth: u8,
    pub max_pages: usize,
    /// Most pages that are fetched at a time.
    pub concurrency: usize,
    /// Patterns of paths, as in robots.txt. An empty list includes all.
    pub include: Vec<String>,
    pub exclude: Vec<String>,
    pub format: Format,
    /// Whether the sitemaps that robots.txt names are read. Earlier releases refuse this field and the next, so both
    /// are written only if they are set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sitemaps: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sitemap_url: Option<String>,
    /// Whether the frames of a page count as its links. Earlier releases refuse it too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub frames: bool,
}

impl Default for Rules {
    fn default() -> Self {
        let (url, include, exclude, format) = Default::default();
        Self {
            url,
            max_depth: 2,
            max_pages: 20,
            concurrency: extract::PAGES_AT_ONCE,
            include,
            exclude,
            format,
            sitemaps: false,
            sitemap_url: None,
            frames: false,
        }
    }
}

impl Rules {
    /// These settings as JSON in a document, because the input of every job is a list of documents.
    #[must_use]
    pub fn document(&self) -> Document {
        // Cannot fail for texts and numbers.
        Document::new(self.url.clone(), serde_json::to_string(self).unwrap_or_default())
    }

    /// Whether a document is a crawl that reads sitemaps.
    fn has_sitemaps(document: &Document) -> bool {
        Self::of(document).is_some_and(|rules| rules.sitemaps || rules.sitemap_url.is_some())
    }

    /// Reads the settings from a document. `None` if they are malformed or exceed a limit.
    fn of(document: &Document) -> Option<Self> {
        let rules: Self = serde_json::from_str(&document.content).ok()?;
        let is_short = |list: &[String]| {
            list.len() <= PATTERNS_MAX
                && list.iter().all(|pattern| pattern.chars().count() <= PATTERN_CHARS_MAX)
        };
        let is_valid = rules.max_depth <= DEPTH_MAX
            && (1..=PAGES_MAX).contains(&rules.max_pages)
            && (1..=CONCURRENCY_MAX).contains(&rules.concurrency)
            && is_short(&rules.include)
            && is_short(&rules.exclude)
            && rules.sitemap_url.as_deref().is_none_or(|url| parse_url(url).is_ok());
        is_valid.then_some(Self { url: parse_url(&rules.url).ok()?.into(), ..rules })
    }
}

/// The workload of the job type `crawl`.
#[derive(Debug)]
pub(crate) struct Crawl;

impl Workload for Crawl {
    fn check(&self, _: ModelTask, documents: &[Document]) -> Result<(), InvalidInput> {
        if matches!(documents, [only] if Rules::of(only).is_some()) {
            return Ok(());
        }
        let detail = "must be one document whose content is the JSON of a crawl";
        Err(InvalidInput { pointer: "/documents".to_owned(), detail })
    }

    fn protocol_version(&self, documents: &[Document]) -> u16 {
        if documents.iter().filter_map(Rules::of).any(|rules| rules.frames) {
            return ProtocolRange::SITES;
        }
        ProtocolRange::OLDEST_SERVED
    }

    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        mut documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            let rules = documents.iter().map(Rules::of).collect::<Option<Vec<_>>>();
            let rules = rules.filter(|rules| !rules.is_empty());
            let rules = rules.ok_or_else(|| failed("the input is no crawl"))?;
            let has_sitemaps = documents.first().is_some_and(Rules::has_sitemaps);
            for (document, rules) in documents.iter_mut().zip(&rules) {
                document.content.clone_from(&rules.url);
            }
            let input = worker.blob(task, task.input).await?;
            let first = serde_json::Deserializer::from_slice(&input).into_iter::<Line>().next();
            let stored = first.transpose().map_err(failed)?.and_then(|line| line.frontier);
            let reading = reading::of(task, &documents[0]).cloned();
            let bounds = reading.as_ref().and_then(|it| it.bounds);
            let mut frontier = stored.unwrap_or_else(|| Frontier::new(rules[0].clone(), bounds));
            let Rules { format, frames, .. } = frontier.rules;
            let options = Options { format, frames, all_links: true, ..extract::OPTIONS };
            let retries = Retries::new(worker, task);
            let mut pages =
                extract::pages(&retries, &documents, options, frontier.rules.concurrency).await?;
            // Only the document of the first page has the settings for sitemaps.
            let first = pages.first().and_then(|page| final_url(page.as_ref().ok()?));
            if let Some(first) = first.filter(|_| has_sitemaps) {
                documents[0].note = sitemaps::read(&retries, &mut frontier, &first).await?;
            }
            for page in &mut pages {
                if let Some(error) = frontier.advance(page.as_ref().ok()) {
                    *page = Err(error);
                }
            }
            if frontier.is_for_run() {
                let handover = task_lines::lines([Handover { frontier: Some(frontier) }]);
                let room = BLOB_BYTES_MAX.saturating_sub(handover.len());
                let output = extract::output(worker, task, documents, pages, room).await?;
                return Ok(Output { lines: joined(&output.lines, &handover), ..output });
            }
            let output = extract::output(worker, task, documents, pages, BLOB_BYTES_MAX).await?;
            Ok(Output { next: next_task(frontier, reading), ..output })
        })
    }
}

/// One page to fetch, as a line of a task's input. Its document has [`Rules`] with the depth 0. Only the first line has
/// the frontier.
///
/// A retry of failed pages copies their documents without the frontier, so it follows no links. A retry of a dead
/// letter keeps the whole input, so it continues the crawl.
#[derive(Serialize, Deserialize)]
struct Line {
    #[serde(flatten)]
    document: Document,
    frontier: Option<Frontier>,
}

/// A further field in the last result of a job, if its run needs the frontier.
#[derive(Debug, Serialize, Deserialize)]
pub struct Handover {
    pub frontier: Option<Frontier>,
}

/// The input of the next task, and its number of documents. `None` ends the crawl.
fn next_task(frontier: Frontier, reading: Option<RunReading>) -> Option<(Bytes, u32)> {
    let reading = reading.map(|it| RunReading { bounds: None, ..it });
    let line =
        |page: Document| Line { document: page.with_reading(reading.clone()), frontier: None };
    let mut lines: Vec<_> =
        frontier.documents().take(JobType::Crawl.task_documents_max()).map(line).collect();
    lines.first_mut()?.frontier = Some(frontier);
    Some((task_lines::lines(&lines), lines.len() as u32))
}

/// Adds the fields of a line of JSON to the last of some others.
fn joined(lines: &[u8], more: &[u8]) -> Bytes {
    let open = lines.strip_suffix(b"}\n").unwrap_or(lines);
    let fields = more.strip_prefix(b"{").unwrap_or(more);
    [open, fields].join(&b',').into()
}

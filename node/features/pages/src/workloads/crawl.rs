//! Runs jobs of the type `crawl`, which follow the links of a site breadth first and extract each page.
//!
//! Each task fetches a few pages. The log entry with its result adds the next task, whose input has the [`Frontier`]:
//! the URLs that are still to be fetched, and those already seen. So a worker keeps no state of a crawl, and the loss
//! of a node repeats at most one task.

use std::collections::{BTreeSet, VecDeque};

use actors::task_lines;
use actors::task_lines::Document;
use actors::work::workload::{InvalidInput, Output, Workload};
use actors::work::{TaskError, Worker, failed};
use api::extract::{Extraction, Format};
use bytes::Bytes;
use fetch::extract::{ExtractError, Options, robots, spelling};
use fetch::outbound::parse_url;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, JobType};
use protocol::models::Task as ModelTask;
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};
use url::Url;

use super::extract;
use super::retries::Retries;

mod sitemaps;

pub const CONCURRENCY_MAX: usize = 10;
pub const DEPTH_MAX: u8 = 10;
pub const PAGES_MAX: usize = 500;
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
        let has_sitemaps = documents.iter().any(Rules::has_sitemaps);
        if has_sitemaps { ProtocolRange::ADMISSION } else { ProtocolRange::WORKLOADS }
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
            let mut frontier = stored.unwrap_or_else(|| Frontier::new(rules[0].clone()));
            let options =
                Options { format: frontier.rules.format, all_links: true, ..extract::OPTIONS };
            let retries = Retries::new(worker, task);
            let mut pages =
                extract::pages(&retries, &documents, options, frontier.rules.concurrency).await?;
            // Only the document of the first page has the settings for sitemaps.
            let first = pages.first().and_then(|page| final_url(page.as_ref().ok()?));
            if let Some(first) = first.filter(|_| has_sitemaps) {
                documents[0].note = sitemaps::read(&retries, &mut frontier, &first).await?;
            }
            pages.iter_mut().for_each(|page| frontier.advance(page));
            Ok(Output { next: frontier.into_task(), ..extract::output(task, documents, pages) })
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

/// The progress of a crawl, which each task passes to the next.
#[derive(Serialize, Deserialize)]
struct Frontier {
    rules: Rules,
    /// Scheme, host and port of the first page after its redirects. Links to other origins are ignored.
    origin: Option<String>,
    /// URLs that are still to be fetched, each with its distance in links from the first page.
    queue: VecDeque<(String, u8)>,
    /// Number of pages that were ever queued.
    found: usize,
    /// Every URL that was queued or was the target of a redirect, in the form of [`spelling::of`].
    seen: BTreeSet<String>,
}

impl Frontier {
    fn new(mut rules: Rules) -> Self {
        for pattern in rules.include.iter_mut().chain(&mut rules.exclude) {
            *pattern = robots::pattern(pattern);
        }
        let queue = [(rules.url.clone(), 0)].into();
        let seen = parse_url(&rules.url).iter().map(spelling::of).collect();
        Self { rules, origin: None, queue, found: 1, seen }
    }

    /// Replaces the first page of the queue by its new links. If it redirects to a page that the crawl already has, its
    /// result becomes an error, so that the content is returned and billed once. So does that of a link that redirects
    /// to another origin or to an excluded path.
    fn advance(&mut self, result: &mut Result<Extraction, ExtractError>) {
        let (Some((asked, depth)), Ok(page)) = (self.queue.pop_front(), result.as_ref()) else {
            return;
        };
        let mut is_duplicate = false;
        if let Some(url) = final_url(page) {
            self.origin.get_or_insert_with(|| url.origin().ascii_serialization());
            if depth > 0 && self.excludes(&url) {
                *result = Err(ExtractError::Excluded);
                return;
            }
            let reached = spelling::of(&url);
            let has_moved = !parse_url(&asked).is_ok_and(|asked| spelling::of(&asked) == reached);
            is_duplicate = has_moved && !self.seen.insert(reached);
        }
        for url in page.links.iter().filter_map(|link| parse_url(&link.url).ok()) {
            if !self.has_room(depth) {
                break;
            }
            self.offer(url, depth);
        }
        if is_duplicate {
            *result = Err(ExtractError::Duplicate);
        }
    }

    /// Whether a page at this depth may add another link.
    fn has_room(&self, depth: u8) -> bool {
        depth < self.rules.max_depth && self.found < self.rules.max_pages
    }

    /// Queues a link of a page at this depth, unless it is unwanted or known.
    fn offer(&mut self, url: Url, depth: u8) {
        if self.wants(&url) && self.seen.insert(spelling::of(&url)) {
            self.queue.push_back((url.into(), depth + 1));
            self.found += 1;
        }
    }

    /// Whether a link is within the origin and passes `include` and `exclude`.
    fn wants(&self, url: &Url) -> bool {
        (self.rules.include.is_empty() || is_in(&self.rules.include, url)) && !self.excludes(url)
    }

    /// Whether a URL has another origin or matches `exclude`.
    fn excludes(&self, url: &Url) -> bool {
        self.origin != Some(url.origin().ascii_serialization()) || is_in(&self.rules.exclude, url)
    }

    /// The input of the next task, and its number of documents. `None` ends the crawl.
    fn into_task(self) -> Option<(Bytes, u32)> {
        let single = Rules { max_depth: 0, format: self.rules.format, ..Rules::default() };
        let line = |(url, _): &(String, u8)| Line {
            document: Rules { url: url.clone(), ..single.clone() }.document(),
            frontier: None,
        };
        let mut lines: Vec<_> =
            self.queue.iter().take(JobType::Crawl.task_documents_max()).map(line).collect();
        lines.first_mut()?.frontier = Some(self);
        Some((task_lines::lines(&lines), lines.len() as u32))
    }
}

fn final_url(page: &Extraction) -> Option<Url> {
    parse_url(page.source.final_url.as_deref()?).ok()
}

fn is_in(patterns: &[String], url: &Url) -> bool {
    let target = robots::Target::of(url);
    patterns.iter().any(|pattern| target.matches(pattern))
}

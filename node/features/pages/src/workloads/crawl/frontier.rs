//! The pages that a crawl has seen, has still to fetch, and has had to leave out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use actors::task_lines::{CrawlBounds, Document};
use api::extract::Extraction;
use fetch::extract::{ExtractError, robots, spelling};
use fetch::outbound::parse_url;
use serde::{Deserialize, Serialize};
use url::Url;

use super::Rules;

const NOT_REACHED_MAX: usize = 1_000;
/// A frontier has each URL twice, and must fit into a blob beside the results of a task.
const URLS_BYTES_MAX: usize = 10 << 20;

/// The progress of a crawl, which each task passes to the next.
#[derive(Debug, Serialize, Deserialize)]
pub struct Frontier {
    pub(super) rules: Rules,
    /// Scheme, host and port of the first page after its redirects. Links to other origins are ignored.
    pub(super) origin: Option<String>,
    /// URLs that are still to be fetched, each with its distance in links from the first page.
    queue: VecDeque<(String, u8)>,
    /// Number of pages that were ever queued.
    found: usize,
    /// Every URL that was queued or was the target of a redirect, in the form of [`spelling::of`].
    seen: BTreeSet<String>,
    /// The length of the URLs that were ever queued.
    #[serde(default)]
    urls_bytes: usize,
    /// Only in a run, which takes over once more pages than these are found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    job_pages_max: Option<usize>,
    /// Only in a run; by spelling.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    not_reached: BTreeMap<String, NotReached>,
}

/// A wanted page or a sitemap that a crawl has not read.
#[derive(Debug, Serialize, Deserialize)]
pub struct NotReached {
    pub url: String,
    pub reason: String,
}

impl Frontier {
    pub(super) fn new(mut rules: Rules, of_run: Option<CrawlBounds>) -> Self {
        let job_pages_max = of_run.map(|_| rules.max_pages);
        if let Some(CrawlBounds { max_depth, max_pages }) = of_run {
            rules = Rules { max_depth, max_pages, ..rules };
        }
        for pattern in rules.include.iter_mut().chain(&mut rules.exclude) {
            *pattern = robots::pattern(pattern);
        }
        let queue = [(rules.url.clone(), 0)].into();
        let seen = parse_url(&rules.url).iter().map(spelling::of).collect();
        Self {
            rules,
            origin: None,
            queue,
            found: 1,
            seen,
            urls_bytes: 0,
            job_pages_max,
            not_reached: BTreeMap::new(),
        }
    }

    /// The pages that are still to be fetched, as documents whose links no worker follows.
    pub fn documents(&self) -> impl Iterator<Item = Document> {
        let Rules { format, frames, .. } = self.rules;
        self.queue.iter().map(move |(url, _)| {
            Rules { url: url.clone(), max_depth: 0, format, frames, ..Rules::default() }.document()
        })
    }

    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.queue.is_empty()
    }

    /// The first pages and sitemaps that were left out.
    pub fn into_not_reached(self) -> impl Iterator<Item = NotReached> {
        self.not_reached.into_values()
    }

    /// Whether its job ends here, and its run has to continue it or to list what it has left out.
    pub(super) fn is_for_run(&self) -> bool {
        self.job_pages_max.is_some_and(|most| self.found > most)
            || (self.has_ended() && !self.not_reached.is_empty())
    }

    /// Replaces the first page of the queue by its new links. Returns an error for a page that redirects to one that
    /// the crawl already has, so that the content is returned once, or to another origin or an excluded path.
    pub fn advance(&mut self, page: Option<&Extraction>) -> Option<ExtractError> {
        let (asked, depth) = self.queue.pop_front()?;
        let page = page?;
        let mut is_duplicate = false;
        if let Some(url) = final_url(page) {
            self.origin.get_or_insert_with(|| url.origin().ascii_serialization());
            if depth > 0 && self.excludes(&url) {
                return Some(ExtractError::Excluded);
            }
            let reached = spelling::of(&url);
            let has_moved = !parse_url(&asked).is_ok_and(|asked| spelling::of(&asked) == reached);
            self.not_reached.remove(&reached);
            is_duplicate = has_moved && !self.seen.insert(reached);
        }
        for url in page.links.iter().filter_map(|link| parse_url(&link.url).ok()) {
            if !self.takes_links(depth) {
                break;
            }
            self.offer(url, depth);
        }
        is_duplicate.then_some(ExtractError::Duplicate)
    }

    /// Whether another link of a page at this depth would be queued, or listed as not reached.
    pub(super) fn takes_links(&self, depth: u8) -> bool {
        self.lists_more() || self.limit_at(depth).is_none()
    }

    /// Queues a link of a page at this depth, unless it is unwanted, known or beyond a limit.
    pub(super) fn offer(&mut self, url: Url, depth: u8) {
        let spelling = spelling::of(&url);
        if self.seen.contains(&spelling) || !self.wants(&url) {
            return;
        }
        if let Some(reason) = self.limit_at(depth) {
            return self.leave_out(&url, reason);
        }
        self.seen.insert(spelling);
        self.found += 1;
        self.urls_bytes += url.as_str().len();
        self.queue.push_back((url.into(), depth + 1));
    }

    pub(super) fn leave_out(&mut self, url: &Url, reason: String) {
        if self.lists_more() {
            let page = NotReached { url: url.to_string(), reason };
            self.not_reached.entry(spelling::of(url)).or_insert(page);
        }
    }

    /// With the depth 0, only the first page is wanted.
    fn lists_more(&self) -> bool {
        self.job_pages_max.is_some()
            && self.rules.max_depth > 0
            && self.not_reached.len() < NOT_REACHED_MAX
    }

    /// The reason why a page at this depth may add no link.
    fn limit_at(&self, depth: u8) -> Option<String> {
        let Rules { max_depth, max_pages, .. } = self.rules;
        if depth >= max_depth {
            return Some(format!("max_depth: the crawl ends at the depth {max_depth}"));
        }
        if self.found >= max_pages {
            return Some(format!("max_pages: the crawl ends after {max_pages} pages"));
        }
        (self.urls_bytes >= URLS_BYTES_MAX)
            .then(|| format!("max_pages: the URLs of the crawl fill {URLS_BYTES_MAX} bytes"))
    }

    /// Whether a link is within the origin and passes `include` and `exclude`.
    fn wants(&self, url: &Url) -> bool {
        (self.rules.include.is_empty() || is_in(&self.rules.include, url)) && !self.excludes(url)
    }

    /// Whether a URL has another origin or matches `exclude`.
    fn excludes(&self, url: &Url) -> bool {
        self.origin != Some(url.origin().ascii_serialization()) || is_in(&self.rules.exclude, url)
    }
}

pub(super) fn final_url(page: &Extraction) -> Option<Url> {
    parse_url(page.source.final_url.as_deref()?).ok()
}

fn is_in(patterns: &[String], url: &Url) -> bool {
    let target = robots::Target::of(url);
    patterns.iter().any(|pattern| target.matches(pattern))
}

//! Adds the pages that the sitemaps of a site list to the frontier of a crawl, as links of its first page.

use std::collections::{BTreeSet, VecDeque};

use actors::work::TaskError;
use fetch::extract::sitemap::{ENTRIES_MAX, SITEMAPS_MAX, Sitemap};
use fetch::extract::{ExtractError, spelling};
use fetch::outbound::{OutboundError, parse_url};

use crate::workloads::cause::{Cause, reason_of};
use crate::workloads::retries::Retries;
use url::Url;

use super::Frontier;

/// Reads sitemaps until the frontier is full. `first` is the URL of the first page after its redirects. Returns a note
/// on the sitemaps that were not read.
pub(super) async fn read(
    retries: &Retries<'_>,
    frontier: &mut Frontier,
    first: &Url,
) -> Result<Option<String>, TaskError> {
    let extractor = retries.extractor();
    let mut open = Open::default();
    let mut notes = Vec::new();
    let mut guessed = None;
    open.extend(&frontier.rules.sitemap_url);
    if frontier.rules.sitemaps {
        match retries.run(Some(first), || extractor.sitemaps_of(retries.grant(), first)).await? {
            Ok(named) if named.is_empty() => {
                guessed = first.join("/sitemap.xml").ok();
                open.extend(&guessed);
            }
            Ok(named) => open.extend(named),
            Err(error) => {
                if let Ok(url) = first.join("/robots.txt") {
                    list_unread(frontier, &url, &error, false);
                }
                notes.push(unread("robots.txt", &error));
            }
        }
    }
    frontier.origin = Some(first.origin().ascii_serialization());
    while frontier.takes_links(0) {
        let Some(url) = open.queue.pop_front() else {
            if let Some(url) = &open.first_left_out {
                frontier.leave_out(url, format!("sitemap: a crawl reads {SITEMAPS_MAX} sitemaps"));
                notes.push(format!("only {SITEMAPS_MAX} sitemaps were read"));
            }
            break;
        };
        let file = retries.run(Some(&url), || extractor.sitemap(retries.grant(), &url)).await?;
        if file.as_ref().is_ok_and(|file| file.is_cut_off) {
            frontier.leave_out(&url, "sitemap: the file is cut off".to_owned());
        }
        match file.map(|file| file.sitemap) {
            Ok(Sitemap::Index(sitemaps)) => open.extend(sitemaps),
            Ok(Sitemap::Pages(pages)) => {
                if pages.len() >= ENTRIES_MAX {
                    frontier.leave_out(&url, format!("sitemap: read up to entry {ENTRIES_MAX}"));
                }
                add(frontier, pages, first).await;
            }
            Err(error) => {
                list_unread(frontier, &url, &error, guessed.as_ref() != Some(&url));
                notes.push(unread(url.as_str(), &error));
            }
        }
    }
    Ok((!notes.is_empty()).then(|| notes.join("; ")))
}

async fn add(frontier: &mut Frontier, pages: Vec<String>, first: &Url) {
    let first = spelling::of(first);
    for page in pages {
        if !frontier.takes_links(0) {
            return;
        }
        if let Some(url) = parse_url(&page).ok().filter(|url| spelling::of(url) != first) {
            frontier.offer(url, 0);
        }
        // The patterns of a crawl may refuse all 50,000 entries.
        tokio::task::consume_budget().await;
    }
}

/// Many sites have no sitemap, so only one that may exist counts as not reached.
fn list_unread(frontier: &mut Frontier, url: &Url, error: &ExtractError, is_named: bool) {
    let is_too_large = matches!(error, ExtractError::Outbound(OutboundError::TooLarge(_)));
    let cause = Cause::of(&reason_of(error));
    if cause == Cause::Outage || cause == Cause::Unusable && (is_named || is_too_large) {
        frontier.leave_out(url, format!("sitemap: {error}"));
    }
}

fn unread(file: &str, error: &ExtractError) -> String {
    format!("{file} was not read: {error}")
}

/// The sitemaps that are still to be read. Each is read once, so indexes may name each other.
#[derive(Default)]
struct Open {
    queue: VecDeque<Url>,
    seen: BTreeSet<String>,
    first_left_out: Option<Url>,
}

impl Open {
    fn extend(&mut self, urls: impl IntoIterator<Item = impl AsRef<str>>) {
        for url in urls.into_iter().filter_map(|url| parse_url(url.as_ref()).ok()) {
            let spelling = spelling::of(&url);
            if self.seen.contains(&spelling) {
                continue;
            }
            if self.seen.len() == SITEMAPS_MAX {
                self.first_left_out.get_or_insert(url);
                return;
            }
            self.seen.insert(spelling);
            self.queue.push_back(url);
        }
    }
}

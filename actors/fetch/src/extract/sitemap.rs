//! Fetches sitemaps and reads their URLs, in time that is linear in their size.

use base::grant::Grant;
use raft::boxed;
use url::Url;

use super::{ExtractError, Extractor};
use crate::outbound::{OutboundError, URL_BYTES_MAX};

/// Sitemaps that one crawl reads, including indexes.
pub const SITEMAPS_MAX: usize = 20;
/// Entries of one sitemap, as its specification has it.
pub const ENTRIES_MAX: usize = 50_000;

/// The URLs that a sitemap lists, as they are written.
#[derive(Debug, PartialEq, Eq)]
pub enum Sitemap {
    Pages(Vec<String>),
    /// Further sitemaps.
    Index(Vec<String>),
}

/// A fetched sitemap.
#[derive(Debug)]
pub struct SitemapFile {
    pub sitemap: Sitemap,
    /// Its XML ends before its root does.
    pub is_cut_off: bool,
}

impl Extractor {
    /// The sitemaps that the robots.txt of a page's site names.
    #[boxed]
    pub async fn sitemaps_of(&self, grant: Grant, page: &Url) -> Result<Vec<Url>, ExtractError> {
        let _places = self.enter(grant.tenant()).await?;
        let robots = self.fetcher.robots(grant, page).await.map_err(busy_at_rate)?;
        Ok(robots.sitemaps().iter().filter_map(|url| page.join(url).ok()).collect())
    }

    /// Fetches a sitemap in XML or plain text, which may be a gzip file.
    #[boxed]
    pub async fn sitemap(&self, grant: Grant, url: &Url) -> Result<SitemapFile, ExtractError> {
        let _places = self.enter(grant.tenant()).await?;
        let file = self.fetcher.file(grant, url.clone()).await.map_err(busy_at_rate)?;
        let parse = move || {
            let text = String::from_utf8_lossy(&file);
            let is_cut_off = text
                .rsplit_once("loc>")
                .is_some_and(|(_, end)| !end.contains("urlset") && !end.contains("sitemapindex"));
            Some(SitemapFile { sitemap: Sitemap::parse(&text)?, is_cut_off })
        };
        let parsed = tokio::task::spawn_blocking(parse).await;
        parsed.ok().flatten().ok_or(ExtractError::NoSitemap)
    }
}

fn busy_at_rate(error: ExtractError) -> ExtractError {
    if error == OutboundError::Rate.into() { ExtractError::Busy } else { error }
}

impl Sitemap {
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim_start_matches('\u{feff}').trim_start();
        if text.starts_with("http") {
            let lines = text.lines().map(str::trim).filter(|line| is_entry(line));
            return Some(Self::Pages(lines.take(ENTRIES_MAX).map(str::to_owned).collect()));
        }
        let mut tags = Tags { rest: text };
        let root = tags.next()?;
        // Extensions have elements such as `image:loc`, so only the prefix of the root counts.
        let (prefix, name) = root.split_at(root.find(':').map_or(0, |colon| colon + 1));
        let kind = match name {
            "urlset" => Self::Pages,
            "sitemapindex" => Self::Index,
            _ => return None,
        };
        let mut urls = Vec::new();
        while let Some(tag) = tags.next().filter(|_| urls.len() < ENTRIES_MAX) {
            if tag.strip_prefix(prefix) == Some("loc") {
                urls.extend(tags.text().filter(|url| is_entry(url)));
            }
        }
        Some(kind(urls))
    }
}

fn is_entry(url: &str) -> bool {
    (1..=URL_BYTES_MAX).contains(&url.len())
}

/// The names of the tags of an XML text. That of an end tag is empty.
struct Tags<'a> {
    rest: &'a str,
}

impl<'a> Iterator for Tags<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        loop {
            let (_, markup) = self.rest.split_once('<')?;
            let end = if markup.starts_with("!--") {
                "-->"
            } else if markup.starts_with("![CDATA[") {
                "]]>"
            } else {
                ">"
            };
            let (tag, rest) = markup.split_once(end)?;
            self.rest = rest;
            if !tag.starts_with(['!', '?']) {
                return tag.split([' ', '\t', '\r', '\n', '/']).next();
            }
        }
    }
}

impl Tags<'_> {
    /// The text after the last tag.
    fn text(&self) -> Option<String> {
        let text = self.rest.trim_start();
        match text.strip_prefix("<![CDATA[") {
            Some(data) => Some(data.split_once("]]>")?.0.trim().to_owned()),
            None => Some(unescape(text.split_once('<')?.0.trim_end())),
        }
    }
}

/// Replaces entities and character references. Many sitemaps also have a bare `&`, which stays.
fn unescape(text: &str) -> String {
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let entity = part.split_once(';').and_then(|(name, rest)| Some((character(name)?, rest)));
        let (sign, rest) = entity.unwrap_or(('&', part));
        plain.push(sign);
        plain.push_str(rest);
    }
    plain
}

fn character(entity: &str) -> Option<char> {
    match entity {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => char::from_u32(match entity.strip_prefix("#x") {
            Some(digits) => u32::from_str_radix(digits, 16).ok()?,
            None => entity.strip_prefix('#')?.parse().ok()?,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(list: &str) -> Vec<String> {
        list.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_sitemap_lists_its_pages_without_images_and_comments() {
        let xml = "\u{feff}<?xml version='1.0'?><!-- <a> --><urlset xmlns='http://s.test/0.9'>
            <url><loc> /a?b&amp;c&#38;d&#x26;e&f </loc><image:loc>/a.jpg</image:loc></url>
            <!-- <url><loc>/old</loc></url> --><url><loc/></url>
            <url><loc>\n<![CDATA[/b?c&amp;]]></loc></url></urlset>";
        assert_eq!(Sitemap::parse(xml), Some(Sitemap::Pages(urls("/a?b&c&d&e&f /b?c&amp;"))));
    }

    #[test]
    fn indexes_and_plain_lists_are_sitemaps_and_web_pages_are_not() {
        let index = "<s:sitemapindex><s:sitemap><s:loc>/1.xml</s:loc></s:sitemap></s:sitemapindex>";
        assert_eq!(Sitemap::parse(index), Some(Sitemap::Index(urls("/1.xml"))));
        let pages = Sitemap::Pages(urls("http://a.test/ http://a.test/b"));
        assert_eq!(Sitemap::parse("http://a.test/\r\n\r\nhttp://a.test/b"), Some(pages));
        assert_eq!(Sitemap::parse("<!doctype html><html><loc>/a</loc>"), None);
        assert_eq!(Sitemap::parse(""), None);
    }

    #[test]
    fn the_entries_are_bounded() {
        let xml = format!("<urlset>{}", "<loc>a</loc>".repeat(ENTRIES_MAX + 1));
        assert_eq!(Sitemap::parse(&xml), Some(Sitemap::Pages(vec!["a".to_owned(); ENTRIES_MAX])));
    }
}

//! The links of a page, and the directives that forbid following them.

use std::collections::BTreeSet;

use dom_query::{Document, NodeRef};
use url::Url;

use super::label::label;
use crate::html::elements::{frame_source, is_among};

const LINKS_MAX: usize = 2_000;
const URL_BYTES_MAX: usize = 2_048;
/// Extensions of pictures, sound and video.
const MEDIA: &str =
    "avi avif bmp flac gif heic ico jpeg jpg m4a mov mp3 mp4 ogg png svg tif tiff wav webm webp";

/// Whether the directives of `X-Robots-Tag` or `<meta name=robots>` forbid following links. Those after the name of
/// another crawler, as in `otherbot: none`, do not count.
#[must_use]
pub fn forbids_links(directives: &str) -> bool {
    let mut applies = true;
    for part in directives.to_ascii_lowercase().split(',') {
        let (name, words) = part.split_once(':').unwrap_or(("", part));
        match name.trim() {
            "" => {}
            // A directive with a value, or the rest of its date.
            name if name.starts_with("max-") || name.contains(['_', ' ']) => continue,
            name => applies = matches!(name, "skep" | "*"),
        }
        if applies && words.split_whitespace().any(|word| matches!(word, "nofollow" | "none")) {
            return true;
        }
    }
    false
}

pub(super) fn base_url(document: &Document, url: Option<&str>) -> Option<Url> {
    let url = url.and_then(|url| Url::parse(url).ok());
    let resolve = |base: &str| Url::options().base_url(url.as_ref()).parse(base).ok();
    document.base_uri().as_deref().and_then(resolve).or(url)
}

/// The links of the whole page that a crawler may follow, and the frames of its `fallbacks`.
pub(super) fn to_follow(
    document: &Document,
    fallbacks: Option<&Document>,
    base: Option<&Url>,
) -> Vec<(String, String)> {
    let forbids =
        |content: &str| content.to_ascii_lowercase().contains("nofollow") || forbids_links(content);
    let robots = document.select("meta[name=robots i]");
    if robots
        .nodes()
        .iter()
        .filter_map(|meta| meta.attr("content"))
        .any(|content| forbids(&content))
    {
        return Vec::new();
    }
    let anchors = "a[href]:not([rel~=nofollow]), iframe[src], meta[http-equiv=refresh i]";
    let mut nodes = document.select(anchors).nodes().to_vec();
    if let Some(fallbacks) = fallbacks {
        nodes.extend_from_slice(fallbacks.select("iframe[src]").nodes());
    }
    of(&nodes, base)
}

/// The links to web pages, each once and without its fragment. Those to pictures come last, so that a gallery does not
/// use up a crawl.
pub(super) fn of(anchors: &[NodeRef<'_>], base: Option<&Url>) -> Vec<(String, String)> {
    let mut seen = BTreeSet::new();
    let mut pages = Vec::new();
    let mut media = Vec::new();
    for anchor in anchors {
        let Some(url) = target(*anchor, base).filter(|url| seen.insert(url.clone())) else {
            continue;
        };
        let text = anchor.has_name("a").then(|| label(&anchor.text())).flatten();
        let links = if is_media(&url) { &mut media } else { &mut pages };
        links.push((url, text.unwrap_or_default()));
        if pages.len() == LINKS_MAX {
            break;
        }
    }
    pages.into_iter().chain(media).take(LINKS_MAX).collect()
}

pub(super) fn redirects_at_once(document: &Document) -> bool {
    let is_immediate = |meta: &NodeRef<'_>| {
        meta.attr("content").is_some_and(|it| it.trim_start().starts_with('0'))
            && refresh_target(*meta).is_some()
    };
    document.select("meta[http-equiv=refresh i]").nodes().iter().any(is_immediate)
}

/// The web page that a link, a frame or a refresh leads to.
pub(super) fn target(node: NodeRef<'_>, base: Option<&Url>) -> Option<String> {
    let href = node.attr("href").map(String::from);
    let href = href.or_else(|| frame_source(node)).or_else(|| refresh_target(node))?;
    let href = href.trim().split('#').next().filter(|href| !href.is_empty())?;
    let url = match Url::options().base_url(base).parse(href) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => String::from(url),
        Err(url::ParseError::RelativeUrlWithoutBase) => href.to_owned(),
        Ok(_) | Err(_) => return None,
    };
    (url.len() <= URL_BYTES_MAX).then_some(url)
}

fn is_media(url: &str) -> bool {
    let path = url.split('?').next().unwrap_or(url);
    path.rsplit_once('.')
        .is_some_and(|(_, extension)| is_among(MEDIA, &extension.to_ascii_lowercase()))
}

/// The URL in the content of a `<meta http-equiv=refresh>`, such as `0; url='/a'`.
fn refresh_target(meta: NodeRef<'_>) -> Option<String> {
    let content = meta.attr("content")?;
    let (_, target) = content.split_once([';', ','])?;
    let named = target.split_once('=').filter(|(name, _)| name.trim().eq_ignore_ascii_case("url"));
    Some(named.map_or(target, |(_, url)| url).trim().trim_matches(['"', '\'']).to_owned())
}

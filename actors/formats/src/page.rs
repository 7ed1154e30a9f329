//! Extracts the main content of a web page: its text, tables and code, with metadata, links and token counts.
//!
//! A hostile page can take any time and memory here, so a node calls this module only in the parser process.

use std::borrow::Cow;
use std::collections::BTreeSet;

use dom_query::{Document, NodeRef};
use dom_smoothie::{Config, Readability};
use serde::{Deserialize, Serialize};
use url::Url;

use crate::{Unread, html};

mod blocks;
mod confidence;
mod input;
mod ranks;
mod tokens;
mod trim;

pub use blocks::{Block, Kind};
pub use confidence::overlap;
pub use input::extract;
pub use tokens::count_tokens;

const LINKS_MAX: usize = 2_000;
const URL_BYTES_MAX: usize = 2_048;
/// Longest title, byline, date or text of a link.
const LABEL_CHARS_MAX: usize = 300;
/// Readability adds the banners around a shorter article to it. Its default is 500.
const ARTICLE_CHARS_MIN: usize = 200;
/// Parts of a page that are never its main content.
const FURNITURE: &str = "nav, aside, body > footer, figcaption, dialog, svg, .mw-editsection";
/// The detector names languages by ISO 639-3, pages by ISO 639-1. Each word is the first code and then the second.
const LANGUAGES: &str = "afraf akaak amham araar azeaz belbe benbn bulbg catca cescs cmnzh cymcy danda deude ellel \
    engen epoeo estet finfi frafr gujgu hebhe hinhi hrvhr hunhu hyehy indid itait javjv jpnja kankn katka khmkm korko \
    latla lavlv litlt malml marmr mkdmk myamy nepne nldnl nobnb orior panpa pesfa polpl porpt ronro rusru sinsi slksk \
    slvsl snasn spaes srpsr swesv tamta telte tgltl thath tuktk turtr ukruk urdur uzbuz vievi yidyi zulzu";

/// Selects the output of an extraction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Options {
    /// The base of relative links. Without one they stay as they are.
    pub url: Option<String>,
    pub markdown: bool,
    /// Returns [`Page::blocks`] instead of [`Page::content`].
    pub as_blocks: bool,
    pub blocks_max: Option<usize>,
    pub confidence: bool,
    /// Lists the links of the whole page that a crawler may follow, instead of those of the main content.
    pub all_links: bool,
}

/// The main content of a page.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Page {
    pub title: Option<String>,
    pub byline: Option<String>,
    pub language: Option<String>,
    pub published_at: Option<String>,
    pub content: String,
    pub blocks: Vec<Block>,
    /// Whether blocks were left out because of [`Options::blocks_max`].
    pub is_truncated: bool,
    /// The URL and the text of each link.
    pub links: Vec<(String, String)>,
    pub tokens_original: u64,
    pub tokens_extracted: u64,
    pub confidence: Option<f64>,
    /// The parts whose text is missing from the content, such as frames.
    #[serde(default)]
    pub unread: Vec<Unread>,
}

/// Extracts the main content of HTML. The whole body is the content of a page in which no article is found.
#[must_use]
pub fn of_html(html: &str, options: &Options) -> Page {
    let mut reader = Readability::from(trim::trim(html, options.all_links));
    reader.config =
        Config { keep_classes: true, char_threshold: ARTICLE_CHARS_MIN, ..Config::default() };
    let base = base_url(&reader.doc, options);
    let all_links = options.all_links.then(|| links_to_follow(&reader.doc, base.as_ref()));
    let title = |name| label(&reader.doc.select_single(name).text());
    let mut page = Page { title: title("head > title").or_else(|| title("h1")), ..Page::default() };
    prepare(&reader.doc);
    let time = reader.doc.select_single("time[datetime]").attr("datetime");
    let second = options.confidence.then(|| confidence::densest_text(reader.doc.root()));
    let mut root = "body";
    if let Ok(article) = reader.parse() {
        page.title = label(&article.title).or(page.title);
        page.byline = article.byline.as_deref().and_then(label);
        page.language = article.lang.as_deref().and_then(label);
        page.published_at = article.published_time.as_deref().or(time.as_deref()).and_then(label);
        root = "#readability-page-1";
    }
    let main = reader.doc.select_single(root);
    let root = main.nodes().first().copied().unwrap_or_else(|| reader.doc.root());
    page.links = all_links.unwrap_or_else(|| links(main.select("a[href]").nodes(), base.as_ref()));
    page.confidence =
        second.map(|second| confidence::agreement(&blocks::plain_text(root), &second));
    page.with_content(html, blocks::of(root, options.markdown), options)
}

/// Splits a text into paragraphs. Nothing is left out, so the confidence is 1.
#[must_use]
pub fn of_text(text: &str, options: &Options) -> Page {
    let unix = text.replace("\r\n", "\n");
    let paragraphs = unix.split("\n\n").filter(|part| !part.trim().is_empty());
    let blocks = paragraphs
        .map(|part| Block { kind: Kind::Paragraph, text: part.trim_matches('\n').to_owned() });
    let page = Page { confidence: options.confidence.then_some(1.0), ..Page::default() };
    page.with_content(text, blocks.collect(), options)
}

/// Decodes a page that declares its encoding in its media type or its head. A byte order mark overrides both.
#[must_use]
pub fn decode_declared<'a>(bytes: &'a [u8], media_type: &str) -> Option<Cow<'a, str>> {
    Some(html::charset(media_type).or_else(|| html::declared_encoding(bytes))?.decode(bytes).0)
}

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

impl Page {
    fn with_content(mut self, original: &str, mut blocks: Vec<Block>, options: &Options) -> Self {
        let most = options.blocks_max.unwrap_or(usize::MAX);
        self.is_truncated = blocks.len() > most;
        blocks.truncate(most);
        let content = blocks::join(&blocks);
        self.language = self.language.or_else(|| detect_language(&content));
        self.tokens_original = count_tokens(original);
        self.tokens_extracted = count_tokens(&content);
        if options.as_blocks { Self { blocks, ..self } } else { Self { content, ..self } }
    }
}

/// Removes the parts of a page that mislead Readability.
fn prepare(document: &Document) {
    document.select(FURNITURE).remove();
    // It would drop the class `comment` in code, and a heading with the id `related-work`.
    document.select("pre").select("span").remove_attr("class");
    document.select("h2[id], h3[id], h4[id]").remove_attr("id");
    let landmarks = document.select("main, article:not(main *)");
    if let ([main], Some(body)) = (landmarks.nodes(), document.body())
        && (1..ARTICLE_CHARS_MIN).contains(&main.normalized_char_count())
        && body.normalized_char_count() < 5 * ARTICLE_CHARS_MIN
    {
        main.remove_from_parent();
        body.remove_children();
        body.append_child(main);
    }
}

fn detect_language(text: &str) -> Option<String> {
    let sample: String = text.chars().take(1_000).collect();
    let code = whatlang::detect(&sample).filter(whatlang::Info::is_reliable)?.lang().code();
    Some(LANGUAGES.split(' ').find_map(|codes| codes.strip_prefix(code)).unwrap_or(code).to_owned())
}

fn label(text: &str) -> Option<String> {
    let words = text.split_whitespace().flat_map(|word| " ".chars().chain(word.chars()));
    Some(words.skip(1).take(LABEL_CHARS_MAX).collect::<String>()).filter(|text| !text.is_empty())
}

fn base_url(document: &Document, options: &Options) -> Option<Url> {
    let url = options.url.as_deref().and_then(|url| Url::parse(url).ok());
    let resolve = |base: &str| Url::options().base_url(url.as_ref()).parse(base).ok();
    document.base_uri().as_deref().and_then(resolve).or(url)
}

fn links_to_follow(document: &Document, base: Option<&Url>) -> Vec<(String, String)> {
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
    links(document.select("a[href]:not([rel~=nofollow]), meta[http-equiv=refresh i]").nodes(), base)
}

/// The links to web pages, each once and without its fragment.
fn links(anchors: &[NodeRef<'_>], base: Option<&Url>) -> Vec<(String, String)> {
    let mut seen = BTreeSet::new();
    let links = anchors.iter().filter_map(|anchor| {
        let href = anchor.attr("href").or_else(|| refresh_target(anchor).map(Into::into))?;
        let href = href.trim().split('#').next().filter(|href| !href.is_empty())?;
        let url = match Url::options().base_url(base).parse(href) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => String::from(url),
            Err(url::ParseError::RelativeUrlWithoutBase) => href.to_owned(),
            Ok(_) | Err(_) => return None,
        };
        let is_new = url.len() <= URL_BYTES_MAX && seen.insert(url.clone());
        is_new.then(|| (url, label(&anchor.text()).unwrap_or_default()))
    });
    links.take(LINKS_MAX).collect()
}

/// The URL in the content of a `<meta http-equiv=refresh>`, such as `0; url='/a'`.
fn refresh_target(meta: &NodeRef<'_>) -> Option<String> {
    let content = meta.attr("content")?;
    let (_, target) = content.split_once([';', ','])?;
    let named = target.split_once('=').filter(|(name, _)| name.trim().eq_ignore_ascii_case("url"));
    Some(named.map_or(target, |(_, url)| url).trim().trim_matches(['"', '\'']).to_owned())
}

//! Extracts the main content of a web page: its text, tables and code, with metadata, links and token counts.
//!
//! A hostile page can take any time and memory here, so a node calls this module only in the parser process.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::content::Content;
use crate::lines::Lines;
use crate::{Unread, bounded, html};

mod article;
mod blocks;
mod confidence;
mod embedded;
mod label;
mod links;
mod omitted;
mod prepare;
mod ranks;
mod streamed;
mod tokens;
mod trim;
mod vocabulary;

pub use blocks::{Block, Kind};
pub use confidence::overlap;
pub use links::forbids_links;
pub use tokens::count_tokens;

/// Bytes at the start of a file that show whether it is a page.
const SNIFFED_BYTES: usize = 1_024;
/// Least confidence at which an import trusts the extraction, and the least length of its text.
const SURE_CONFIDENCE: f64 = 0.9;
const SURE_BYTES_MIN: usize = 500;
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
    /// With `all_links`, also lists the frames inside `noscript`. Other frames are always links.
    #[serde(default)]
    pub frames: bool,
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
    let article = article::of(html, options);
    article.page.with_content(html, article.blocks, options)
}

/// The main content as an import stores it, if the extraction is sure of it.
pub(crate) fn sure_content(html: &str) -> Option<Content> {
    let article::Article { page, blocks, .. } =
        article::of(html, &Options { confidence: true, ..Options::default() });
    let mut lines = Lines::default();
    let has_title = blocks.first().is_some_and(|first| {
        first.kind == Kind::Heading(1) || Some(&first.text) == page.title.as_ref()
    });
    let title =
        page.title.filter(|_| !has_title).map(|text| Block { kind: Kind::Heading(1), text });
    for Block { kind, text } in title.into_iter().chain(blocks) {
        let parts: Vec<_> = if kind == Kind::Table { text.lines().collect() } else { vec![&text] };
        for part in parts {
            lines.push_block(kind.into(), &format!("{part}\n"), None);
        }
        lines.push_str("\n");
    }
    (page.confidence? >= SURE_CONFIDENCE && lines.len() >= SURE_BYTES_MIN).then_some(())?;
    let mut content = Content::default();
    content.show("body", lines.trimmed());
    page.unread.iter().for_each(|unread| content.leave_out(&unread.part, &unread.reason));
    Some(content)
}

/// Splits a text into paragraphs. The confidence is 1 if all of it is returned and readable.
#[must_use]
pub fn of_text(text: &str, options: &Options) -> Page {
    of_blocks(text, paragraphs(text), Vec::new(), options)
}

pub(crate) fn paragraphs(text: &str) -> Vec<Block> {
    let unix = text.replace("\r\n", "\n");
    let paragraphs = unix.split("\n\n").filter(|part| !part.trim().is_empty());
    paragraphs
        .map(|part| Block { kind: Kind::Paragraph, text: part.trim_matches('\n').to_owned() })
        .collect()
}

/// The page of a text or a file. `unread` has the other parts of the file.
pub(crate) fn of_blocks(
    text: &str,
    blocks: Vec<Block>,
    unread: Vec<Unread>,
    options: &Options,
) -> Page {
    let page = Page { confidence: options.confidence.then_some(1.0), unread, ..Page::default() };
    page.with_content(text, blocks, options)
}

/// Decodes a page that declares its encoding in its media type or its head. A byte order mark overrides both.
#[must_use]
pub fn decode_declared<'a>(bytes: &'a [u8], media_type: &str) -> Option<Cow<'a, str>> {
    let may_be_html = media_type.is_empty()
        || ["html", "xml"].iter().any(|name| media_type.to_ascii_lowercase().contains(name))
        || html::is_page(&String::from_utf8_lossy(&bytes[..bytes.len().min(SNIFFED_BYTES)]));
    let in_head = || html::declared_encoding(bytes).filter(|_| may_be_html);
    Some(html::media_type_encoding(media_type).or_else(in_head)?.decode(bytes).0)
}

impl Page {
    fn with_content(mut self, original: &str, mut blocks: Vec<Block>, options: &Options) -> Self {
        let most = options.blocks_max.unwrap_or(usize::MAX);
        self.is_truncated = blocks.len() > most;
        if self.is_truncated {
            let part = format!("blocks {} to {}", most + 1, blocks.len());
            self.unread.push(Unread { part, reason: format!("the limit is {most} blocks") });
        }
        blocks.truncate(most);
        let content = blocks::join(&blocks);
        let damaged = content.matches(char::REPLACEMENT_CHARACTER).count();
        if damaged > 0 {
            let reason = format!("{damaged} of its characters could not be decoded");
            self.unread.push(Unread { part: "text".to_owned(), reason });
        }
        self.unread = bounded(self.unread);
        if !self.unread.is_empty() {
            self.confidence =
                self.confidence.map(|value| confidence::of_incomplete(value, &content));
        }
        self.language = self.language.or_else(|| detect_language(&content));
        self.tokens_original = count_tokens(original);
        self.tokens_extracted = count_tokens(&content);
        if options.as_blocks { Self { blocks, ..self } } else { Self { content, ..self } }
    }
}

fn detect_language(text: &str) -> Option<String> {
    let sample: String = text.chars().take(1_000).collect();
    let code = whatlang::detect(&sample).filter(whatlang::Info::is_reliable)?.lang().code();
    Some(LANGUAGES.split(' ').find_map(|codes| codes.strip_prefix(code)).unwrap_or(code).to_owned())
}

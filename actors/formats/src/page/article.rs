//! Finds the article of a web page, and accounts for the parts of it that are missing.

use dom_query::{Document, NodeRef};
use dom_smoothie::{Config, Readability};
use url::Url;

use super::label::label;
use super::prepare::{self, ARTICLE_CHARS_MIN};
use super::trim::{self, Keeps};
use super::{Block, Options, Page, blocks, confidence, embedded, links, omitted, streamed};
use crate::Unread;
use crate::error::shortened;
use crate::html::notation;

/// Empty elements that a script fills with the page.
const MOUNT_POINTS: &str = "#app, #root, #__next, #__nuxt, #___gatsby, app-root";
/// Highest confidence of a page whose content is probably in a frame or comes from a script.
const SHELL_CONFIDENCE_MAX: f64 = 0.5;

/// A page whose blocks are not yet its content.
pub(super) struct Article {
    pub(super) page: Page,
    pub(super) blocks: Vec<Block>,
    /// Characters of the text, without marks of Markdown.
    length: usize,
    /// Whether the page has only a placeholder for its text.
    is_placeholder: bool,
}

/// Reads the text for browsers without scripts or frames only if the page has little other text.
pub(super) fn of(html: &str, options: &Options) -> Article {
    let mut article = read(html, options, false);
    if article.length >= ARTICLE_CHARS_MIN {
        return article;
    }
    let lower = html.to_ascii_lowercase();
    let is_placeholder = article.is_placeholder;
    if lower.contains("<noscript") || lower.contains("<noframes") {
        let mut other = read(html, options, true);
        if other.length >= ARTICLE_CHARS_MIN || (is_placeholder && other.length > article.length) {
            other.page.title = article.page.title.or(other.page.title);
            article = other;
        }
    }
    if is_placeholder && article.length < ARTICLE_CHARS_MIN && lower.contains("<script") {
        if let Some(blocks) = embedded_blocks(html, options) {
            // No second extractor confirms that a browser would show this text.
            article.page.confidence = options.confidence.then_some(SHELL_CONFIDENCE_MAX);
            return Article { blocks, ..article };
        }
        let reason = "the page needs scripts to show its text, and they are not run".to_owned();
        article.page.unread.push(Unread { part: "scripts".to_owned(), reason });
    }
    if article.length < ARTICLE_CHARS_MIN && !article.page.unread.is_empty() {
        article.page.confidence =
            article.page.confidence.map(|value| value.min(SHELL_CONFIDENCE_MAX));
    }
    article
}

/// The prose in the data of a page's scripts.
fn embedded_blocks(html: &str, options: &Options) -> Option<Vec<Block>> {
    let keeps = Keeps { menus: false, fallbacks: false };
    let document = Document::from(trim::trim(&embedded::html_of(html)?, keeps));
    document.select("[hidden], [style*='display:none'], [style*='display: none']").remove();
    let root = document.root();
    let is_complete = notation::rewrite(root).unread.is_empty();
    let is_prose = embedded::is_prose(&blocks::plain_text(root));
    (is_complete && is_prose).then(|| blocks::of(root, options.markdown))
}

fn read(html: &str, options: &Options, with_fallbacks: bool) -> Article {
    let keeps = Keeps { menus: options.all_links, fallbacks: with_fallbacks };
    let mut reader = Readability::from(trim::trim(html, keeps));
    reader.config =
        Config { keep_classes: true, char_threshold: ARTICLE_CHARS_MIN, ..Config::default() };
    let base = links::base_url(&reader.doc, options.url.as_deref());
    let all_links = options.all_links.then(|| {
        let fallbacks = options.frames.then(|| trim::fallbacks(html)).map(Document::from);
        links::to_follow(&reader.doc, fallbacks.as_ref(), base.as_ref())
    });
    let mut page = Page { unread: restore_meaning(&reader.doc, html), ..Page::default() };
    let whole = reader.doc.clone();
    let title = |name| label(&whole.select_single(name).text());
    page.title = title("head > title").or_else(|| title("h1"));
    prepare::remove_furniture(&reader.doc);
    let second = options.confidence.then(|| confidence::densest_text(reader.doc.root()));
    let selector = select(&mut reader, &mut page);
    let main = reader.doc.select_single(selector);
    let root = main.nodes().first().copied().unwrap_or_else(|| reader.doc.root());
    let missed = missed_main(&whole, root);
    let root = missed.as_ref().map_or(root, Document::root);
    let main = dom_query::Selection::from(root);
    let omitted =
        omitted::find(whole.root(), root, root.normalized_char_count() < ARTICLE_CHARS_MIN);
    omitted.notes_before.iter().rev().for_each(|note| root.prepend_html(note.html()));
    omitted.notes_after.iter().for_each(|note| root.append_html(note.html()));
    page.unread.extend(omitted.frames.iter().map(|frame| unread_frame(*frame, base.as_ref())));
    page.links = all_links.unwrap_or_else(|| {
        links::of(&[main.select("a[href]").nodes(), &omitted.frames].concat(), base.as_ref())
    });
    let blocks = blocks::of(root, options.markdown);
    let text = if options.markdown { blocks::plain_text(root) } else { blocks::join(&blocks) };
    page.confidence =
        second.map(|second| confidence::of_article(&text, &second, omitted.sentence_bytes));
    let length = text.chars().count();
    if options.all_links && length < ARTICLE_CHARS_MIN && links::redirects_at_once(&whole) {
        page.unread.push(Unread {
            part: "redirect".to_owned(),
            reason: "the page only leads to another".to_owned(),
        });
    }
    let is_placeholder = length < ARTICLE_CHARS_MIN && is_placeholder(&whole, &text);
    Article { page, blocks, length, is_placeholder }
}

/// The element `main`, if Readability has dropped it for its links and has taken a short text beside it.
fn missed_main(whole: &Document, chosen: NodeRef<'_>) -> Option<Document> {
    let length = chosen.normalized_char_count();
    if length >= ARTICLE_CHARS_MIN {
        return None;
    }
    let main = whole.select("main:not([hidden])");
    let [main] = main.nodes() else { return None };
    let inside = main.text();
    let is_beside = chosen.text().split_whitespace().any(|word| !inside.contains(word));
    let document = Document::from(main.html());
    document.select("[hidden], [style*='display:none'], [style*='display: none']").remove();
    prepare::remove_furniture(&document);
    (is_beside && document.root().normalized_char_count() >= ARTICLE_CHARS_MIN).then_some(document)
}

/// Makes the text of a page say the same as its look and its behaviour in a browser.
fn restore_meaning(document: &Document, html: &str) -> Vec<Unread> {
    streamed::assemble(document, html);
    prepare::label_icons(document);
    let rewritten = notation::rewrite(document.root());
    prepare::unfold(document);
    prepare::keep_notes(document);
    prepare::keep_prose(document);
    prepare::join_sections(document);
    rewritten.unread
}

/// Runs Readability, takes its metadata, and returns the selector of the article.
fn select(reader: &mut Readability, page: &mut Page) -> &'static str {
    let time = reader.doc.select_single("time[datetime]").attr("datetime");
    let Ok(article) = reader.parse() else { return "body" };
    page.title = label(&article.title).or_else(|| page.title.take());
    page.byline = article.byline.as_deref().and_then(label);
    page.language = article.lang.as_deref().and_then(label);
    page.published_at = article.published_time.as_deref().or(time.as_deref()).and_then(label);
    "#readability-page-1"
}

fn unread_frame(frame: NodeRef<'_>, base: Option<&Url>) -> Unread {
    let part =
        links::target(frame, base).map_or_else(|| "frame".to_owned(), |url| format!("frame {url}"));
    Unread { part: shortened(part), reason: "its content is another page".to_owned() }
}

fn is_placeholder(document: &Document, text: &str) -> bool {
    let text = text.to_lowercase();
    text.is_empty()
        || text.starts_with("loading")
        || text.contains("enable javascript")
        || document
            .select(MOUNT_POINTS)
            .nodes()
            .iter()
            .any(|mount| mount.normalized_char_count() == 0)
}

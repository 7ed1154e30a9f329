//! Changes a page before Readability reads it, so that it keeps notes and folded parts and is not misled by furniture.

use std::collections::{HashMap, HashSet};

use dom_query::{Document, NodeRef};

use crate::html::elements::{is_among, is_block};

/// Readability adds the banners around a shorter article to it. Its default is 500.
pub(super) const ARTICLE_CHARS_MIN: usize = 200;
/// The attribute that [`keep_notes`] gives to a note.
pub(super) const NOTE: &str = "data-note";
/// Parts of a page that are never its main content.
const FURNITURE: &str = "nav, aside, body > footer, figcaption, dialog, svg, .mw-editsection";
/// Words in the class or the role of a note.
const NOTE_WORDS: &str =
    "admonition callout caution danger endnote endnotes footnote footnotes note sidenote warning";
/// Parts of a class or an id for which Readability drops an element, although authors also give them to prose.
const AMBIGUOUS: &str =
    "comment community extra legends menu related remark share social supplemental";
/// Fewest characters of a paragraph that shows its parent to be a text.
const PROSE_CHARS_MIN: usize = 80;
/// Fewer words without the end of a sentence are a label, such as `Share this article`.
const STATEMENT_WORDS_MIN: usize = 4;
const HEADINGS: &str = "h2 h3 h4 h5 h6 dt summary";
/// Levels between a button that opens a panel and the sibling of that panel.
const TOGGLE_DEPTH_MAX: usize = 3;

/// Whether a class, a role or a whole tag names a note.
pub(super) fn names_note(names: &str) -> bool {
    names.contains("doc-tip")
        || names.contains("doc-notice")
        || names
            .split(|sign: char| !sign.is_ascii_alphabetic())
            .any(|word| is_among(NOTE_WORDS, word))
}

/// Makes each note a plain section, which Readability leaves in its place.
pub(super) fn keep_notes(document: &Document) {
    for node in document.select("aside, div, section, footer").nodes() {
        let is_named =
            [node.class(), node.attr("role")].iter().flatten().any(|names| names_note(names));
        if is_named || is_plain_aside(*node) {
            node.rename("section");
            node.remove_attrs(&["class", "id", "role"]);
            node.set_attr(NOTE, "");
        }
    }
}

/// Whether an element is an aside between the paragraphs of a text that has no name and no links. Advertisements and
/// lists of other articles have both.
fn is_plain_aside(node: NodeRef<'_>) -> bool {
    node.has_name("aside")
        && node.attrs().is_empty()
        && [node.prev_element_sibling(), node.next_element_sibling()]
            .iter()
            .flatten()
            .any(|next| next.has_name("p"))
        && !node.descendants_it().any(|inner| inner.has_name("a"))
}

/// Removes the misleading names of paragraphs that stand among prose and have no links. Teasers and buttons have some.
pub(super) fn keep_prose(document: &Document) {
    let is_prose = |node: &&NodeRef<'_>| {
        !is_ambiguous(**node) && node.normalized_char_count() >= PROSE_CHARS_MIN
    };
    let paragraphs = document.select("p");
    let parents = paragraphs.nodes().iter().filter(is_prose).filter_map(NodeRef::parent);
    let texts: HashSet<_> = parents.map(|parent| parent.id).collect();
    for node in document.select("p, div").nodes() {
        let is_in_text = node.parent().is_some_and(|parent| texts.contains(&parent.id));
        if is_in_text && is_ambiguous(*node) && is_statement(*node) {
            node.remove_attrs(&["class", "id"]);
        }
    }
}

/// Gives the content of the sections of a reference page to their parent. Readability would take the longest section
/// for the article, and drop the short ones beside it.
pub(super) fn join_sections(document: &Document) {
    let headings = document.select("div[class$=section] > h2[id]:first-child");
    let mut siblings: HashMap<_, Vec<NodeRef<'_>>> = HashMap::new();
    for section in headings.nodes().iter().filter_map(NodeRef::parent) {
        // A further class or attribute may hide the section, or mark it as furniture.
        let is_plain =
            section.attrs().len() == 1 && section.class().is_some_and(|class| !class.contains(' '));
        if is_plain && !is_ambiguous(section) {
            siblings.entry(section.parent().map(|parent| parent.id)).or_default().push(section);
        }
    }
    for section in siblings.values().filter(|sections| sections.len() > 1).flatten() {
        if let Some(child) = section.first_child() {
            child.unwrap_node();
        }
    }
}

fn is_ambiguous(node: NodeRef<'_>) -> bool {
    [node.class(), node.id_attr()].iter().flatten().any(|names| {
        let names = names.to_ascii_lowercase();
        !names.contains("hidden") && AMBIGUOUS.split(' ').any(|part| names.contains(part))
    })
}

/// Whether an element is one paragraph of plain words.
fn is_statement(node: NodeRef<'_>) -> bool {
    let is_foreign = |name: &str| matches!(name, "a" | "button" | "input") || is_block(name);
    if node.descendants_it().any(|inner| inner.node_name().is_some_and(|name| is_foreign(&name))) {
        return false;
    }
    let text = node.text();
    let is_long = text.split_whitespace().count() >= STATEMENT_WORDS_MIN;
    let text = text.trim_end();
    text.ends_with(['.', '。', '।']) || is_long && !text.ends_with(':')
}

/// Opens the panels of accordions and tabs, and makes text of the buttons that name them.
pub(super) fn unfold(document: &Document) {
    document
        .select("[role=tabpanel], [hidden=until-found]")
        .nodes()
        .iter()
        .copied()
        .for_each(reveal);
    let mut panels: Option<HashMap<String, NodeRef<'_>>> = None;
    for toggle in document.select("button, [aria-expanded], [role=tab]").nodes() {
        let around = toggle.ancestors(Some(TOGGLE_DEPTH_MAX));
        let is_heading =
            |node: &NodeRef<'_>| is_among(HEADINGS, &node.node_name().unwrap_or_default());
        let controls = toggle.attr("aria-controls");
        let opens = controls.is_some() || toggle.has_attr("aria-expanded");
        let heading = around.iter().find(|outer| is_heading(outer));
        let wrappers: Vec<_> = around.iter().take_while(|outer| has_one_element(**outer)).collect();
        let is_all_of = |heading: &NodeRef<'_>| {
            wrappers.iter().any(|outer| outer.id == heading.id)
                && heading.text().trim() == toggle.text().trim()
        };
        let is_title = heading.is_some_and(|heading| opens || is_all_of(heading));
        let named =
            controls.and_then(|id| panels.get_or_insert_with(|| by_id(document)).remove(&*id));
        let next = || [*toggle].iter().chain(&around).find_map(NodeRef::next_element_sibling);
        let has_prose =
            named.is_some_and(|panel| panel.children_it(false).any(|child| child.has_name("p")));
        let is_accordion = toggle.class().is_some_and(|class| class.contains("accordion"));
        let is_question = toggle.text().trim_end().ends_with(['?', '？', '؟']);
        if !(is_title || is_accordion || has_prose || is_question) {
            continue;
        }
        named.or_else(next).into_iter().for_each(reveal);
        // Readability drops classes such as `accordion-header`.
        for outer in wrappers.into_iter().chain(heading) {
            outer.remove_attrs(&["class", "id"]);
        }
        toggle.remove_attrs(&["class", "id"]);
        if toggle.has_name("button") || toggle.has_name("a") {
            toggle.rename(if heading.is_some() { "span" } else { "p" });
        }
    }
}

fn has_one_element(node: NodeRef<'_>) -> bool {
    node.first_element_child().is_some_and(|first| first.next_element_sibling().is_none())
}

fn by_id(document: &Document) -> HashMap<String, NodeRef<'_>> {
    document
        .select("[id]")
        .nodes()
        .iter()
        .filter_map(|node| Some((node.id_attr()?.into(), *node)))
        .collect()
}

fn reveal(panel: NodeRef<'_>) {
    panel.remove_attrs(&["aria-hidden", "hidden", "style"]);
    panel.remove_class("hidden");
}

/// Gives an icon in a table its title as a label, because the icon itself is furniture.
pub(super) fn label_icons(document: &Document) {
    for title in document.select("svg > title").nodes() {
        if let Some(icon) = title.parent() {
            icon.set_attr("aria-label", &title.text());
        }
        title.remove_from_parent();
    }
}

/// Removes the parts of a page that mislead Readability.
pub(super) fn remove_furniture(document: &Document) {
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

//! Facts about elements that the plain reader and the extractor share.

use dom_query::NodeRef;

/// Elements whose content is not markup.
const RAW_TEXT: &str = "iframe noembed noframes noscript script style textarea title xmp";
/// Elements that would change the meaning of all later text if they stayed open.
const NOTATION: &str = "del rp rt s strike sub sup";
/// Elements that show another file.
pub(crate) const FRAMES: &str = "frame, iframe, embed, object";

pub(crate) fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

#[rustfmt::skip]
pub(crate) fn is_block(name: &str) -> bool {
    matches!(name, "address" | "article" | "caption" | "center" | "dd" | "details" | "div" | "dl" | "dt" | "fieldset"
        | "figure" | "footer" | "form" | "header" | "hr" | "li" | "main" | "p" | "section" | "summary" | "table" | "td"
        | "th" | "tr" | "ul" | "blockquote" | "h1" | "h2" | "h3" | "h4" | "h5" | "h6" | "ol" | "pre")
}

/// Whether a tag such as `<script …/>` of XHTML needs an end tag. A parser of HTML ignores the slash, and takes the
/// rest of the page as the content of the element.
pub(crate) fn needs_end_tag(name: &str) -> bool {
    is_among(RAW_TEXT, name) || is_among(NOTATION, name) || name.contains(':')
}

/// The children of a node, or the content of a template.
pub(crate) fn children(mut node: NodeRef<'_>) -> impl Iterator<Item = NodeRef<'_>> {
    let content = node.element_ref().and_then(|element| element.template_contents);
    node.id = content.unwrap_or(node.id);
    node.children_it(false)
}

/// Whether an element has one of these classes.
pub(crate) fn has_class_among(node: NodeRef<'_>, names: &str) -> bool {
    node.class().is_some_and(|all| all.split_ascii_whitespace().any(|class| is_among(names, class)))
}

/// Whether the attribute `style` gives a word to a property whose name begins with `property`.
pub(crate) fn has_style(node: NodeRef<'_>, property: &str, word: &str) -> bool {
    let Some(style) = node.attr("style") else { return false };
    let style = style.to_ascii_lowercase();
    let mut declarations = style.split(';').filter_map(|declaration| declaration.split_once(':'));
    declarations.any(|(name, value)| {
        name.trim().starts_with(property) && value.split([' ', '!']).any(|found| found == word)
    })
}

/// The address of the file that one of [`FRAMES`] shows.
pub(crate) fn frame_source(frame: NodeRef<'_>) -> Option<String> {
    let source = frame.attr("src").or_else(|| frame.attr("data"))?;
    let source = source.trim();
    let is_blank =
        source.is_empty() || source.starts_with("about:") || source.starts_with("javascript:");
    (!is_blank).then(|| source.to_owned())
}

//! The names of styles, which can hold a sentence. A file may claim that any style is built in, so the words of the
//! name decide.

use crate::xml::is_among;

/// The words of the longer names that Word, Excel and `LibreOffice` give to their own styles.
const BUILT_IN: &str = "accent acronym address and annotation arrow attribute auto balloon block body book bottom \
    bullet caption cell char character classic code colorful columns comment cont contents continue dark default \
    definition document drawing effects emphasis end endnote figure figures fill first font footer footnote form grid \
    header heading html hyperlink illustration indent index intense internet keyboard layout left light line link list \
    macro mail map medium message no normal note number numbering object of outline page paragraph plain preformatted \
    quote reference right sample shading signature simple smart start style subject subtle table text title toc top \
    typewriter user variable visited web with without authorities";

/// The name with spaces between its words, unless it is built in. `OpenDocument` writes a space as `_20_`.
pub(crate) fn custom(name: &str) -> Option<String> {
    let name = name.replace("_20_", " ").replace('_', " ");
    let mut words = name.split(|next: char| !next.is_alphabetic());
    let is_custom = words.any(|word| word.len() > 1 && !is_among(BUILT_IN, &word.to_lowercase()));
    is_custom.then_some(name)
}

/// Whether an attribute of an element has the name of a style.
pub(crate) fn is_name(element: &str, attribute: &str) -> bool {
    match attribute {
        "val" => matches!(element, "name" | "aliases"),
        "name" | "display-name" | "styleId" => {
            element.ends_with("style")
                || matches!(element, "cellStyle" | "lsdException" | "master-page" | "tableStyle")
        }
        _ => false,
    }
}

//! The styles of `OpenDocument` that change the text: lists, hiding, striking, raising and symbol fonts.

use std::collections::HashMap;
use std::rc::Rc;

use super::lists::ListStyle;
use crate::flow::Position;
use crate::symbols::Symbols;
use crate::xml::Element;

/// Longest chain of styles that inherit from each other. It also ends a cycle.
const PARENTS_MAX: usize = 32;

/// The properties of characters that a style sets.
#[derive(Clone, Copy, Default)]
pub(super) struct Look {
    pub(super) is_hidden: Option<bool>,
    pub(super) is_struck: Option<bool>,
    pub(super) position: Option<Position>,
    pub(super) symbols: Option<Symbols>,
}

#[derive(Default)]
pub(super) struct Styles {
    by_name: HashMap<String, Style>,
    lists: HashMap<String, Rc<ListStyle>>,
    /// The numbering of headings.
    pub(super) outline: Rc<ListStyle>,
}

struct Style {
    parent: Option<String>,
    look: Look,
    list: Option<String>,
    hides_slide: bool,
}

impl Styles {
    /// Reads the styles of several entries. A later style replaces an earlier one of the same name.
    pub(super) fn read<'a>(tops: impl Iterator<Item = Element<'a>>) -> Self {
        let mut styles = Self::default();
        for element in tops.flat_map(Element::descendants) {
            let name = || element.attribute("name").unwrap_or_default().into_owned();
            match element.name() {
                "style" => styles.by_name.extend([(name(), Style::read(element))]),
                "list-style" => styles.lists.extend([(name(), ListStyle::read(element).into())]),
                "outline-style" => styles.outline = ListStyle::read(element).into(),
                _ => {}
            }
        }
        styles
    }

    /// The look of a paragraph or a span inside of text with the look `around`.
    pub(super) fn look(&self, element: Element<'_>, around: Look) -> Look {
        self.chain(element).fold(Look::default(), |look, style| look.over(style.look)).over(around)
    }

    pub(super) fn list(&self, name: &str) -> Option<Rc<ListStyle>> {
        self.lists.get(name).cloned()
    }

    /// The name of the list style in the style of a paragraph. An empty name turns the numbering off.
    pub(super) fn list_name(&self, paragraph: Element<'_>) -> Option<&str> {
        self.chain(paragraph).find_map(|style| style.list.as_deref())
    }

    pub(super) fn is_hidden_slide(&self, slide: Element<'_>) -> bool {
        self.chain(slide).any(|style| style.hides_slide)
    }

    fn chain<'a>(&'a self, element: Element<'_>) -> impl Iterator<Item = &'a Style> + use<'a> {
        let own = element.attribute("style-name").and_then(|name| self.by_name.get(&*name));
        std::iter::successors(own, |style| self.by_name.get(style.parent.as_ref()?))
            .take(PARENTS_MAX)
    }
}

impl Style {
    fn read(style: Element<'_>) -> Self {
        let slide = style.child("drawing-page-properties");
        Self {
            parent: style.attribute("parent-style-name").map(Into::into),
            look: style.child("text-properties").map(Look::read).unwrap_or_default(),
            list: style.attribute("list-style-name").map(Into::into),
            hides_slide: slide.is_some_and(|found| found.has("visibility", "hidden")),
        }
    }
}

impl Look {
    fn read(properties: Element<'_>) -> Self {
        let position = |text: &str| match text.split(['%', ' ']).next().unwrap_or_default() {
            "super" => Position::Raised,
            "sub" => Position::Lowered,
            percent => Position::of_offset(percent.parse().unwrap_or(0.0)),
        };
        Self {
            is_hidden: properties.attribute("display").map(|display| display == "none"),
            is_struck: properties.attribute("text-line-through-style").map(|line| line != "none"),
            position: properties.attribute("text-position").map(|text| position(&text)),
            symbols: properties.attribute("font-name").and_then(|font| Symbols::of_font(&font)),
        }
    }

    fn over(self, base: Self) -> Self {
        Self {
            is_hidden: self.is_hidden.or(base.is_hidden),
            is_struck: self.is_struck.or(base.is_struck),
            position: self.position.or(base.position),
            symbols: self.symbols.or(base.symbols),
        }
    }
}

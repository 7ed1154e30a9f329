//! The properties of styles that change the text of a DOCX: headings, numbering, hiding, striking, raising and symbol fonts.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::flow::Position;
use crate::symbols::Symbols;
use crate::xml::Element;

/// Longest chain of styles that are based on each other. It also ends a cycle.
const BASES_MAX: usize = 32;

/// The properties that a style, a paragraph or a run sets.
#[derive(Clone, Copy, Default)]
pub(super) struct Look {
    pub(super) is_hidden: Option<bool>,
    pub(super) is_struck: Option<bool>,
    pub(super) is_struck_twice: Option<bool>,
    pub(super) position: Option<Position>,
    pub(super) font: Option<Font>,
    pub(super) list: Option<u32>,
    pub(super) level: Option<usize>,
    /// The level of a heading, from 0.
    pub(super) outline: Option<usize>,
}

#[derive(Clone, Copy)]
pub(super) enum Font {
    Letters,
    Symbols(Symbols),
}

/// The styles by their id, each with the properties that it inherits.
#[derive(Default)]
pub(super) struct Styles(HashMap<String, Look>);

struct Declared<'a> {
    look: Look,
    base: Option<Cow<'a, str>>,
}

impl Styles {
    pub(super) fn read(top: Element<'_>) -> Self {
        let mut declared = HashMap::new();
        for style in top.all("style") {
            let look =
                Look::of_run(style.child("rPr")).over(Look::of_paragraph(style.child("pPr")));
            // Word knows its own headings by their names.
            let name = value(style, "name").unwrap_or_default().to_lowercase();
            let level = name
                .strip_prefix("heading ")
                .and_then(|level| level.parse::<usize>().ok()?.checked_sub(1));
            let look = look.over(Look {
                outline: level.or_else(|| (name == "title").then_some(0)),
                ..Look::default()
            });
            let base = value(style, "basedOn");
            declared.extend(style.attribute("styleId").map(|id| (id, Declared { look, base })));
        }
        let inherited = |style| {
            let chain = std::iter::successors(Some(style), |last: &&Declared<'_>| {
                declared.get(last.base.as_ref()?)
            });
            chain.take(BASES_MAX).fold(Look::default(), |look, base| look.over(base.look))
        };
        Self(
            declared
                .iter()
                .map(|(id, style)| (id.clone().into_owned(), inherited(style)))
                .collect(),
        )
    }

    pub(super) fn get(&self, id: Option<&str>) -> Look {
        id.and_then(|id| self.0.get(id)).copied().unwrap_or_default()
    }

    /// The properties of a run, with those of its character style.
    pub(super) fn of_run(&self, properties: Option<Element<'_>>) -> Look {
        let style = properties.and_then(|found| value(found, "rStyle"));
        Look::of_run(properties).over(self.get(style.as_deref()))
    }
}

impl Look {
    pub(super) fn of_run(properties: Option<Element<'_>>) -> Self {
        let mut look = Self::default();
        for property in properties.into_iter().flat_map(Element::children) {
            match property.name() {
                "vanish" => look.is_hidden = Some(is_on(property)),
                "strike" => look.is_struck = Some(is_on(property)),
                "dstrike" => look.is_struck_twice = Some(is_on(property)),
                "vertAlign" if property.has("val", "superscript") => {
                    look.position = Some(Position::Raised)
                }
                "vertAlign" if property.has("val", "subscript") => {
                    look.position = Some(Position::Lowered)
                }
                "vertAlign" => look.position = Some(Position::Normal),
                "rFonts" => {
                    let font = |name: Cow<'_, str>| {
                        Symbols::of_font(&name).map_or(Font::Letters, Font::Symbols)
                    };
                    let themed = || property.attribute("asciiTheme").map(|_| Font::Letters);
                    look.font = property.attribute("ascii").map(font).or_else(themed);
                }
                _ => {}
            }
        }
        look
    }

    pub(super) fn of_paragraph(properties: Option<Element<'_>>) -> Self {
        let numbering = properties.and_then(|found| found.child("numPr"));
        Self {
            list: numbering.and_then(|found| found.child("numId")?.number("val")),
            level: numbering.and_then(|found| found.child("ilvl")?.number("val")),
            outline: properties.and_then(|found| found.child("outlineLvl")?.number("val")),
            ..Self::default()
        }
    }

    /// These properties, completed by those of `base`.
    pub(super) fn over(self, base: Self) -> Self {
        Self {
            is_hidden: self.is_hidden.or(base.is_hidden),
            is_struck: self.is_struck.or(base.is_struck),
            is_struck_twice: self.is_struck_twice.or(base.is_struck_twice),
            position: self.position.or(base.position),
            font: self.font.or(base.font),
            list: self.list.or(base.list),
            level: self.level.or(base.level),
            outline: self.outline.or(base.outline),
        }
    }

    pub(super) fn symbols(self) -> Option<Symbols> {
        match self.font? {
            Font::Letters => None,
            Font::Symbols(symbols) => Some(symbols),
        }
    }
}

/// The value of the child with this name.
pub(super) fn value<'a>(parent: Element<'a>, name: &str) -> Option<Cow<'a, str>> {
    parent.child(name)?.attribute("val")
}

/// Whether a switch is on, as it is without a value.
pub(super) fn is_on(switch: Element<'_>) -> bool {
    !matches!(switch.attribute("val").as_deref(), Some("0" | "false" | "off"))
}

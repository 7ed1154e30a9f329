//! One of the two files of a comparison, with the text and the bytes that each of its elements gives.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::Range;

use super::package::{self, Link};
use crate::docx::trace::{Kind, ListItem, Token};
use crate::export::Unfit;
use crate::export::align::{self, Span};
use crate::export::original::Original;
use crate::export::pack::Draft;
use crate::xml::{Element, Tree, is_among};

/// Fields whose result depends on the layout, and so on the program that saved the file.
const PAGE_FIELDS: &str = "PAGE NUMPAGES SECTIONPAGES";

pub(super) struct Source<'a> {
    pub(super) original: &'a Original<'a>,
    pub(super) parts: Vec<Part<'a>>,
    pub(super) styles: Option<Tree>,
    pub(super) numbering: Option<Tree>,
    pub(super) has_even_pages: bool,
}

/// An entry with text. Its maps have the indexes of elements as keys.
pub(super) struct Part<'a> {
    pub(super) entry: &'a str,
    pub(super) root: Element<'a>,
    pub(super) links: HashMap<String, Link>,
    /// A hash of each picture, by the id of its link.
    pub(super) pictures: HashMap<String, u64>,
    pub(super) items: HashMap<usize, ListItem>,
    pub(super) page_numbers: HashSet<usize>,
    tokens: HashMap<usize, Vec<&'a Token>>,
    spans: HashMap<usize, Vec<Span<'a>>>,
}

impl<'a> Source<'a> {
    pub(super) fn read(original: &'a Original<'a>) -> Result<Self, Unfit> {
        let trace = &original.trace;
        let parts = (0..trace.parts.len()).map(|index| Part::read(original, index));
        let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
        for token in trace.tokens.iter().chain(&trace.repeated) {
            parts[token.part].tokens.entry(token.node).or_default().push(token);
        }
        for span in align::spans(&trace.tokens, &original.text).ok_or(Unfit::Unusual)? {
            let Some(token) = span.token else { continue };
            parts[token.part].spans.entry(token.node).or_default().push(span);
        }
        let draft = Draft { original: original.file, ..Draft::default() };
        let tree = |kind| draft.tree(&parts[0].entry_of(kind));
        let styles = tree("styles")?;
        let numbering = tree("numbering")?;
        let has_even_pages =
            tree("settings")?.is_some_and(|it| it.top().all("evenAndOddHeaders").any(is_on));
        Ok(Self { original, parts, styles, numbering, has_even_pages })
    }

    /// The bytes of the body, the footnotes, the endnotes, the headers and the footers, each with the line breaks before
    /// them.
    pub(super) fn regions(&self) -> [Range<usize>; 5] {
        let text = &self.original.text;
        let start = |name: &str| {
            let parts = self.parts.iter().filter(|part| part.root.name() == name);
            let first = parts.map(|part| part.all_bytes(part.root)).find_map(|bytes| {
                Some(bytes.start + text[bytes].find(|it: char| !it.is_whitespace())?)
            })?;
            Some(text[..text[..first].rfind('\n').unwrap_or(0)].trim_end_matches('\n').len())
        };
        let footers = start("ftr").unwrap_or(text.len());
        let headers = start("hdr").unwrap_or(footers);
        let endnotes = start("endnotes").unwrap_or(headers);
        let footnotes = start("footnotes").unwrap_or(endnotes);
        [
            0..footnotes,
            footnotes..endnotes,
            endnotes..headers,
            headers..footers,
            footers..text.len(),
        ]
    }

    /// The index of the header or the footer to which a section refers.
    pub(super) fn margin(&self, reference: Element<'_>) -> Option<usize> {
        let entry = self.parts[0].links.get(&*reference.attribute("id")?)?.entry.as_ref()?;
        self.parts.iter().position(|part| part.entry == entry)
    }
}

impl<'a> Part<'a> {
    fn read(original: &'a Original<'a>, index: usize) -> Result<Self, Unfit> {
        let traced = &original.trace.parts[index];
        let root = original.trees[index].top().children().next().ok_or(Unfit::Unusual)?;
        let links = package::links(original.file, &traced.entry)?;
        let pictures = links.iter().filter(|(_, link)| link.kind.ends_with("/image"));
        let hashed = |link: &Link| {
            hash(link.entry.as_ref().and_then(|it| package::bytes(original.file, it).ok()))
        };
        Ok(Self {
            entry: &traced.entry,
            root,
            pictures: pictures.map(|(id, link)| (id.clone(), hashed(link))).collect(),
            links,
            items: traced.items.clone(),
            page_numbers: page_numbers(root),
            tokens: HashMap::new(),
            spans: HashMap::new(),
        })
    }

    /// The name that the entry of a kind such as `styles` has, or would have.
    pub(super) fn entry_of(&self, kind: &str) -> String {
        let links = self.links.values().filter(|link| link.kind.rsplit('/').next() == Some(kind));
        links
            .filter_map(|link| link.entry.clone())
            .min()
            .unwrap_or_else(|| format!("word/{kind}.xml"))
    }

    pub(super) fn tokens(&self, element: Element<'_>) -> &[&'a Token] {
        self.tokens.get(&element.index()).map_or(&[], Vec::as_slice)
    }

    pub(super) fn text(&self, element: Element<'_>, kind: Kind) -> Option<&'a str> {
        self.tokens(element).iter().find(|token| token.kind == kind).map(|token| &*token.text)
    }

    /// The characters that an element and its descendants show, without white space and counted numbers.
    pub(super) fn letters(&self, element: Element<'_>) -> String {
        let all = [element].into_iter().chain(element.descendants());
        let tokens = all
            .filter(|it| !self.page_numbers.contains(&it.index()))
            .flat_map(|it| self.tokens(it));
        tokens
            .filter(|it| !it.kind.is_counted())
            .flat_map(|it| it.text.split_whitespace())
            .collect()
    }

    pub(super) fn bytes(&self, element: Element<'_>, kind: Kind) -> Range<usize> {
        let spans =
            self.spans(element).iter().filter(|span| span.token.is_some_and(|it| it.kind == kind));
        spans.map(|span| span.bytes.clone()).fold(0..0, union)
    }

    /// The bytes of an element and its descendants.
    pub(super) fn all_bytes(&self, element: Element<'_>) -> Range<usize> {
        let spans =
            [element].into_iter().chain(element.descendants()).flat_map(|it| self.spans(it));
        spans.map(|span| span.bytes.clone()).fold(0..0, union)
    }

    /// The bytes of one character of an element.
    pub(super) fn character(&self, element: Element<'_>, source: Range<usize>) -> Range<usize> {
        let spans = self.spans(element);
        match spans.get(spans.partition_point(|span| span.source.end <= source.start)) {
            Some(span) if span.source.len() == span.bytes.len() => {
                let start = span.bytes.start + source.start.saturating_sub(span.source.start);
                start..start + source.len()
            }
            Some(span) => span.bytes.clone(),
            None => 0..0,
        }
    }

    fn spans(&self, element: Element<'_>) -> &[Span<'a>] {
        self.spans.get(&element.index()).map_or(&[], Vec::as_slice)
    }
}

/// The indexes of the elements that show the number of a page.
pub(super) fn page_numbers(root: Element<'_>) -> HashSet<usize> {
    let mut found = HashSet::new();
    let mut instruction = String::new();
    for element in root.descendants() {
        match element.name() {
            "fldSimple" if element.attribute("instr").is_some_and(|it| counts_pages(&it)) => {
                found.extend(element.all("t").map(Element::index));
            }
            "fldChar" if !element.has("fldCharType", "separate") => instruction.clear(),
            "instrText" => instruction += &element.text(),
            "t" if counts_pages(&instruction) => found.extend([element.index()]),
            _ => {}
        }
    }
    found
}

pub(super) fn counts_pages(instruction: &str) -> bool {
    instruction
        .split_whitespace()
        .next()
        .is_some_and(|it| is_among(PAGE_FIELDS, &it.to_uppercase()))
}

pub(super) fn is_on(switch: Element<'_>) -> bool {
    !matches!(switch.attribute("val").as_deref(), Some("0" | "false" | "off" | "none"))
}

/// The value of a property.
pub(super) fn value(properties: Option<Element<'_>>, name: &str) -> Option<String> {
    Some(properties?.child(name)?.attribute("val")?.into_owned())
}

/// The range around two others. An empty one does not count.
pub(super) fn union(one: Range<usize>, other: Range<usize>) -> Range<usize> {
    match (one.is_empty(), other.is_empty()) {
        (_, true) => one,
        (true, false) => other,
        (false, false) => one.start.min(other.start)..one.end.max(other.end),
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

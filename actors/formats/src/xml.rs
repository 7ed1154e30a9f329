//! XML as a tree. A node is a range of the source and takes 16 bytes, so a tree needs little more memory than its XML.
//! A tree records the text that a reader has taken, so that a scan gets all the rest.

use std::borrow::Cow;
use std::cell::Cell;
use std::str::FromStr;

use quick_xml::escape::unescape;
use quick_xml::events::Event;
use quick_xml::events::attributes::Attributes;

use crate::error::ReadError;

/// Deepest nesting of elements. It also bounds the recursion of the readers.
const DEPTH_MAX: usize = 512;

/// A parsed XML file. Entities of a DTD stay unresolved.
pub(crate) struct Tree {
    xml: String,
    /// The nodes in the order of the source, after one that stands for the file.
    nodes: Vec<Node>,
}

struct Node {
    kind: Kind,
    is_taken: Cell<bool>,
    start: u32,
    end: u32,
    /// Index of the first node after its descendants.
    after: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Element,
    Text,
    CData,
    /// A comment, a processing instruction or a DTD.
    Remark,
}

/// An element of a [`Tree`]. Elements and attributes are named without their prefix, because writers choose prefixes
/// freely.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a> {
    tree: &'a Tree,
    index: usize,
}

/// A piece of the content of an element.
pub(crate) enum Child<'a> {
    Element(Element<'a>),
    Text(Text<'a>),
}

/// Characters between two tags, or a part of them.
#[derive(Clone, Copy)]
pub(crate) struct Text<'a> {
    tree: &'a Tree,
    node: &'a Node,
}

impl Tree {
    /// Parses a file. An error names `format` as the damaged one.
    pub(crate) fn parse(mut xml: String, format: &str) -> Result<Self, ReadError> {
        if u32::try_from(xml.len()).is_err() {
            return Err(ReadError::too_large(4, "GiB of XML"));
        }
        xml.drain(..xml.len() - xml.trim_start_matches('\u{feff}').len());
        let mut reader = quick_xml::Reader::from_str(&xml);
        reader.config_mut().allow_dangling_amp = true;
        let mut nodes =
            vec![Node { kind: Kind::Element, is_taken: false.into(), start: 0, end: 0, after: 0 }];
        let mut open = Vec::new();
        loop {
            let start = reader.buffer_position() as u32;
            let event = reader.read_event().map_err(|error| ReadError::damaged(format, error))?;
            let end = reader.buffer_position() as u32;
            let after = nodes.len() as u32 + 1;
            let inside = |kind, opening: &str, closing: &str| Node {
                kind,
                is_taken: false.into(),
                start: start + opening.len() as u32,
                end: end - closing.len() as u32,
                after,
            };
            match event {
                Event::Start(_) if open.len() == DEPTH_MAX => return Err(ReadError::TooDeep),
                Event::Start(_) => {
                    open.push(nodes.len());
                    nodes.push(inside(Kind::Element, "<", ">"));
                }
                Event::End(_) => nodes[open.pop().unwrap_or(0)].after = after - 1,
                Event::Empty(_) => nodes.push(inside(Kind::Element, "<", "/>")),
                Event::Text(_) | Event::GeneralRef(_) => nodes.push(inside(Kind::Text, "", "")),
                Event::CData(_) => nodes.push(inside(Kind::CData, "<![CDATA[", "]]>")),
                Event::Comment(_) => nodes.push(inside(Kind::Remark, "<!--", "-->")),
                Event::PI(_) | Event::DocType(_) => nodes.push(inside(Kind::Remark, "<?", ">")),
                Event::Decl(_) => {}
                Event::Eof if open.is_empty() => break,
                Event::Eof => return Err(ReadError::damaged(format, "its XML breaks off")),
            }
        }
        nodes[0].after = nodes.len() as u32;
        Ok(Self { xml, nodes })
    }

    /// The parent of the root element.
    pub(crate) fn top(&self) -> Element<'_> {
        Element { tree: self, index: 0 }
    }

    /// The element with this [`Element::index`].
    pub(crate) fn element(&self, index: usize) -> Element<'_> {
        Element { tree: self, index }
    }

    /// The index of the parent of each node.
    pub(crate) fn parents(&self) -> Vec<u32> {
        let mut parents = vec![0; self.nodes.len()];
        for parent in self.top().descendants() {
            parent.children().for_each(|child| parents[child.index] = parent.index as u32);
        }
        parents
    }

    /// The source with new names for some elements. Parsed again, all elements have the same indexes.
    pub(crate) fn renamed(&self, name_of: &dyn Fn(Element<'_>) -> Option<&'static str>) -> String {
        let mut names = Vec::new();
        for element in self.top().descendants() {
            let Some(name) = name_of(element) else { continue };
            let old = element.full_name();
            let start = self.nodes[element.index].start as usize;
            let end = element.source().rfind(&format!("</{old}")).map(|at| start + at + 1);
            names.extend(end.into_iter().chain([start]).map(|at| (at..at + old.len(), name)));
        }
        names.sort_by_key(|(old, _)| old.start);
        let mut xml = String::new();
        let mut done = 0;
        for (old, name) in names {
            xml.extend([self.xml.get(done..old.start).unwrap_or_default(), name]);
            done = old.end;
        }
        xml + &self.xml[done..]
    }

    /// The comments, processing instructions and DTD.
    pub(crate) fn remarks(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().filter(|node| node.kind == Kind::Remark).map(|node| self.source(node))
    }

    fn source(&self, node: &Node) -> &str {
        self.xml.get(node.start as usize..node.end as usize).unwrap_or_default()
    }

    /// The position after a node. Nodes do not store it, because only an export needs it.
    fn end_of(&self, index: usize) -> usize {
        let node = &self.nodes[index];
        let end = node.end as usize;
        let closed = |from: usize| {
            let rest = self.xml.as_bytes().get(from..).unwrap_or_default();
            memchr::memchr(b'>', rest).map_or(self.xml.len(), |at| from + at + 1)
        };
        match node.kind {
            Kind::Text => end,
            Kind::Element if self.xml.as_bytes().get(end) == Some(&b'>') => {
                let within = |child: usize| (child < node.after as usize).then_some(child);
                let next = |child: &usize| within(self.nodes[*child].after as usize);
                let last = std::iter::successors(within(index + 1), next).last();
                closed(last.map_or(end + 1, |last| self.end_of(last)))
            }
            Kind::Element | Kind::CData | Kind::Remark => closed(end),
        }
    }

    fn child(&self, index: usize) -> Option<Child<'_>> {
        let node = &self.nodes[index];
        match node.kind {
            Kind::Element => Some(Child::Element(Element { tree: self, index })),
            Kind::Text | Kind::CData => Some(Child::Text(Text { tree: self, node })),
            Kind::Remark => None,
        }
    }
}

impl<'a> Element<'a> {
    pub(crate) fn name(self) -> &'a str {
        local(self.full_name())
    }

    /// The name with its prefix.
    pub(crate) fn full_name(self) -> &'a str {
        let tag = self.tag();
        &tag[..tag.bytes().position(|byte| byte.is_ascii_whitespace()).unwrap_or(tag.len())]
    }

    /// The attributes, each with its prefix. A damaged one ends them. It has no name and the whole tag as its value,
    /// so that a scan still gets the rest.
    pub(crate) fn attributes(self) -> impl Iterator<Item = (&'a str, Cow<'a, str>)> {
        let mut all = Attributes::new(self.tag(), self.full_name().len());
        // The check for duplicates takes quadratic time.
        all.with_checks(false);
        let mut is_damaged = false;
        all.map_while(move |attribute| {
            if is_damaged {
                return None;
            }
            let Ok(attribute) = attribute else {
                is_damaged = true;
                return Some(("", unescaped(self.tag())));
            };
            let value = match attribute.value {
                Cow::Borrowed(value) => unescaped(value),
                Cow::Owned(value) => unescaped(&value).into_owned().into(),
            };
            Some((attribute.key.into_inner(), value))
        })
    }

    pub(crate) fn attribute(self, name: &str) -> Option<Cow<'a, str>> {
        self.attributes().find(|(key, _)| local(key) == name).map(|(_, value)| value)
    }

    /// Whether the attribute has this value.
    pub(crate) fn has(self, name: &str, value: &str) -> bool {
        self.attribute(name).is_some_and(|found| found == value)
    }

    pub(crate) fn number<T: FromStr>(self, name: &str) -> Option<T> {
        self.attribute(name)?.trim().parse().ok()
    }

    pub(crate) fn content(self) -> impl Iterator<Item = Child<'a>> {
        let nodes = &self.tree.nodes;
        let end = nodes[self.index].after as usize;
        let within = move |index: usize| (index < end).then_some(index);
        let next = move |index: &usize| within(nodes[*index].after as usize);
        std::iter::successors(within(self.index + 1), next)
            .filter_map(|index| self.tree.child(index))
    }

    pub(crate) fn children(self) -> impl Iterator<Item = Self> {
        self.content().filter_map(|child| match child {
            Child::Element(element) => Some(element),
            Child::Text(_) => None,
        })
    }

    pub(crate) fn child(self, name: &str) -> Option<Self> {
        self.children().find(|child| child.name() == name)
    }

    pub(crate) fn descendants(self) -> impl Iterator<Item = Self> {
        let Self { tree, index } = self;
        let below = index + 1..tree.nodes[index].after as usize;
        below
            .filter(|index| tree.nodes[*index].kind == Kind::Element)
            .map(move |index| Self { tree, index })
    }

    /// The descendants with this name.
    pub(crate) fn all(self, name: &'a str) -> impl Iterator<Item = Self> {
        self.descendants().filter(move |element| element.name() == name)
    }

    /// The text of the element and its descendants, without separators.
    pub(crate) fn text(self) -> String {
        self.texts().map(Text::get).collect()
    }

    /// Returns [`Self::text`] and records that the reader shows it.
    pub(crate) fn take(self) -> String {
        self.texts().map(Text::take).collect()
    }

    /// Leaves all text of the element to the scan, also text that was taken.
    pub(crate) fn put_back(self) {
        self.texts().for_each(|text| text.node.is_taken.set(false));
    }

    fn texts(self) -> impl Iterator<Item = Text<'a>> {
        let Self { tree, index } = self;
        let below = &tree.nodes[index + 1..tree.nodes[index].after as usize];
        let texts = below.iter().filter(|node| matches!(node.kind, Kind::Text | Kind::CData));
        texts.map(move |node| Text { tree, node })
    }

    /// The name and the attributes, as the source has them.
    pub(crate) fn tag(self) -> &'a str {
        self.tree.source(&self.tree.nodes[self.index])
    }

    /// The number of the element in its tree, in the order of the source.
    pub(crate) fn index(self) -> usize {
        self.index
    }

    /// Whether a sorted list has the index of the element or of a descendant.
    pub(crate) fn has_any(self, indexes: &[usize]) -> bool {
        let first = indexes.get(indexes.partition_point(|index| *index < self.index));
        first.is_some_and(|index| *index < self.tree.nodes[self.index].after as usize)
    }

    /// The element as the source has it, with its tags.
    pub(crate) fn source(self) -> &'a str {
        let start = (self.tree.nodes[self.index].start as usize).saturating_sub(1);
        self.tree.xml.get(start..self.tree.end_of(self.index)).unwrap_or_default()
    }
}

impl<'a> Text<'a> {
    pub(crate) fn get(self) -> Cow<'a, str> {
        let source = self.tree.source(self.node);
        if self.node.kind == Kind::CData { source.into() } else { unescaped(source) }
    }

    /// Returns the characters and records that the reader shows them.
    pub(crate) fn take(self) -> Cow<'a, str> {
        self.node.is_taken.set(true);
        self.get()
    }

    pub(crate) fn is_taken(self) -> bool {
        self.node.is_taken.get()
    }
}

/// A name without its prefix.
pub(crate) fn local(name: &str) -> &str {
    name.bytes().position(|byte| byte == b':').map_or(name, |colon| &name[colon + 1..])
}

/// Whether a list of names with spaces between them has this name.
pub(crate) fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

fn unescaped(text: &str) -> Cow<'_, str> {
    unescape(text).unwrap_or(Cow::Borrowed(text))
}

//! Translates the styles and lists of the new file into those of the old one, and copies those that it lacks. Programs
//! change the ids when they save, so styles are matched by their names, and lists by the paragraphs that they share.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::looks::Styles;
use super::package::{Package, document};
use super::script::Script;
use super::source::{Source, value};
use super::story::Role;
use super::{Attempt, NEW, OLD, SIDES};
use crate::docx::trace::ListItem;
use crate::export::markup::escaped;
use crate::export::original::copied;
use crate::xml::{Element, Tree};

pub(super) struct Definitions<'a> {
    pub(super) styles: [Styles<'a>; 2],
    sources: [&'a Source<'a>; 2],
    /// The id in the result of each style of the new file that has one so far.
    ids: HashMap<String, String>,
    /// Styles of the new file that are still to be copied.
    wanted: Vec<String>,
    /// The old list of each new one.
    lists: HashMap<u32, u32>,
    /// The list and the level that old styles give by themselves.
    styled: HashMap<String, ListItem>,
    /// The definition of each list that is copied.
    copied: BTreeMap<u32, u32>,
    /// Is added to the ids of copied lists and definitions.
    offset: u64,
}

impl<'a> Definitions<'a> {
    pub(super) fn new(sources: [&'a Source<'a>; 2], body: &Script<'_>, attempt: &Attempt) -> Self {
        let styles = sources.map(Styles::read);
        let name = |id: &String, style: &Element<'_>| {
            value(Some(*style), "name").as_ref().unwrap_or(id).to_lowercase()
        };
        let old: BTreeMap<_, _> = styles[OLD].by_id.iter().collect();
        let named: HashMap<_, _> =
            old.into_iter().map(|(id, style)| (name(id, style), id.clone())).collect();
        let ids = styles[NEW]
            .by_id
            .iter()
            .filter_map(|(id, style)| Some((id.clone(), named.get(&name(id, style))?.clone())))
            .collect();
        let numbers = children(&sources[OLD].numbering)
            .filter_map(|it| it.number::<u32>("numId").or_else(|| it.number("abstractNumId")));
        let main = &sources[OLD].parts[0];
        let styled = main.root.all("p").filter_map(|paragraph| {
            let style =
                value(paragraph.child("pPr").filter(|it| it.child("numPr").is_none()), "pStyle")?;
            Some((style, *main.items.get(&paragraph.index())?))
        });
        Self {
            styles,
            sources,
            ids,
            wanted: Vec::new(),
            lists: shared_lists(body, attempt),
            styled: styled.collect(),
            copied: BTreeMap::new(),
            offset: u64::from(numbers.max().unwrap_or(0)) + 1,
        }
    }

    /// The id in the result of a style of the new file.
    pub(super) fn style(&mut self, id: &str) -> String {
        if let Some(known) = self.ids.get(id) {
            return known.clone();
        }
        let mut free = id.to_owned();
        while self.styles[OLD].by_id.contains_key(&free) {
            free.push('_');
        }
        self.ids.insert(id.to_owned(), free.clone());
        self.wanted.push(id.to_owned());
        free
    }

    /// The `numPr` for a paragraph of the new file. Empty if its style says the same.
    pub(super) fn numbering(
        &mut self,
        properties: Option<Element<'_>>,
        item: Option<&ListItem>,
    ) -> String {
        let style = value(properties, "pStyle").map(|id| self.style(&id));
        let Some(item) = item else {
            let is_numbered =
                self.styles[OLD].chain(style).any(|it| it.all("numPr").next().is_some());
            return if is_numbered {
                r#"<w:numPr><w:numId w:val="0"/></w:numPr>"#.to_owned()
            } else {
                String::new()
            };
        };
        let list = self.lists.get(&item.list).map(|list| u64::from(*list)).unwrap_or_else(|| {
            self.copied.insert(item.list, item.definition);
            self.offset + u64::from(item.list)
        });
        let given = style.and_then(|style| self.styled.get(&style));
        if given.is_some_and(|it| u64::from(it.list) == list && it.level == item.level) {
            return String::new();
        }
        format!(r#"<w:numPr><w:ilvl w:val="{}"/><w:numId w:val="{list}"/></w:numPr>"#, item.level)
    }

    pub(super) fn write(mut self, package: &mut Package<'_>) {
        let mut added = String::new();
        while let Some(id) = self.wanted.pop() {
            added.extend(self.copy_style(&id));
        }
        if !added.is_empty() {
            let old: String = children(&self.sources[OLD].styles).map(Element::source).collect();
            self.store(package, "styles", self.sources.map(|it| &it.styles), &(old + &added));
        }
        if !self.copied.is_empty() {
            self.store(
                package,
                "numbering",
                self.sources.map(|it| &it.numbering),
                &self.all_lists(),
            );
        }
    }

    fn copy_style(&mut self, id: &str) -> Option<String> {
        let style = *self.styles[NEW].by_id.get(id)?;
        let kind = escaped(style.attribute("type").as_deref().unwrap_or("paragraph"));
        let mut xml =
            format!(r#"<w:style w:type="{kind}" w:styleId="{}">"#, escaped(&self.style(id)));
        for child in style.children() {
            match child.name() {
                "link" | "next" => {}
                "basedOn" => {
                    xml += &format!(
                        r#"<w:basedOn w:val="{}"/>"#,
                        escaped(&self.style(&child.attribute("val")?))
                    )
                }
                "pPr" => xml += &format!("<w:pPr>{}</w:pPr>", copied(Some(child), "numPr")),
                _ => xml += child.source(),
            }
        }
        Some(xml + "</w:style>")
    }

    /// The content of the entry with the lists. Word wants all definitions before the first list.
    fn all_lists(&self) -> String {
        let wanted: HashSet<_> = self.copied.values().collect();
        let shifted = |id: u32| self.offset + u64::from(id);
        let mut definitions = String::new();
        let mut lists = String::new();
        for element in children(&self.sources[NEW].numbering) {
            if let Some(id) = element.number("abstractNumId").filter(|id| wanted.contains(id)) {
                definitions += &format!(
                    r#"<w:abstractNum w:abstractNumId="{}">{}</w:abstractNum>"#,
                    shifted(id),
                    levels(element)
                );
            }
            if let Some((id, definition)) =
                element.number("numId").and_then(|id| self.copied.get_key_value(&id))
            {
                lists += &format!(
                    r#"<w:num w:numId="{}"><w:abstractNumId w:val="{}"/>{}</w:num>"#,
                    shifted(*id),
                    shifted(*definition),
                    levels(element)
                );
            }
        }
        let old = |name| {
            children(&self.sources[OLD].numbering)
                .filter(|it| it.name() == name)
                .map(Element::source)
                .collect()
        };
        [old("numPicBullet"), old("abstractNum"), definitions, old("num"), lists].concat()
    }

    fn store(
        &self,
        package: &mut Package<'_>,
        kind: &str,
        trees: [&Option<Tree>; 2],
        content: &str,
    ) {
        let main = &self.sources[OLD].parts[0];
        let entry = main.entry_of(kind);
        if trees[OLD].is_none() {
            package.declare(main.entry, &entry, kind);
        }
        let roots: Vec<_> =
            trees.into_iter().flatten().flat_map(|tree| tree.top().children()).collect();
        package.draft.entries.insert(entry, document(&roots, content));
    }
}

fn children(tree: &Option<Tree>) -> impl Iterator<Item = Element<'_>> {
    tree.iter().flat_map(|tree| tree.top().children()).flat_map(Element::children)
}

/// The rules of a list, without all that ties them to styles and to other lists.
fn levels(parent: Element<'_>) -> String {
    let copy = |child: Element<'_>| match child.name() {
        "nsid" | "tmpl" | "name" | "styleLink" | "numStyleLink" | "pStyle" | "lvlPicBulletId"
        | "abstractNumId" => String::new(),
        "lvl" | "lvlOverride" => {
            format!("<{}>{}</{}>", child.tag(), levels(child), child.full_name())
        }
        _ => child.source().to_owned(),
    };
    parent.children().map(copy).collect()
}

/// For each new list, the old one that has the most of its paragraphs.
fn shared_lists(body: &Script<'_>, attempt: &Attempt) -> HashMap<u32, u32> {
    let mut votes: BTreeMap<_, usize> = BTreeMap::new();
    for pair in body.kept().filter(|pair| body.stories[OLD].units[pair[OLD]].role == Role::End) {
        let items = SIDES.map(|side| {
            body.parts[side].items.get(&body.stories[side].units[pair[side]].element.index())
        });
        let [Some(old), Some(new)] = items else { continue };
        if !attempt.new_lists.contains(&new.definition) {
            *votes.entry((new.list, old.list)).or_default() += 1;
        }
    }
    let mut votes: Vec<_> = votes.into_iter().collect();
    votes.sort_by_key(|(_, count)| *count);
    votes.into_iter().map(|(lists, _)| lists).collect()
}

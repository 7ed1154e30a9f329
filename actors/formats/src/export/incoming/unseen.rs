//! Names the differences between two files that their texts do not show: links, fields, pictures and hidden text.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::io::Cursor;

use crate::archive::{Archive, resolve};
use crate::export::Unfit;
use crate::export::original::Original;
use crate::export::pack::FORMAT;
use crate::ooxml::link_id;
use crate::xml::{Element, is_among};

/// Three quotations fit into a note.
const QUOTE_CHARS_MAX: usize = 80;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Hidden,
    Link,
    Picture,
    Field,
}

#[derive(PartialEq, Eq)]
struct Item {
    kind: Kind,
    /// The words by which a reader finds it.
    name: String,
    value: String,
}

/// Collects the items of one entry.
struct Collector<'a> {
    items: &'a mut Vec<Item>,
    /// By the id of a link: its address, or the hash of its picture.
    targets: HashMap<String, String>,
    shown: HashSet<usize>,
    /// The fields that have begun and not ended.
    fields: Vec<Item>,
    picture: String,
    hidden: String,
}

/// Both files are without tracked changes.
pub(super) fn notes(ours: &Original<'_>, theirs: &Original<'_>) -> Result<Vec<String>, Unfit> {
    let mut old = items(ours)?;
    let mut new = items(theirs)?;
    take_pairs(&mut old, &mut new, |it| format!("{}\n{}", it.name, it.value));
    // Addresses that were swapped must not cancel out. Programs rename pictures and update fields by themselves.
    let named_links =
        |it: &Item| if it.kind == Kind::Link { it.name.clone() } else { it.value.clone() };
    let mut pairs = take_pairs(&mut old, &mut new, named_links);
    take_pairs(&mut old, &mut new, |it| it.value.clone());
    pairs.extend(take_pairs(&mut old, &mut new, |it| it.name.clone()));
    pairs.retain(|[old, new]| old.value != new.value);
    let mut notes: Vec<_> = pairs.iter().map(|[old, new]| (old.kind, old.changed(new))).collect();
    notes.extend(new.iter().map(|it| (it.kind, format!("their file adds {}", it.described()))));
    notes.extend(old.iter().map(|it| (it.kind, format!("their file lacks {}", it.described()))));
    notes.sort_by_key(|(kind, _)| *kind);
    let mut seen = HashSet::new();
    Ok(notes.into_iter().map(|(_, note)| note).filter(|note| seen.insert(note.clone())).collect())
}

/// Removes the items that have a counterpart of their kind with the same key.
fn take_pairs(
    old: &mut Vec<Item>,
    new: &mut Vec<Item>,
    key: fn(&Item) -> String,
) -> Vec<[Item; 2]> {
    let mut waiting: BTreeMap<_, Vec<_>> = BTreeMap::new();
    old.drain(..).rev().for_each(|it| waiting.entry((it.kind, key(&it))).or_default().push(it));
    let mut pairs = Vec::new();
    for item in std::mem::take(new) {
        match waiting.get_mut(&(item.kind, key(&item))).and_then(Vec::pop) {
            Some(found) => pairs.push([found, item]),
            None => new.push(item),
        }
    }
    old.extend(waiting.into_values().flat_map(|items| items.into_iter().rev()));
    pairs
}

fn items(file: &Original<'_>) -> Result<Vec<Item>, Unfit> {
    let mut archive = Archive::open(Cursor::new(file.file), FORMAT)?;
    let mut items = Vec::new();
    for (index, (part, tree)) in file.trace.parts.iter().zip(&file.trees).enumerate() {
        let tokens = file.trace.tokens.iter().filter(|it| it.part == part.repeats.unwrap_or(index));
        let shown = if part.repeats.is_some() {
            // A repeated header has no tokens of its own.
            let text: String = tokens.map(|token| &*token.text).collect();
            tree.top().all("t").filter(|it| text.contains(&it.text())).map(Element::index).collect()
        } else {
            tokens.map(|token| token.node).collect()
        };
        let mut found = Vec::new();
        let mut collector = Collector {
            items: &mut found,
            targets: targets(&mut archive, &part.entry)?,
            shown,
            fields: Vec::new(),
            picture: String::new(),
            hidden: String::new(),
        };
        collector.visit(tree.top());
        found.retain(|item| part.repeats.is_none() || !items.contains(item));
        items.extend(found);
    }
    Ok(items)
}

fn targets(
    archive: &mut Archive<Cursor<&[u8]>>,
    entry: &str,
) -> Result<HashMap<String, String>, Unfit> {
    let (folder, file) = entry.split_at(entry.rfind('/').map_or(0, |slash| slash + 1));
    let name = format!("{folder}_rels/{file}.rels");
    let mut targets = HashMap::new();
    if !archive.has(&name) {
        return Ok(targets);
    }
    for link in archive.tree(&name)?.top().all("Relationship") {
        let mut target = attribute(link, "Target");
        let is_picture =
            attribute(link, "Type").ends_with("/image") && !link.has("TargetMode", "External");
        if let Some(picture) = resolve(entry, &target).filter(|it| is_picture && archive.has(it)) {
            let mut hasher = DefaultHasher::new();
            hasher.write(&archive.bytes(&picture)?);
            target = hasher.finish().to_string();
        }
        targets.insert(attribute(link, "Id"), target);
    }
    Ok(targets)
}

impl Collector<'_> {
    fn visit(&mut self, parent: Element<'_>) {
        for element in parent.children().filter(|it| !is_among("Fallback oMath rt", it.name())) {
            self.enter(element);
            self.visit(element);
            if element.name() == "p" {
                let hidden = std::mem::take(&mut self.hidden);
                self.push(Kind::Hidden, "", &hidden);
            }
        }
    }

    fn enter(&mut self, element: Element<'_>) {
        let words = || element.all("t").map(Element::text).collect::<String>();
        match element.name() {
            "t" if !self.shown.contains(&element.index()) => self.hidden += &element.text(),
            "t" => self.fields.last_mut().into_iter().for_each(|it| it.name += &element.text()),
            "instrText" => {
                self.fields.last_mut().into_iter().for_each(|it| it.value += &element.text())
            }
            "fldChar" if element.has("fldCharType", "begin") => {
                self.fields.push(Item {
                    kind: Kind::Field,
                    name: String::new(),
                    value: String::new(),
                });
            }
            "fldChar" if element.has("fldCharType", "end") => {
                self.fields.pop().into_iter().for_each(|it| self.push_field(&it.name, &it.value));
            }
            "fldSimple" => self.push_field(&words(), &attribute(element, "instr")),
            "hyperlink" => {
                let address =
                    format!("{}#{}", self.target(link_id(element)), attribute(element, "anchor"));
                self.push(Kind::Link, &words(), address.trim_end_matches('#'));
            }
            "docPr" => self.picture = attribute(element, "name"),
            "hlinkClick" => {
                self.push(Kind::Link, &self.picture.clone(), &self.target(link_id(element)))
            }
            "blip" | "imagedata" => {
                let name = std::mem::take(&mut self.picture);
                let ids = ["embed", "link", "id"].map(|it| element.attribute(it).map(Into::into));
                self.push(Kind::Picture, &name, &ids.map(|id| self.target(id)).concat());
            }
            _ => {}
        }
    }

    fn target(&self, id: Option<String>) -> String {
        id.and_then(|id| self.targets.get(&id).cloned()).unwrap_or_default()
    }

    /// Programs spell one instruction in several ways, and write a link as a field or as an element.
    fn push_field(&mut self, name: &str, instruction: &str) {
        let words = instruction.split_whitespace().map(|word| word.trim_matches('"'));
        let words: Vec<_> =
            words.filter(|it| !is_among(r"\* \H MERGEFORMAT ARABIC", &it.to_uppercase())).collect();
        match words[..] {
            ["HYPERLINK", r"\l", anchor, ..] => self.push(Kind::Link, name, &format!("#{anchor}")),
            ["HYPERLINK", address, r"\l", anchor, ..] => {
                self.push(Kind::Link, name, &format!("{address}#{anchor}"))
            }
            ["HYPERLINK", address] | ["HYPERLINK", address, r"\t" | r"\o", ..] => {
                self.push(Kind::Link, name, address)
            }
            _ => self.push(Kind::Field, name, &words.join(" ")),
        }
    }

    fn push(&mut self, kind: Kind, name: &str, value: &str) {
        let [name, value] =
            [name, value].map(|it| it.split_whitespace().collect::<Vec<_>>().join(" "));
        // Word renames these bookmarks with each update of a table of contents.
        let is_contents = kind != Kind::Hidden
            && ["#_Toc", "PAGEREF _Toc"].iter().any(|it| value.starts_with(it));
        if !value.is_empty() && !is_contents {
            self.items.push(Item { kind, name, value });
        }
    }
}

impl Item {
    fn subject(&self) -> String {
        let noun = match self.kind {
            Kind::Hidden => return "the hidden text".to_owned(),
            Kind::Link => "link",
            Kind::Picture => "picture",
            Kind::Field => "field",
        };
        if self.name.is_empty() {
            format!("a {noun}")
        } else {
            format!("the {noun} {}", quoted(&self.name, 0))
        }
    }

    fn described(&self) -> String {
        let subject = self.subject();
        let value = quoted(&self.value, 0);
        match self.kind {
            Kind::Hidden => format!("{subject} {value}"),
            Kind::Link => format!("{subject} to {value}"),
            Kind::Picture => subject,
            Kind::Field => format!("{subject} with the instruction {value}"),
        }
    }

    fn changed(&self, new: &Self) -> String {
        let subject = self.subject();
        let same =
            self.value.chars().zip(new.value.chars()).take_while(|(old, new)| old == new).count();
        // The quotations must reach the first difference.
        let skipped = same.saturating_sub(QUOTE_CHARS_MAX * 3 / 4);
        let [old, new] = [self, new].map(|item| quoted(&item.value, skipped));
        match self.kind {
            Kind::Hidden => format!("their file has {subject} {new} instead of {old}"),
            Kind::Link => format!("{subject} now leads to {new} instead of {old}"),
            Kind::Picture => format!("their file replaces {subject}"),
            Kind::Field => format!("{subject} now has the instruction {new} instead of {old}"),
        }
    }
}

fn attribute(element: Element<'_>, name: &str) -> String {
    element.attribute(name).unwrap_or_default().into_owned()
}

fn quoted(text: &str, skipped: usize) -> String {
    let mut rest = text.chars().skip(skipped).filter(|next| !next.is_control());
    let shown: String = rest.by_ref().take(QUOTE_CHARS_MAX).collect();
    let [before, after] =
        [skipped > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
    format!("\"{before}{shown}{after}\"")
}

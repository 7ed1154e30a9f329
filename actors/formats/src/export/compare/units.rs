//! Cuts paragraphs into units. Where a program has begun a new run makes no difference to them.

use std::ops::Range;

use super::source::{Part, counts_pages, union};
use super::story::{Atom, Content, Role, Story, Unit};
use crate::docx::trace::{Kind, Token};
use crate::export::redline::UNSPACED;
use crate::xml::{Element, is_among};

const WRAPPERS: &str = "hyperlink sdt sdtContent smartTag customXml dir bdo";
/// Begins the keys that are no text. XML forbids it.
const SPECIAL: char = '\u{1}';

pub(super) struct Reader<'a, 's> {
    pub(super) story: &'s mut Story<'a>,
    part: &'a Part<'a>,
    /// Atoms that wait for the next unit.
    pending: Vec<Atom<'a>>,
    run: Option<Element<'a>>,
    wrappers: Vec<Element<'a>>,
    open: Vec<Field>,
}

/// A field whose end is still to come.
struct Field {
    index: usize,
    instruction: String,
    page_number: Range<usize>,
}

impl<'a, 's> Reader<'a, 's> {
    pub(super) fn new(part: &'a Part<'a>, story: &'s mut Story<'a>) -> Self {
        Self { story, part, pending: Vec::new(), run: None, wrappers: Vec::new(), open: Vec::new() }
    }

    pub(super) fn paragraph(&mut self, element: Element<'a>) {
        let start = self.story.units.len();
        if self.part.text(element, Kind::Label).is_some() {
            self.unit(
                Role::Label,
                format!("{SPECIAL}label"),
                element,
                self.part.bytes(element, Kind::Label),
            );
        }
        self.children(element);
        let is_hidden = self.part.text(element, Kind::ParagraphEnd).is_none()
            && !self.story.units[start..].iter().all(|it| it.is_blank() || it.role == Role::Object);
        self.unit(
            Role::End,
            format!("{SPECIAL}end {is_hidden}"),
            element,
            self.part.bytes(element, Kind::ParagraphEnd),
        );
        for (index, unit) in self.story.units.iter().enumerate().skip(start) {
            for field in unit.atoms.iter().filter_map(|atom| atom.field) {
                self.story.fields[field] =
                    union(self.story.fields[field].clone(), index..index + 1);
            }
        }
        self.story.paragraphs.insert(element.index(), start..self.story.units.len());
    }

    fn children(&mut self, parent: Element<'a>) {
        for element in parent.children().filter(|it| !it.name().ends_with("Pr")) {
            match element.name() {
                "proofErr" | "lastRenderedPageBreak" => {}
                "r" => {
                    self.run = Some(element);
                    self.children(element);
                    self.run = None;
                }
                "fldSimple" => self.simple_field(element),
                "fldChar" => self.border(element),
                "instrText" => self.instruction(element.text()),
                name if is_among(WRAPPERS, name) && element.all("r").next().is_some() => {
                    self.wrappers.push(element);
                    self.children(element);
                    self.wrappers.pop();
                }
                _ => self.leaf(element),
            }
        }
    }

    fn leaf(&mut self, element: Element<'a>) {
        let bytes = self.part.all_bytes(element);
        if let Some(field) =
            self.open.last_mut().filter(|_| self.part.page_numbers.contains(&element.index()))
        {
            field.page_number = union(field.page_number.clone(), bytes);
            return self.field_atom(Content::Element(element));
        }
        let token = self.part.tokens(element).first();
        if let Some(token) = token.filter(|it| matches!(it.kind, Kind::Text | Kind::Styled)) {
            return self.text(element, token);
        }
        self.atom(Content::Element(element), None);
        let name = element.name();
        match (name, token) {
            ("footnoteReference" | "endnoteReference", _) => {
                self.unit(
                    Role::Reference,
                    format!("{SPECIAL}{name} {}", token.is_some()),
                    element,
                    bytes,
                );
            }
            ("footnoteRef" | "endnoteRef", _) => {
                self.unit(Role::Space, format!("{SPECIAL}{name}"), element, bytes)
            }
            (_, Some(token)) => {
                let role = if token.text.trim().is_empty() { Role::Space } else { Role::Sign };
                self.unit(role, token.text.clone(), element, bytes);
            }
            (_, None) => self.object(element),
        }
    }

    /// A shape without text or picture is no unit, because each program writes it in its own way.
    fn object(&mut self, element: Element<'a>) {
        let mut key = self.part.letters(element);
        let links = element
            .descendants()
            .flat_map(Element::attributes)
            .filter(|(name, _)| name.starts_with("r:"));
        key.extend(
            links.filter_map(|(_, id)| self.part.pictures.get(&*id)).take(1).map(u64::to_string),
        );
        if !key.is_empty() {
            self.unit(Role::Object, key, element, self.part.all_bytes(element));
        }
    }

    fn text(&mut self, element: Element<'a>, token: &'a Token) {
        let is_letter =
            |it: char| it.is_alphanumeric() && !UNSPACED.iter().any(|script| script.contains(&it));
        let mut start = 0;
        while let Some(first) = token.text[start..].chars().next() {
            let rest = &token.text[start..];
            let text =
                &rest[..rest.find(|it| !is_letter(it)).unwrap_or(rest.len()).max(first.len_utf8())];
            let each = text.char_indices().map(|(at, it)| {
                self.part.character(element, start + at..start + at + it.len_utf8())
            });
            let bytes = each.fold(0..0, union);
            start += text.len();
            let role = match first {
                _ if first.is_alphanumeric() => Role::Word,
                _ if first.is_whitespace() => Role::Space,
                _ => Role::Sign,
            };
            let is_styled = token.kind == Kind::Styled && role == Role::Word;
            let key = if is_styled {
                text.chars().flat_map(|it| [SPECIAL, it]).collect()
            } else {
                // `LibreOffice` saves a tab within a text element as a space.
                text.replace('\t', " ")
            };
            let continued = match &self.story.units[..] {
                [.., last]
                    if last.role == Role::Word
                        && is_letter(first)
                        && last.key.ends_with(is_letter) =>
                {
                    1
                }
                [.., word, sign]
                    if word.role == Role::Word && joins(&word.key, &sign.key, first) =>
                {
                    2
                }
                _ => 0,
            };
            self.atom(Content::Text(text), None);
            self.unit(role, key, element, bytes);
            (0..continued).for_each(|_| self.join_last());
        }
    }

    fn join_last(&mut self) {
        let Some(last) = self.story.units.pop() else { return };
        let Some(unit) = self.story.units.last_mut() else { return };
        unit.key += &last.key;
        unit.atoms.extend(last.atoms);
        unit.bytes = union(unit.bytes.clone(), last.bytes);
    }

    fn simple_field(&mut self, element: Element<'a>) {
        self.begin_field(Content::Border("begin"));
        self.instruction(element.attribute("instr").unwrap_or_default().into_owned());
        self.field_atom(Content::Border("separate"));
        self.children(element);
        self.end_field(Content::Border("end"), element);
    }

    fn border(&mut self, element: Element<'a>) {
        let content = Content::Element(element);
        match element.attribute("fldCharType").as_deref() {
            Some("begin") => {
                self.begin_field(content);
                self.object(element);
            }
            Some("end") => self.end_field(content, element),
            _ => self.field_atom(content),
        }
    }

    fn begin_field(&mut self, content: Content<'a>) {
        self.open.push(Field {
            index: self.story.fields.len(),
            instruction: String::new(),
            page_number: 0..0,
        });
        self.story.fields.push(0..0);
        self.field_atom(content);
    }

    fn instruction(&mut self, text: String) {
        if let Some(field) = self.open.last_mut() {
            field.instruction += &text;
        }
        self.field_atom(Content::Instruction(text));
    }

    fn end_field(&mut self, content: Content<'a>, element: Element<'a>) {
        self.field_atom(content);
        let Some(field) = self.open.pop() else { return };
        if counts_pages(&field.instruction) {
            return self.unit(Role::Sign, format!("{SPECIAL}page"), element, field.page_number);
        }
        if let Some(last) =
            self.story.units.last_mut().filter(|it| !matches!(it.role, Role::End | Role::Label))
        {
            last.atoms.append(&mut self.pending);
        }
    }

    fn field_atom(&mut self, content: Content<'a>) {
        self.atom(content, self.open.last().map(|field| field.index));
    }

    fn atom(&mut self, content: Content<'a>, field: Option<usize>) {
        self.pending.reserve_exact(usize::from(self.pending.is_empty()));
        self.pending.push(Atom { content, run: self.run, wrappers: self.wrappers.clone(), field });
    }

    fn unit(&mut self, role: Role, key: String, element: Element<'a>, bytes: Range<usize>) {
        let atoms = std::mem::take(&mut self.pending);
        let field = self.open.last().map(|field| field.index);
        self.story.units.push(Unit { role, key, element, atoms, bytes, field });
    }
}

/// Whether a sign is inside of a word, as in `1,300.50` and `buyer's`.
fn joins(before: &str, sign: &str, after: char) -> bool {
    match sign {
        "," | "." => after.is_ascii_digit() && before.ends_with(|it: char| it.is_ascii_digit()),
        "'" | "’" => after.is_ascii_alphanumeric(),
        _ => false,
    }
}

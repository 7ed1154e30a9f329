//! Writes the parts of all pages as one text with blocks. A sentence or a table that goes on in the next column or on
//! the next page is joined, and the running heads stand once at the end.

use std::collections::BTreeSet;

use hayro_font::kurbo::Rect;
use structure::{Kind, Label, Place};

use super::glyphs::without_hyphen;
use super::margins::Margin;
use super::page::Page;
use super::paragraphs::{self, Paragraph, Part, Role};
use crate::content::Content;
use crate::lines::Lines;

const REPEATED: &str = "running heads";
/// Sizes of headings that get a level of their own.
const SIZE_LEVELS_MAX: usize = 3;

/// A part with the position of its page, and the text before it.
struct Entry {
    page: usize,
    joint: &'static str,
    part: Part,
}

pub(super) fn write(
    pages: &[Page],
    parts: Vec<Vec<Part>>,
    margins: Vec<Margin>,
    content: &mut Content,
) {
    let entries = joined(parts, content);
    let levels = Levels::of(&entries);
    let place = |lines: Lines, page: usize| lines.at(&Place::Page(page as u32 + 1));
    for own in entries.chunk_by(|one, next| one.page == next.page) {
        let page = own[0].page;
        let mut lines = Lines::default();
        for Entry { joint, part, .. } in own {
            lines.push_str(joint);
            match part {
                Part::Paragraph(paragraph) => {
                    push(
                        &mut lines,
                        levels.kind(paragraph),
                        &paragraph.text,
                        &pages[page],
                        paragraph.area,
                    );
                }
                Part::Table(table) => {
                    for (number, row) in table.rows.iter().enumerate() {
                        lines.push_str(if number == 0 { "" } else { "\n" });
                        push(&mut lines, Kind::Row, &row.cells.join("\t"), &pages[page], row.area);
                    }
                }
                Part::Values(values) => lines.push_block(Kind::Paragraph, values, None),
            }
        }
        content.attach(format!("page {}", page + 1), place(lines, page));
    }
    let mut joint = if entries.is_empty() { "" } else { "\n\n" };
    for Margin { page, line, is_repeated } in margins {
        if is_repeated {
            content.hide(REPEATED, line.text);
            continue;
        }
        let mut lines = Lines::from(std::mem::replace(&mut joint, "\n").to_owned());
        push(&mut lines, Kind::Margin, &line.text, &pages[page], line.area);
        content.attach(format!("page {}", page + 1), place(lines, page));
    }
}

fn push(lines: &mut Lines, kind: Kind, text: &str, page: &Page, area: Rect) {
    lines.push_block(kind, text, Some(page.shown(area)));
}

/// The parts in the order of reading. Footnotes wait until the sentence above them has ended.
fn joined(pages: Vec<Vec<Part>>, content: &mut Content) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for (page, parts) in pages.into_iter().enumerate() {
        for (number, mut part) in parts.into_iter().enumerate() {
            let is_text = |entry: &Entry| match &entry.part {
                Part::Paragraph(paragraph) => paragraph.role != Role::Aside,
                Part::Table(_) => true,
                Part::Values(_) => false,
            };
            let recent =
                entries.iter().enumerate().rev().take_while(|(_, it)| it.page + 1 >= page).take(20);
            let last = recent.filter(|(_, entry)| is_text(entry)).map(|(at, _)| at).next();
            let link = last.and_then(|at| {
                Some((at + 1, link(&mut entries[at].part, &mut part, number == 0, content)?))
            });
            let joint = match part {
                _ if entries.is_empty() => "",
                Part::Values(_) => "\n",
                Part::Paragraph(_) | Part::Table(_) => "\n\n",
            };
            let (at, joint) = link.unwrap_or((entries.len(), joint));
            entries.insert(at, Entry { page, joint, part });
        }
    }
    entries
}

/// The joint between two parts, if the second continues the first.
fn link(
    last: &mut Part,
    next: &mut Part,
    begins_page: bool,
    content: &mut Content,
) -> Option<&'static str> {
    match (last, next) {
        (Part::Paragraph(last), Part::Paragraph(next)) => {
            let begins_column =
                next.area.y0 < last.area.y1 && next.area.x0 > last.area.x1 - last.size;
            ((begins_page || begins_column) && last.leads_to(next)).then_some(())?;
            let joint = paragraphs::joint(&last.text, &next.text);
            last.text.truncate(without_hyphen(&last.text, &next.text).unwrap_or(last.text.len()));
            Some(joint)
        }
        (Part::Table(last), Part::Table(next)) if begins_page && last.leads_to(next) => {
            if next.rows.len() > 1 && next.rows[0].cells == last.header {
                content.hide(REPEATED, next.rows.remove(0).cells.join(" "));
            }
            next.header.clone_from(&last.header);
            Some("\n")
        }
        _ => None,
    }
}

/// The sizes of the large headings of a file, in points, from the largest.
struct Levels(Vec<u32>);

impl Levels {
    fn of(entries: &[Entry]) -> Self {
        let size = |entry: &Entry| match &entry.part {
            Part::Paragraph(it) if it.role == Role::LargeHeading => Some(it.size.round() as u32),
            Part::Paragraph(_) | Part::Table(_) | Part::Values(_) => None,
        };
        let sizes: BTreeSet<_> = entries.iter().filter_map(size).collect();
        Self(sizes.into_iter().rev().take(SIZE_LEVELS_MAX).collect())
    }

    fn kind(&self, paragraph: &Paragraph) -> Kind {
        let larger =
            self.0.iter().filter(|&&size| size > paragraph.size.round() as u32).count() as u8;
        let depth = Label::of(&paragraph.text).map_or(0, |label| label.depth.min(2));
        match paragraph.role {
            Role::LargeHeading => Kind::Heading(larger + 1),
            Role::BoldHeading => Kind::Heading(larger + depth + 1),
            Role::Text | Role::Aside => Kind::Paragraph,
        }
    }
}

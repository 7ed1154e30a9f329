//! The text of an XLSX that is in no cell. Sheets and shared strings may be large, so they are streamed, and only the
//! XML beside the values of cells is kept.

use std::collections::{HashMap, HashSet};
use std::io::{BufReader, Read, Seek};

use quick_xml::events::{BytesStart, BytesText, Event};
use quick_xml::{Reader, Writer};

use super::number_formats;
use crate::archive::Archive;
use crate::content::Content;
use crate::error::ReadError;
use crate::rows::choice::is_wordy;
use crate::sink::Sink;
use crate::xml::{Tree, local};
use crate::{markup, package};

const BOOK: &str = "workbook.xml";
const LINKS: &str = "_rels/workbook.xml.rels";
const STYLES: &str = "styles.xml";
const STRINGS: &str = "sharedStrings.xml";
/// Most words in the name of a font with its style, such as `Times New Roman,Bold Italic`.
const FONT_WORDS_MAX: usize = 4;

/// The folder of the workbook. Some writers use none.
pub(super) fn folder(names: &[String]) -> Option<&'static str> {
    let has = |path: String| entry(names, &path).is_some();
    let is_at_top = || has(BOOK.to_owned()) && has(LINKS.to_owned());
    if has(format!("xl/{BOOK}")) { Some("xl/") } else { is_at_top().then_some("") }
}

/// The entry with this path. Some writers separate folders by backslashes.
fn entry(names: &[String], path: &str) -> Option<String> {
    names.iter().find(|name| name.replace('\\', "/") == path).cloned()
}

/// Accounts for all but the cells.
pub(super) fn account(archive: &mut Archive<impl Read + Seek>, sink: &Sink<'_>) -> Content {
    // A sheet that is not found here counts as one of the other entries.
    let folder = folder(archive.names()).unwrap_or_default();
    let sheets = sheet_entries(archive, folder).unwrap_or_default();
    let strings = entry(archive.names(), &format!("{folder}{STRINGS}")).unwrap_or_default();
    let is_read = |name: &str| name == strings || sheets.contains(&name.replace('\\', "/"));
    let mut content = package::account(archive, sink, is_read);
    let is_scan = sink.options.with_hidden;
    if is_scan && let Some(name) = entry(archive.names(), &format!("{folder}{STYLES}")) {
        match archive.tree(&name) {
            Ok(styles) => content.hide("number formats", number_formats::text(&styles)),
            Err(error) => content.leave_out(name, error),
        }
    }
    let mut used = HashSet::new();
    let mut names = archive.names().to_vec();
    names.retain(|name| is_read(name) && (is_scan || *name != strings));
    names.sort_by_key(|name| *name == strings);
    for name in names {
        let part = if name == strings { "strings in no cell" } else { "parts of sheets" };
        let filter = archive.stream(&name).and_then(|xml| beside_cells(xml, &mut used));
        if filter.as_ref().is_ok_and(|filter| filter.lacks_values) {
            content.leave_out(
                "formulas without a saved value",
                "open and save the workbook to compute them",
            );
        }
        if !is_scan {
            continue;
        }
        match filter.and_then(|filter| filter.kept_text()) {
            Ok(text) => content.hide(part, text),
            Err(error) => content.leave_out(name, error),
        }
    }
    content
}

/// The entries whose cells are read as rows.
fn sheet_entries(
    archive: &mut Archive<impl Read + Seek>,
    folder: &str,
) -> Result<HashSet<String>, ReadError> {
    let mut tree = |path: &str| {
        let name = entry(archive.names(), &format!("{folder}{path}")).unwrap_or_default();
        archive.tree(&name)
    };
    let book = tree(BOOK)?;
    let links = tree(LINKS)?;
    let targets: HashMap<_, _> = (links.top().all("Relationship"))
        .filter(|link| link.attribute("Type").is_some_and(|kind| kind.ends_with("/worksheet")))
        .filter_map(|link| Some((link.attribute("Id")?, link.attribute("Target")?)))
        .collect();
    let mut names = HashSet::new();
    let sheets = book.top().all("sheet").filter(|sheet| names.insert(sheet.attribute("name")));
    let entries = sheets.filter_map(|sheet| {
        let target = targets.get(&sheet.attribute("id")?)?;
        Some(target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned))
    });
    Ok(entries.collect())
}

/// Filters a sheet or the shared strings, dropping the values of cells. A sheet adds to `used` the numbers of
/// its shared strings.
fn beside_cells(xml: impl Read, used: &mut HashSet<usize>) -> Result<Filter, ReadError> {
    let mut reader = Reader::from_reader(BufReader::new(xml));
    reader.config_mut().expand_empty_elements = true;
    let mut filter = Filter::default();
    let mut buffer = Vec::new();
    loop {
        buffer.clear();
        match reader.read_event_into(&mut buffer) {
            Ok(Event::Eof) => break,
            Ok(event) => filter.take(event, used)?,
            Err(error) => return Err(ReadError::damaged("XLSX", error)),
        }
    }
    Ok(filter)
}

/// The meaning of an open element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It is copied, with all its text.
    Kept,
    /// The list of rows, or a row.
    Rows,
    Cell,
    /// The first value of a cell.
    Value,
    /// A string that a cell shows, or a run in it.
    Shown,
    /// A text of a shown string, or its font.
    ShownText,
    Formula,
    Header,
}

#[derive(Default)]
struct Filter {
    kept: Vec<u8>,
    open: Vec<Role>,
    /// The XML of the text in the open value, string, formula or header.
    text: String,
    cell: Cell,
    has_rows: bool,
    /// Whether a formula has no saved value.
    lacks_values: bool,
    /// Shared strings so far.
    strings: usize,
    lines: HashSet<String>,
}

/// The open cell.
#[derive(Default)]
struct Cell {
    kind: String,
    values: usize,
    has_formula: bool,
    /// The XML of the text in its first value.
    first: String,
}

impl Filter {
    fn kept_text(&self) -> Result<String, ReadError> {
        let kept = Tree::parse(String::from_utf8_lossy(&self.kept).into_owned(), "XLSX")?;
        Ok(markup::all(&kept).trim_end().to_owned())
    }

    fn take(&mut self, event: Event<'_>, used: &mut HashSet<usize>) -> Result<(), ReadError> {
        let parent = self.open.last().copied().unwrap_or(Role::Kept);
        let collects =
            matches!(parent, Role::Value | Role::ShownText | Role::Formula | Role::Header);
        match &event {
            Event::Start(start) => {
                let role = self.role(start, parent, used);
                self.open.push(role);
                if role != Role::Kept {
                    let mut attributes = start.attributes();
                    let values = attributes.with_checks(false).map_while(Result::ok);
                    let mut wordy = values.filter(|attribute| is_wordy(&attribute.value));
                    return wordy
                        .try_for_each(|attribute| self.keep_line(&unescaped(&attribute.value)));
                }
            }
            Event::End(_) => {
                self.open.pop();
                if parent != Role::Kept {
                    return self.close(parent, used);
                }
            }
            Event::Text(text) if text.trim().is_empty() && !collects => {
                if parent != Role::Kept {
                    return Ok(());
                }
            }
            Event::Text(text) if collects => {
                self.text.push_str(text);
                return Ok(());
            }
            Event::GeneralRef(name) if collects => {
                self.text.extend(["&", &**name, ";"]);
                return Ok(());
            }
            Event::Text(_)
            | Event::GeneralRef(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Empty(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::Eof => {}
        }
        Ok(Writer::new(&mut self.kept).write_event(event)?)
    }

    fn role(&mut self, start: &BytesStart<'_>, parent: Role, used: &HashSet<usize>) -> Role {
        match (parent, local(start.name().into_inner())) {
            // The library reads only the first list of rows.
            (Role::Kept, "sheetData") if !self.has_rows => {
                self.has_rows = true;
                Role::Rows
            }
            (Role::Rows, "row") => Role::Rows,
            (Role::Rows, "c") => {
                let kind = start.try_get_attribute("t").ok().flatten();
                let kind = kind.map(|kind| kind.value.into_owned()).unwrap_or_default();
                self.cell = Cell { kind, ..Cell::default() };
                Role::Cell
            }
            (Role::Cell, "f") => Role::Formula,
            (Role::Cell, name @ ("v" | "is")) => {
                self.cell.values += 1;
                match name {
                    _ if self.cell.values > 1 => Role::Kept,
                    "is" => Role::Shown,
                    _ if self.cell.kind == "inlineStr" => Role::Kept,
                    _ => Role::Value,
                }
            }
            (Role::Kept, "si") => {
                self.strings += 1;
                if used.contains(&(self.strings - 1)) { Role::Shown } else { Role::Kept }
            }
            (Role::Shown, "r") => Role::Shown,
            (Role::Shown, "t" | "rPr" | "phoneticPr") | (Role::ShownText, _) => Role::ShownText,
            (_, name) if name.ends_with("Header") || name.ends_with("Footer") => {
                if name == "headerFooter" { Role::Kept } else { Role::Header }
            }
            _ => Role::Kept,
        }
    }

    fn close(&mut self, role: Role, used: &mut HashSet<usize>) -> Result<(), ReadError> {
        let text = std::mem::take(&mut self.text);
        match role {
            Role::Value | Role::ShownText if self.cell.values == 1 => self.cell.first += &text,
            Role::Cell => {
                let Cell { kind, values, has_formula, first } = std::mem::take(&mut self.cell);
                // An empty string is a value.
                let has_value =
                    !first.is_empty() || values > 0 && matches!(&*kind, "str" | "inlineStr");
                self.lacks_values |= has_formula && !has_value;
                // The library reads only one of several values.
                if values > 1 {
                    self.keep_line(&unescaped(&first))?;
                } else if kind == "s" {
                    used.extend(first.trim().parse::<usize>().ok());
                }
            }
            Role::Formula => {
                self.cell.has_formula = true;
                let formula = unescaped(&text);
                let strings: Vec<&str> = formula.split('"').skip(1).step_by(2).collect();
                let strings = strings.join(" ");
                if is_wordy(&strings) {
                    self.keep_line(&strings)?;
                }
            }
            Role::Header => self.keep_line(&without_codes(&unescaped(&text)))?,
            Role::Kept | Role::Rows | Role::Value | Role::Shown | Role::ShownText => {}
        }
        Ok(())
    }

    /// Keeps a text once, because a formula repeats in each row.
    fn keep_line(&mut self, text: &str) -> Result<(), ReadError> {
        if self.lines.insert(text.to_owned()) {
            let mut writer = Writer::new(&mut self.kept);
            writer.create_element("p").write_text_content(BytesText::new(text))?;
        }
        Ok(())
    }
}

fn unescaped(text: &str) -> String {
    quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), Into::into)
}

/// A header or footer without its codes, such as `&C` for the centre, `&12` for a size and `&"Arial,Bold"` for a font.
fn without_codes(header: &str) -> String {
    let mut text = String::new();
    let mut rest = header;
    while let Some((before, code)) = rest.split_once('&') {
        text.push_str(before);
        let mut after = code.chars();
        rest = match after.next() {
            Some('"') => {
                let (font, after) = after.as_str().split_once('"').unwrap_or(("", after.as_str()));
                let is_sentence =
                    font.split_whitespace().count() > FONT_WORDS_MAX || !font.is_ascii();
                text.extend(is_sentence.then(|| format!(" {font} ")));
                after
            }
            Some('0'..='9') => code.trim_start_matches(|next: char| next.is_ascii_digit()),
            Some('K') => code.get("KFF0000".len()..).unwrap_or(code),
            Some('B' | 'I' | 'U' | 'E' | 'S' | 'X' | 'Y') => after.as_str(),
            Some('&') => {
                text.push('&');
                after.as_str()
            }
            _ => {
                text.push(' ');
                after.as_str()
            }
        };
    }
    text + rest
}

//! The text of an XLSX that is in no cell. Sheets and shared strings may be large, so they are streamed, and only the
//! XML beside the values of cells is kept.

use std::collections::{HashMap, HashSet};
use std::io::{BufReader, Read, Seek};

use quick_xml::events::{BytesStart, BytesText, Event};
use quick_xml::{Reader, Writer};

use super::number_formats::{self, NumberFormats};
use super::sheets::report_missing_values;
use crate::archive::Archive;
use crate::content::Content;
use crate::error::ReadError;
use crate::ooxml::{Objects, drawing};
use crate::rows::choice::is_wordy;
use crate::sink::Sink;
use crate::xml::{Element, Tree, local};
use crate::{markup, package};

const BOOK: &str = "workbook.xml";
const LINKS: &str = "_rels/workbook.xml.rels";
const STYLES: &str = "styles.xml";
const STRINGS: &str = "sharedStrings.xml";
const STALE: &str = "only the saved values are read, which may be out of date";
/// Functions that give another value each time the file is opened.
const VOLATILE: [&str; 5] = ["NOW(", "TODAY(", "RAND(", "RANDBETWEEN(", "RANDARRAY("];
const DRAWINGS: [&str; 2] = ["xl/drawings/drawing", "xl/diagrams/data"];
const PIVOT_CACHES: &str = "pivotCache/pivotCacheDefinition";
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

/// The number formats. If the styles are damaged, they are unread and cells give their bare values.
pub(super) fn formats(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> NumberFormats {
    let folder = folder(archive.names()).unwrap_or_default();
    let mut formats = NumberFormats::default();
    let Some(name) = entry(archive.names(), &format!("{folder}{STYLES}")) else { return formats };
    let mut content = Content::default();
    match archive.tree(&name) {
        Ok(styles) => {
            formats = NumberFormats::new(&styles);
            if sink.options.columns.is_empty() {
                content.hide("number formats", number_formats::text(&styles));
            }
        }
        Err(error) => content.leave_out(name, error),
    }
    sink.attach(content);
    formats
}

/// Accounts for all but the cells and the styles.
pub(super) fn account(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<Content, ReadError> {
    let folder = folder(archive.names()).unwrap_or_default();
    let mut content = Content::default();
    // A sheet that is not found here counts as one of the other entries.
    let outline = outline(archive, folder).unwrap_or_else(|error| {
        content.leave_out("the list of sheets", error);
        Outline::default()
    });
    let strings = entry(archive.names(), &format!("{folder}{STRINGS}")).unwrap_or_default();
    let is_read = |name: &str| name == strings || outline.sheets.contains(&name.replace('\\', "/"));
    content.append(package::account(archive, sink, is_read));
    report_pivot_tables(archive, &mut content);
    let is_scan = sink.options.with_hidden;
    if !is_scan {
        read_drawings(archive, &mut content);
    }
    let mut has_hidden_cells = false;
    let mut used = HashSet::new();
    let mut names = archive.names().to_vec();
    names.retain(|name| is_read(name) && (is_scan || *name != strings));
    names.sort_by_key(|name| *name == strings);
    for name in names {
        let part = if name == strings { "strings in no cell" } else { "parts of sheets" };
        let text = archive.stream(&name).and_then(|xml| {
            let filter = beside_cells(xml, &mut used)?;
            has_hidden_cells |= filter.has_hidden_cells;
            filter.report_formulas(&outline, &mut content);
            if is_scan { filter.kept_text() } else { Ok(String::new()) }
        });
        match text {
            Ok(text) => content.hide(part, text),
            Err(error) => content.leave_out(name, error),
        }
    }
    if (has_hidden_cells || outline.has_hidden_sheets) && !is_scan {
        sink.note("hidden rows, columns or sheets are read like the others".to_owned())?;
    }
    Ok(content)
}

/// Reads text boxes and diagrams.
fn read_drawings(archive: &mut Archive<impl Read + Seek>, content: &mut Content) {
    let mut names = archive.names().to_vec();
    names.retain(|name| {
        DRAWINGS.iter().any(|start| name.starts_with(start)) && name.ends_with(".xml")
    });
    for name in names {
        match archive.tree(&name).map(|tree| drawing::lines(tree.top(), &mut Objects::default())) {
            Ok(lines) => content.show("drawings", crate::flow::trimmed(&lines)),
            Err(error) => content.leave_out(name, error),
        }
    }
}

/// Reports pivot tables whose saved cells the program replaces when it opens the file.
fn report_pivot_tables(archive: &mut Archive<impl Read + Seek>, content: &mut Content) {
    let mut names = archive.names().to_vec();
    names.retain(|name| name.contains(PIVOT_CACHES));
    for name in names {
        match archive.tree(&name) {
            Ok(cache) if cache.top().children().any(|root| is_set(root, "refreshOnLoad")) => {
                content.leave_out("pivot tables that are rebuilt on opening", STALE);
            }
            Ok(_) => {}
            Err(error) => content.leave_out(name, error),
        }
    }
}

fn is_set(element: Element<'_>, attribute: &str) -> bool {
    element.has(attribute, "1") || element.has(attribute, "true")
}

/// The facts that the main part of a workbook gives about its sheets.
#[derive(Default)]
struct Outline {
    /// The entries whose cells are read as rows.
    sheets: HashSet<String>,
    /// Writers that cannot compute formulas save a zero for each, and ask the program to compute them on opening.
    is_computed_on_opening: bool,
    has_hidden_sheets: bool,
}

fn outline(archive: &mut Archive<impl Read + Seek>, folder: &str) -> Result<Outline, ReadError> {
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
    let is_computed_on_opening = book.top().all("calcPr").any(|it| is_set(it, "fullCalcOnLoad"));
    let has_hidden_sheets = book
        .top()
        .all("sheet")
        .any(|it| it.has("state", "hidden") || it.has("state", "veryHidden"));
    Ok(Outline { sheets: entries.collect(), is_computed_on_opening, has_hidden_sheets })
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
    has_formulas: bool,
    has_hidden_cells: bool,
    /// Whether a formula calls one of [`VOLATILE`].
    is_volatile: bool,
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
    fn report_formulas(&self, outline: &Outline, content: &mut Content) {
        if self.lacks_values {
            report_missing_values(content);
        } else if self.is_volatile || self.has_formulas && outline.is_computed_on_opening {
            content.leave_out("formulas that are computed on opening", STALE);
        }
    }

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
                    return self.keep_wordy_attributes(start);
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
        let name = local(start.name().into_inner());
        if matches!(name, "row" | "col") {
            let hidden = start.try_get_attribute("hidden").ok().flatten();
            self.has_hidden_cells |= hidden.is_some_and(|it| matches!(&*it.value, "1" | "true"));
        }
        match (parent, name) {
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
                self.has_formulas |= has_formula;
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
                self.is_volatile |= VOLATILE.iter().any(|call| formula.contains(call));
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

    fn keep_wordy_attributes(&mut self, start: &BytesStart<'_>) -> Result<(), ReadError> {
        for attribute in start.attributes().with_checks(false) {
            let attribute = attribute.map_err(|error| ReadError::damaged("XLSX", error))?;
            if is_wordy(&attribute.value) {
                self.keep_line(&unescaped(&attribute.value))?;
            }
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

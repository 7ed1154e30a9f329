//! Output of commands: tables on a terminal, JSON elsewhere.

use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;

use clap::ValueEnum;
use comfy_table::{Table, TableStyle, presets};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use serde::Serialize;
use serde_json::Value;
use unicode_width::UnicodeWidthStr as _;

use crate::plain::plain;

mod fit;
pub mod help;

/// Most rows of a list in a table on a terminal.
const LIST_ROWS_MAX: usize = 50;

/// All progress bars and spinners, so that two of them do not overwrite each other.
static PROGRESS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// The format of results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    Json,
}

/// Where and how a command prints.
#[derive(Debug, Clone, Copy)]
pub struct Output {
    pub format: Format,
    pub quiet: bool,
    pub verbose: bool,
    terminal: bool,
}

impl Output {
    /// Uses the requested format; the default is a table on a terminal and JSON elsewhere.
    pub fn new(format: Option<Format>, quiet: bool, verbose: bool) -> Output {
        let terminal = io::stdout().is_terminal();
        let fitting = if terminal { Format::Table } else { Format::Json };
        Output { format: format.unwrap_or(fitting), quiet, verbose, terminal }
    }

    pub fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// Prints a line on stdout.
    pub fn line(&self, text: &str) -> io::Result<()> {
        writeln!(io::stdout().lock(), "{text}")
    }

    /// Prints a line unchanged, for streams of records.
    pub fn bytes(&self, line: &[u8]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(line)?;
        stdout.write_all(b"\n")
    }

    /// Prints a JSON value on one line.
    pub fn json(&self, value: &impl Serialize) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        serde_json::to_writer(&mut stdout, value)?;
        stdout.write_all(b"\n")
    }

    /// Prints a table that fits the terminal. Without a terminal it has plain columns of any width.
    pub fn table(&self, header: &[&str], mut rows: Vec<Vec<String>>) -> io::Result<()> {
        if !self.terminal {
            return self.line(&unwrapped(header, &rows, presets::NOTHING));
        }
        // The width of a tab or an escape sequence is unknown.
        rows.iter_mut().flatten().for_each(|cell| *cell = printable(cell));
        let whole = unwrapped(header, &rows, presets::UTF8_BORDERS_ONLY);
        // A terminal that does not know its size has no limit.
        let width = help::width().unwrap_or(usize::MAX);
        if whole.lines().all(|line| line.width() <= width) {
            return self.line(&whole);
        }
        self.line(&fit::lines(header, &rows, width).join("\n"))
    }

    /// Prints each item as a line of JSON, or these of its fields as a table.
    pub fn items(&self, items: &[impl Serialize], fields: &[&str]) -> io::Result<()> {
        if self.is_json() {
            return items.iter().try_for_each(|item| self.json(item));
        }
        let mut rows = Vec::new();
        for item in items {
            let item = serde_json::to_value(item)?;
            rows.push(fields.iter().map(|field| cell(&item[field])).collect());
        }
        let header: Vec<_> = fields.iter().map(|field| field.to_uppercase()).collect();
        self.table(&header.iter().map(String::as_str).collect::<Vec<_>>(), rows)
    }

    /// Like [`Self::items`], for a list that grows with use: a table on a terminal has only its first rows.
    pub fn list(&self, items: &[impl Serialize], fields: &[&str]) -> io::Result<()> {
        self.items(&items[..items.len().min(self.rows_max())], fields)?;
        self.end_list(items.len())
    }

    /// Like [`Self::table`], with the limit of [`Self::list`].
    pub fn list_table(&self, header: &[&str], mut rows: Vec<Vec<String>>) -> io::Result<()> {
        let all = rows.len();
        rows.truncate(self.rows_max());
        self.table(header, rows)?;
        self.end_list(all)
    }

    fn end_list(&self, all: usize) -> io::Result<()> {
        let shown = self.rows_max();
        if shown < all {
            self.omitted(&format!(
                "these are the first {shown} of {all}; `-o table | less` shows all"
            ))?;
        }
        Ok(())
    }

    /// Whether the output is a table on a terminal. Only that may be shortened unasked.
    pub fn is_for_person(&self) -> bool {
        self.terminal && !self.is_json()
    }

    /// Most rows of a list for which the caller has set no limit.
    pub fn rows_max(&self) -> usize {
        if self.is_for_person() { LIST_ROWS_MAX } else { usize::MAX }
    }

    /// Says that a list goes on. A person reads that even with `-q`, or the list would seem whole.
    pub fn omitted(&self, text: &str) -> io::Result<()> {
        if self.is_for_person() {
            return self.line(text);
        }
        self.note(text);
        Ok(())
    }

    /// Whether remarks are left out.
    pub fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// Prints a remark on stderr, unless `-q` is given.
    pub fn note(&self, text: &str) {
        if !self.quiet {
            // stderr may be closed; only the result on stdout counts.
            let _ = writeln!(io::stderr().lock(), "{}", plain(text));
        }
    }

    /// Prints a remark on stderr if `-v` is given.
    pub fn detail(&self, text: &str) {
        if self.verbose {
            self.note(text);
        }
    }

    /// A progress bar on a terminal, nothing elsewhere.
    pub fn bar(&self, length: u64, what: &str) -> ProgressBar {
        if !self.shows_progress() {
            return ProgressBar::hidden();
        }
        let bar = PROGRESS.add(ProgressBar::new(length).with_message(what.to_owned()));
        let template = "{msg} {wide_bar} {pos}/{len} {eta}";
        match ProgressStyle::with_template(template) {
            Ok(style) => bar.with_style(style),
            Err(_) => bar,
        }
    }

    /// A spinner on a terminal, nothing elsewhere.
    pub fn spinner(&self, what: &str) -> ProgressBar {
        if !self.shows_progress() {
            return ProgressBar::hidden();
        }
        let spinner = PROGRESS.add(ProgressBar::new_spinner().with_message(what.to_owned()));
        spinner.enable_steady_tick(std::time::Duration::from_millis(100));
        spinner
    }

    fn shows_progress(&self) -> bool {
        !self.quiet && !self.is_json() && self.terminal && io::stderr().is_terminal()
    }
}

fn unwrapped(header: &[&str], rows: &[Vec<String>], style: TableStyle) -> String {
    let mut table = Table::new();
    table.load_style(style).set_header(header.to_vec());
    for row in rows {
        table.add_row(row);
    }
    table.trim_fmt()
}

fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n', " ")
}

/// A value in a table. An object is shown by its name. Texts may come from pages, so they lose control characters.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => printable(text),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(", "),
        Value::Object(_) => cell(&value["name"]),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_table_on_a_terminal_is_shortened() {
        let rows_max =
            |format, terminal| Output { format, quiet: false, verbose: false, terminal }.rows_max();
        assert_eq!(rows_max(Format::Table, true), LIST_ROWS_MAX);
        assert_eq!(rows_max(Format::Table, false), usize::MAX);
        assert_eq!(rows_max(Format::Json, true), usize::MAX);
    }
}

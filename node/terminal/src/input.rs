//! Input of commands from files, folders and stdin: documents, and other text. Invariant: all documents are read and
//! checked before a command sends the first.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use client::Unread;
use client::scan::{Depth, Document};
use encoding_rs::Encoding;
use formats::process::{Parser, Request, Source};
use formats::text::{self, TextError};
use formats::{Format, Item, Options, Origin, ReadError};
use protocol::{Digest, windows};

use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::unread::{Report, Strict};

/// Largest input that is read into memory.
const INPUT_BYTES_MAX: u64 = 1 << 30;
/// Longest id of a document in the API.
pub const ID_CHARACTERS_MAX: usize = 200;
/// Room in the id of a long text for the position of a window.
const WINDOW_CHARACTERS: usize = 30;
/// A lock file of Word has 162 bytes, and one of Excel or `PowerPoint` has 165.
const LOCK_BYTES_MAX: u64 = 165;
const MISTAKES_SHOWN: usize = 20;
const HINT: &str = "nothing was sent: correct this, or leave it out with --skip-unreadable";

/// Reads the value of `--depth`.
pub fn depth(text: &str) -> Result<Depth, &'static str> {
    match text {
        "fast" => Ok(Depth::Fast),
        "thorough" => Ok(Depth::Thorough),
        _ => Err("must be fast or thorough"),
    }
}

/// The files of a command.
#[derive(Debug, clap::Args)]
pub struct Paths {
    /// Text, HTML, PDF, office files, books or mail, `-` for stdin; in JSON, CSV, Parquet and sheets each row is a document
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Take all files in and below a folder, except names that begin with a dot, lock files of Office and links to folders
    #[arg(short, long, env = "SKEP_RECURSIVE")]
    recursive: bool,
}

/// The documents of a command.
#[derive(Debug, clap::Args)]
pub struct Files {
    #[command(flatten)]
    pub paths: Paths,
    /// Take every input as one JSON document per line: {"id", "content"}, for jobs also "label"
    #[arg(long, env = "SKEP_NDJSON")]
    ndjson: bool,
    /// Take every text file as text, html, json, jsonl or csv [default: by its extension, else text]
    #[arg(long, env = "SKEP_READ_AS", value_name = "FORMAT", value_parser = format)]
    read_as: Option<Format>,
    /// The column or field with the text; may be repeated [default: a scan reads all]
    #[arg(long, env = "SKEP_COLUMN", value_name = "NAME")]
    pub column: Vec<String>,
    /// The encoding of files without a byte order mark, such as windows-1251 [default: by content]
    #[arg(long, env = "SKEP_ENCODING", value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Name files and rows that cannot be read on stderr, and go on with the others
    #[arg(long, env = "SKEP_SKIP_UNREADABLE")]
    skip_unreadable: bool,
    #[command(flatten)]
    pub strict: Strict,
}

fn format(name: &str) -> Result<Format, &'static str> {
    Format::of_name(&format!(".{name}")).ok_or("must be text, html, json, jsonl or csv")
}

fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label(name.as_bytes())
        .ok_or("must be a name that browsers know, such as windows-1251")
}

/// A document of a file, with the reader's account of it.
#[expect(missing_debug_implementations, reason = "it holds the text of documents")]
pub struct Read {
    pub document: Document,
    /// Its label in a data set.
    pub label: Option<String>,
    pub unread: Vec<Unread>,
    pub origins: Vec<Origin>,
    /// Its number among the rows of its file; `None` for a whole file.
    pub row: Option<u64>,
    /// Whether its id is a field of its row, and not its place.
    pub has_own_id: bool,
    /// The file and the line or row.
    place: String,
}

/// How much of a file was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    Whole,
    /// The file was read to its end, and has no text.
    Empty,
    /// The file, a row or a part was left out.
    Partial,
}

/// Receives each document of a file.
type Each<'a> = &'a mut dyn FnMut(Read) -> Result<(), Failure>;

/// Reads the text of a file, or of stdin for `-`. Prints its encoding on stderr unless it is UTF-8.
pub fn text(path: &Path, bytes_max: u64, output: Output) -> Result<String, TextError> {
    let text = text::read(path, bytes_max)?;
    if let Some(encoding) = text.encoding {
        output.note(&format!("{}: read as {encoding}", name(path)));
    }
    Ok(text.content)
}

/// Reads the bytes of a file, or of stdin for `-`.
pub fn bytes(path: &Path) -> Result<Vec<u8>, Failure> {
    text::bytes(path, INPUT_BYTES_MAX).map_err(|error| failure(path, error))
}

/// A failure that names the file.
pub fn failure(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("{}: {why}", name(path)))
}

pub fn name(path: &Path) -> impl std::fmt::Display {
    if path == Path::new("-") { Path::new("stdin").display() } else { path.display() }
}

/// The id itself, or a part of its hash and its end, which has the name of the file.
pub fn short_id(id: String, characters_max: usize) -> String {
    let characters = id.chars().count();
    if characters <= characters_max {
        return id;
    }
    let end: String = id.chars().skip(characters - characters_max / 2).collect();
    format!("{}…{end}", &Digest::of(&id).to_string()[..12])
}

impl Paths {
    /// All files; those of a folder by name.
    pub fn expand(&self) -> Result<Vec<PathBuf>, Failure> {
        let mut files = Vec::new();
        let mut left = self.files.iter().rev().cloned().collect::<Vec<_>>();
        while let Some(path) = left.pop() {
            if !path.is_dir() {
                files.push(path);
            } else if self.recursive {
                left.extend(
                    entries(&path).map_err(|error| failure(&path, error))?.into_iter().rev(),
                );
            } else {
                return Err(
                    failure(&path, "is a folder").with_hint("take its files with --recursive")
                );
            }
        }
        Ok(files)
    }
}

/// A link to a folder may form a loop, and a pipe may never end.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in folder.read_dir()? {
        let entry = entry?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        let path = entry.path();
        if !is_hidden && (entry.file_type()?.is_dir() || (path.is_file() && !is_lock(&path))) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Whether Office has made this file beside an open document. The name alone would hide a text from a scan.
fn is_lock(path: &Path) -> bool {
    let is_binary = |bytes: Vec<u8>| bytes.contains(&0) && Encoding::for_bom(&bytes).is_none();
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"~$"))
        && path.metadata().is_ok_and(|file| file.len() <= LOCK_BYTES_MAX)
        && std::fs::read(path).is_ok_and(is_binary)
}

impl Files {
    /// A reader of the text that a person sees in the files, for a command that cannot hold all of it in memory.
    pub fn reader(&self, output: Output) -> Reader<'_> {
        self.reader_with(Options { all_columns: true, ..Options::default() }, output)
    }

    /// Whether the name of a file and the flags leave its characters as they are, if they are plain UTF-8.
    pub fn is_plain_text(&self, path: &Path) -> bool {
        self.encoding.is_none() && self.format_of(path) == Some(Format::Text)
    }

    /// Reads the documents of a job. Their ids must differ.
    pub fn read_distinct(&self, output: Output) -> Result<Vec<Read>, Failure> {
        self.accepted(self.read_with(&Options::default(), output)?)?.distinct()
    }

    /// Also reads comments, scripts and deleted text.
    pub fn read_with_hidden(&self, output: Output) -> Result<Found, Failure> {
        self.read_with(&Options { with_hidden: true, ..Options::default() }, output)
    }

    /// Reads the documents of a job that scans. Their ids must differ.
    pub fn read_for_scan(&self, output: Output) -> Result<Vec<Read>, Failure> {
        self.accepted(self.read_with_hidden(output)?)?.distinct()
    }

    /// Also reads hidden text, and puts the values of a row behind the names of their fields.
    pub fn read_to_anonymize(&self, output: Output) -> Result<Found, Failure> {
        let options = Options { with_hidden: true, is_anonymizing: true, ..Options::default() };
        self.read_with(&options, output)
    }

    /// Reads the documents of a job that anonymizes. Their ids must differ.
    pub fn read_distinct_to_anonymize(&self, output: Output) -> Result<Vec<Read>, Failure> {
        self.accepted(self.read_to_anonymize(output)?)?.distinct()
    }

    fn accepted(&self, found: Found) -> Result<Found, Failure> {
        self.check_strict(&found.report).map(|()| found)
    }

    /// With `--strict`, a command stores and submits nothing of an input that was read in part.
    fn check_strict(&self, report: &Report) -> Result<(), Failure> {
        report.check(self.strict).map_err(|failure| failure.with_hint("nothing was sent"))
    }

    fn read_with(&self, options: &Options, output: Output) -> Result<Found, Failure> {
        let mut reader = self.reader_with(options.clone(), output);
        let mut documents = Vec::new();
        for path in self.paths.expand()? {
            reader.read(&path, &mut |read| {
                documents.push(read);
                Ok(())
            })?;
        }
        let report = reader.checked(documents.len())?;
        Ok(Found { documents, report })
    }

    fn reader_with(&self, options: Options, output: Output) -> Reader<'_> {
        let encoding = self.encoding.map(|encoding| encoding.name().to_owned());
        let options = Options { encoding, columns: self.column.clone(), ..options };
        let tally = Tally::default();
        Reader { files: self, options, output, parser: Parser::default(), tally }
    }

    fn format_of(&self, path: &Path) -> Option<Format> {
        let format = self.read_as.or_else(|| self.ndjson.then_some(Format::JsonLines));
        let format = format.or_else(|| Format::of_name(&path.to_string_lossy()));
        // Only a column says that a file of unknown format has rows.
        format.or_else(|| self.column.is_empty().then_some(Format::Text))
    }
}

/// The first of these mistakes, on one line.
pub fn listed(mut mistakes: Vec<String>) -> String {
    let more = mistakes.drain(MISTAKES_SHOWN.min(mistakes.len())..).count();
    mistakes.extend((more > 0).then(|| format!("and {more} more")));
    mistakes.join("; ")
}

/// The documents of all files, and the parts that were left out.
#[expect(missing_debug_implementations, reason = "it holds the text of documents")]
pub struct Found {
    pub documents: Vec<Read>,
    pub report: Report,
}

impl Found {
    /// The documents, or the places of those with the same id.
    fn distinct(self) -> Result<Vec<Read>, Failure> {
        let mut first_places = BTreeMap::new();
        let mut mistakes = Vec::new();
        for Read { document: Document { id, content, .. }, place, .. } in &self.documents {
            // The windows of a long text have its length in their ids.
            let length = (windows::units(content) > 1).then(|| content.trim_end().chars().count());
            if let Some(first) = first_places.get(&(id, length)) {
                mistakes.push(format!("{place}: the id {id:?} is also at {first}"));
            } else {
                first_places.insert((id, length), place);
            }
        }
        if !mistakes.is_empty() {
            let hint = "nothing was sent: the ids of a job must differ";
            return Err(Failure::failed(listed(mistakes)).with_hint(hint));
        }
        Ok(self.documents)
    }
}

/// Reads one file after the other. Its caller must send nothing before [`Self::finish`].
#[expect(missing_debug_implementations, reason = "it holds the text of documents")]
pub struct Reader<'a> {
    files: &'a Files,
    options: Options,
    output: Output,
    parser: Parser,
    tally: Tally,
}

/// The input errors and the unread parts so far.
#[derive(Default)]
struct Tally {
    mistakes: Vec<String>,
    has_unread_file: bool,
    report: Report,
}

impl Reader<'_> {
    pub fn read(&mut self, path: &Path, each: Each<'_>) -> Result<Coverage, Failure> {
        let output = self.output;
        let tally = &mut self.tally;
        let options = Options { format: self.files.format_of(path), ..self.options.clone() };
        // A path such as /dev/stdin means another file in the parser's process.
        let real = path.canonicalize().ok().filter(|real| real.is_file() && path != Path::new("-"));
        let piped = if real.is_some() { Vec::new() } else { bytes(path)? };
        let source = real.as_deref().map_or(Source::Bytes(&piped), Source::Path);
        tally.report.next_file();
        let mut is_whole = true;
        let mut taken = Ok(());
        let outcome = self.parser.call(Request::Documents(options), source, &mut |item| {
            match item {
                Item::Note(note) => output.note(&format!("{}: {note}", name(path))),
                Item::Document(document) => {
                    is_whole &= document.error.is_none() && document.unread.is_empty();
                    taken = tally.add(path, document, output).map_or(Ok(()), &mut *each);
                }
            }
            if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        taken?;
        let coverage = match outcome {
            Ok(()) => Coverage::Whole,
            Err(error @ ReadError::Empty) => {
                output.note(&format!("{}: {error}", name(path)));
                Coverage::Empty
            }
            Err(ReadError::Unavailable(cause)) => return Err(failure(path, cause)),
            Err(error) => {
                tally.has_unread_file = true;
                tally.mistakes.push(format!("{}: {error}", name(path)));
                Coverage::Partial
            }
        };
        Ok(if is_whole { coverage } else { Coverage::Partial })
    }

    /// Fails if the command must not send the input, which has this number of documents.
    pub fn finish(self, documents: usize) -> Result<(), Failure> {
        let files = self.files;
        files.check_strict(&self.checked(documents)?)
    }

    fn checked(self, documents: usize) -> Result<Report, Failure> {
        let Tally { mut mistakes, has_unread_file, mut report } = self.tally;
        if self.files.skip_unreadable {
            report.add(mistakes.len());
            mistakes
                .drain(..)
                .for_each(|mistake| self.output.note(&format!("left out: {mistake}")));
        }
        // The other documents are not sent either: a file without a verdict looks clean.
        if !mistakes.is_empty() {
            let exit = if has_unread_file { Exit::NotText } else { Exit::Failed };
            return Err(Failure::new(exit, listed(mistakes)).with_hint(HINT));
        }
        if documents == 0 {
            return Err(Failure::new(Exit::Usage, "the input has no text"));
        }
        Ok(report)
    }
}

impl Tally {
    /// `None` for a row with an error.
    fn add(&mut self, path: &Path, document: formats::Document, output: Output) -> Option<Read> {
        let formats::Document { row, line, id, label, text, error, unread, origins, .. } = document;
        let place = match (line, row) {
            (Some(line), _) => format!("{}:{line}", path.display()),
            (None, Some(row)) => format!("{}#{row}", name(path)),
            (None, None) => name(path).to_string(),
        };
        if let Some(error) = error {
            self.mistakes.push(format!("{place}: {error}"));
            return None;
        }
        let unread =
            unread.into_iter().map(|formats::Unread { part, reason }| Unread { part, reason });
        let unread: Vec<_> = unread.collect();
        self.report.print(&place, &unread, output);
        let room = if windows::units(&text) > 1 { WINDOW_CHARACTERS } else { 0 };
        let id = id.filter(|id| !id.is_empty());
        let has_own_id = id.is_some();
        let id = short_id(id.unwrap_or_else(|| place.clone()), ID_CHARACTERS_MAX - room);
        let document = Document::new(id, text);
        Some(Read { document, label, unread, origins, row, has_own_id, place })
    }
}

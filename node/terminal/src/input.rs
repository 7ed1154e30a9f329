//! Input of commands from files, folders and stdin: documents, and other text. Invariant: all documents are read and
//! checked before a command sends the first.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use client::Unread;
use client::scan::{Depth, Document};
use encoding_rs::Encoding;
use formats::ocr::{Recognitions, Tesseract};
use formats::process::{Parser, Request, Source};
use formats::text::{self, TextError};
use formats::{Format, Item, Options, Origin, ReadError};
use protocol::documents::TEXT_CHARS_MAX;
use protocol::{Digest, windows};

use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::unread::{Report, Strict};

mod paths;

pub use paths::Paths;

/// Largest input that is read into memory.
const INPUT_BYTES_MAX: u64 = 1 << 30;
/// Longest id of a document in the API.
pub const ID_CHARACTERS_MAX: usize = 200;
/// Room in the id of a long text for the position of a window.
const WINDOW_CHARACTERS: usize = 30;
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
    pub skip_unreadable: bool,
    /// Leave scanned pages unread
    #[arg(long, env = "SKEP_NO_OCR")]
    pub no_ocr: bool,
    /// The languages of scans that Tesseract reads on this machine; an import has those of the nodes
    #[arg(long, env = "SKEP_SCAN_LANGUAGES", value_name = "NAMES", default_value = "eng")]
    ocr_languages: String,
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
    /// Whether its file has scanned pages, which are left to the nodes.
    pub is_scan: bool,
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

impl Files {
    /// A reader for an import, which cannot hold all texts in memory.
    pub fn reader(&self, output: Output) -> Reader<'_> {
        let characters_max = self.skip_unreadable.then_some(TEXT_CHARS_MAX);
        Reader {
            leaves_scans: true,
            ..self.reader_with(Options { characters_max, ..Options::of_import() }, output)
        }
    }

    /// Whether a node would read a file of characters in the same way, although it has only its name.
    pub fn needs_no_flags(&self, path: &Path) -> bool {
        let is_mail = path.extension().is_some_and(|end| end.eq_ignore_ascii_case("eml"));
        let is_same_format = self.format_of(path) == Format::of_name(&path.to_string_lossy());
        self.encoding.is_none() && self.column.is_empty() && (is_same_format || is_mail)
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
            reader.read(&path, &path, &mut |read| {
                documents.push(read);
                Ok(())
            })?;
        }
        let report = reader.checked(documents.len())?;
        Ok(Found { documents, report })
    }

    fn reader_with(&self, options: Options, output: Output) -> Reader<'_> {
        let encoding = self.encoding.map(|encoding| encoding.name().to_owned());
        let options = Options {
            encoding,
            columns: self.column.clone(),
            ocr: (!self.no_ocr).then(Recognitions::new),
            ..options
        };
        let tally = Tally::default();
        Reader {
            files: self,
            options,
            output,
            parser: Parser::default(),
            leaves_scans: false,
            tally,
        }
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
    /// Scanned pages are not read on this machine.
    leaves_scans: bool,
    tally: Tally,
}

/// The input errors and the unread parts so far.
#[derive(Default)]
struct Tally {
    mistakes: Vec<String>,
    has_unread_file: bool,
    /// Why the last file, or its first row with an error, gave no document.
    refusal: Option<String>,
    report: Report,
}

impl Reader<'_> {
    /// Reads the file at `content`, which has the name `path`.
    pub fn read(
        &mut self,
        path: &Path,
        content: &Path,
        each: Each<'_>,
    ) -> Result<Coverage, Failure> {
        let output = self.output;
        let mut options = Options { format: self.files.format_of(path), ..self.options.clone() };
        // A path such as /dev/stdin means another file in the parser's process.
        let real =
            content.canonicalize().ok().filter(|real| real.is_file() && content != Path::new("-"));
        let piped = if real.is_some() { Vec::new() } else { bytes(content)? };
        let source = real.as_deref().map_or(Source::Bytes(&piped), Source::Path);
        self.tally.report.next_file();
        self.tally.refusal = None;
        let mut is_whole = true;
        let mut scanned_pages = Vec::new();
        let outcome = loop {
            let mut taken = Ok(());
            let outcome =
                self.parser.call(Request::Documents(options.clone()), source, &mut |item| {
                    match item {
                        Item::Note(note) => output.note(&format!("{}: {note}", name(path))),
                        Item::Document(document)
                            if !document.scanned_pages.is_empty()
                                && (!self.leaves_scans || real.is_none()) =>
                        {
                            scanned_pages = document.scanned_pages;
                        }
                        Item::Document(document) => {
                            is_whole &= document.error.is_none() && document.unread.is_empty();
                            taken = self
                                .tally
                                .add(path, document, self.files.strict, output)
                                .map_or(Ok(()), &mut *each);
                        }
                    }
                    if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                });
            taken?;
            if scanned_pages.is_empty() || outcome.is_err() {
                break outcome;
            }
            let file = if real.is_some() { &bytes(content)? } else { &piped };
            options.ocr = self.recognize(path, file, std::mem::take(&mut scanned_pages))?;
        };
        let tally = &mut self.tally;
        tally.refusal =
            outcome.as_ref().err().map(ToString::to_string).or_else(|| tally.refusal.take());
        let coverage = match outcome {
            Ok(()) => Coverage::Whole,
            Err(error @ ReadError::Empty) => {
                output.note(&format!("{}: {error}", name(path)));
                Coverage::Empty
            }
            Err(ReadError::Unavailable(cause)) => return Err(failure(path, cause)),
            Err(error) => self.refuse(path, &error.to_string()),
        };
        Ok(if is_whole { coverage } else { Coverage::Partial })
    }

    /// Why the last file, or one of its rows, gave no document.
    pub fn refusal(&mut self) -> Option<String> {
        self.tally.refusal.take()
    }

    /// Counts a file that could not be taken out of its archive.
    pub fn refuse(&mut self, path: &Path, error: &str) -> Coverage {
        self.tally.has_unread_file = true;
        self.tally.mistakes.push(format!("{}: {error}", name(path)));
        self.tally.refusal = Some(error.to_owned());
        Coverage::Partial
    }

    /// Reads scanned pages on this machine. `None` if it lacks the program.
    fn recognize(
        &mut self,
        path: &Path,
        file: &[u8],
        pages: Vec<u32>,
    ) -> Result<Option<Recognitions>, Failure> {
        let tesseract = match Tesseract::find("tesseract", &self.files.ocr_languages) {
            Ok(tesseract) => tesseract,
            Err(error) => {
                self.output.note(&format!(
                    "{}: no OCR, because {error}; Debian has it as tesseract-ocr",
                    name(path)
                ));
                return Ok(None);
            }
        };
        let bar = self.output.bar(pages.len() as u64, "OCR");
        let read = |page| {
            Ok((
                page,
                self.parser
                    .read_page(&tesseract, file, page)
                    .map_err(|error| failure(path, error))?,
            ))
        };
        let all = bar.wrap_iter(pages.into_iter()).map(read).collect::<Result<_, _>>();
        bar.finish_and_clear();
        all.map(Some)
    }

    /// Fails if the command must not send the input, which has this number of documents.
    pub fn finish(self, documents: usize) -> Result<(), Failure> {
        let files = self.files;
        files.check_strict(&self.checked(documents)?)
    }

    fn checked(self, documents: usize) -> Result<Report, Failure> {
        let Tally { mut mistakes, has_unread_file, mut report, .. } = self.tally;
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
    fn add(
        &mut self,
        path: &Path,
        document: formats::Document,
        strict: Strict,
        output: Output,
    ) -> Option<Read> {
        let is_scan = !document.scanned_pages.is_empty();
        let formats::Document { row, line, id, label, text, error, unread, origins, .. } = document;
        let place = match (line, row) {
            (Some(line), _) => format!("{}:{line}", path.display()),
            (None, Some(row)) => format!("{}#{row}", name(path)),
            (None, None) => name(path).to_string(),
        };
        if let Some(error) = error {
            self.refusal.get_or_insert_with(|| format!("row {}: {error}", row.unwrap_or(1)));
            self.mistakes.push(format!("{place}: {error}"));
            return None;
        }
        let unread =
            unread.into_iter().map(|formats::Unread { part, reason }| Unread { part, reason });
        let unread: Vec<_> = unread.collect();
        // Only the nodes know which pages of a scan stay unread.
        self.report.print(&place, if is_scan && !strict.strict { &[] } else { &unread }, output);
        let room = if windows::units(&text) > 1 { WINDOW_CHARACTERS } else { 0 };
        let id = id.filter(|id| !id.is_empty());
        let has_own_id = id.is_some();
        let id = short_id(id.unwrap_or_else(|| place.clone()), ID_CHARACTERS_MAX - room);
        let document = Document::new(id, text);
        Some(Read { document, label, unread, origins, row, has_own_id, is_scan, place })
    }
}

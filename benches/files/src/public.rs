//! The share of another reader's words that a scan reads in each file of a folder.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use formats::process::{Parser, Request, Source};
use formats::{Format, Item, Options, ReadError};
use unicode_normalization::UnicodeNormalization as _;

use crate::peers::{self, extension};

/// A file counts as complete with this share of the other reader's words.
const SHARE_MIN: f64 = 0.95;
/// Extensions of formats that skep refuses by name.
const UNSUPPORTED: [&str; 3] = ["doc", "msg", "ppt"];
const MISSING_SHOWN: usize = 10;
/// Ticks of the clock in `/proc` for each second.
const TICKS: f64 = 100.0;

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    folder: PathBuf,
    /// Keeps the conversions of soffice for the next run
    #[arg(long)]
    cache: PathBuf,
}

/// The result of reading one file.
#[derive(Default)]
struct Reading {
    text: String,
    /// Errors and unread parts.
    causes: Vec<String>,
    /// Whether the reader says that the file has no text.
    is_empty: bool,
}

/// Counts of the files of one format.
#[derive(Clone, Copy, Default)]
struct Counts {
    with_text: usize,
    read: usize,
    compared: usize,
    complete: usize,
    /// Incomplete files without a message or an unread part.
    silent: usize,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    let entries = plan.folder.read_dir()?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<Result<Vec<_>>>()?;
    files.retain(|file| !UNSUPPORTED.contains(&&*extension(file)));
    files.sort();
    std::fs::create_dir_all(&plan.cache)?;
    let cache = plan.cache.canonicalize()?;
    peers::convert(&files, &cache)?;
    let mut parser = Parser::default();
    let mut counts = BTreeMap::<String, Counts>::new();
    for file in &files {
        let theirs = match &*extension(file) {
            "pdf" => Some(peers::pdftotext(file)?),
            _ => peers::converted(file, &files, &cache)?,
        };
        let ours = read(&mut parser, file);
        let theirs = theirs.as_deref().map(words);
        if theirs.as_ref().map_or(ours.is_empty, HashMap::is_empty) {
            continue;
        }
        let found = words(&ours.text);
        let share = theirs.as_ref().map(|theirs| share(&found, theirs));
        let is_short = ours.text.is_empty() || share.is_some_and(|share| share < SHARE_MIN);
        if is_short {
            let name = file.file_name().unwrap_or_default().display();
            println!("{:.2} {name}: {}", share.unwrap_or_default(), ours.causes.join("; "));
            println!("     missing: {}", missing(&found, &theirs.unwrap_or_default()));
        }
        for kind in [extension(file), "~all".to_owned()] {
            let counts = counts.entry(kind).or_default();
            counts.with_text += 1;
            counts.read += usize::from(!ours.text.is_empty());
            counts.compared += usize::from(share.is_some());
            counts.complete += usize::from(share.is_some() && !is_short);
            counts.silent += usize::from(is_short && ours.causes.is_empty());
        }
    }
    drop(parser);
    println!("\nformat  with text  read  compared  complete  short without a cause");
    for (kind, Counts { with_text, read, compared, complete, silent }) in counts {
        let kind = kind.trim_start_matches('~');
        println!("{kind:6}  {with_text:9}  {read:4}  {compared:8}  {complete:8}  {silent:21}");
    }
    files.retain(|file| extension(file) == "pdf");
    time(&files)
}

fn time(pdfs: &[PathBuf]) -> Result<()> {
    let began = cpu_of_children()?;
    let mut parser = Parser::default();
    pdfs.iter().for_each(|file| drop(read(&mut parser, file)));
    drop(parser);
    let between = cpu_of_children()?;
    pdfs.iter().try_for_each(|file| peers::pdftotext(file).map(drop))?;
    let ours = between - began;
    let theirs = cpu_of_children()? - between;
    println!("\nCPU for {} PDFs: skep {ours:.2} s, pdftotext {theirs:.2} s", pdfs.len());
    Ok(())
}

/// Seconds of CPU time of the child processes that have ended.
fn cpu_of_children() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit_once(')').context("/proc/self/stat")?.1.split_whitespace();
    let ticks = fields.skip(13).take(2).map(str::parse::<f64>).sum::<Result<f64, _>>()?;
    Ok(ticks / TICKS)
}

fn read(parser: &mut Parser, file: &Path) -> Reading {
    let format = Format::of_name(&file.to_string_lossy());
    let options = Options { format, with_hidden: true, ..Options::default() };
    let mut reading = Reading::default();
    let outcome = parser.call::<()>(Request::Documents(options), Source::Path(file), &mut |item| {
        if let Item::Document(document) = item {
            if !document.text.is_empty() {
                reading.text.extend([&document.text, "\n"]);
            }
            let unread = document.unread.iter().map(|one| format!("{}: {}", one.part, one.reason));
            reading.causes.extend(unread.chain(document.error.map(|error| error.to_string())));
        }
        ControlFlow::Continue(())
    });
    reading.is_empty = outcome == Err(ReadError::Empty);
    reading.causes.extend(outcome.err().map(|error| error.to_string()));
    reading.causes.dedup();
    reading.causes.truncate(3);
    reading
}

/// How often each run of letters and digits occurs, in NFKC and lower case.
fn words(text: &str) -> HashMap<String, usize> {
    let text = text.nfkc().collect::<String>().to_lowercase();
    let mut counts = HashMap::new();
    for word in text.split(|next: char| !next.is_alphanumeric()).filter(|word| !word.is_empty()) {
        *counts.entry(word.to_owned()).or_default() += 1;
    }
    counts
}

/// The words that are missing most often.
fn missing(ours: &HashMap<String, usize>, theirs: &HashMap<String, usize>) -> String {
    let lack = |word| theirs[word].saturating_sub(ours.get(word).copied().unwrap_or_default());
    let mut all: Vec<_> = theirs.keys().filter(|word| lack(*word) > 0).collect();
    all.sort_by_key(|word| (Reverse(lack(*word)), *word));
    all.iter().take(MISSING_SHOWN).map(|word| word.as_str()).collect::<Vec<_>>().join(" ")
}

fn share(ours: &HashMap<String, usize>, theirs: &HashMap<String, usize>) -> f64 {
    let found = theirs.iter().map(|(word, count)| *count.min(ours.get(word).unwrap_or(&0)));
    found.sum::<usize>() as f64 / theirs.values().sum::<usize>() as f64
}

//! The memory of a parser process that reads large packed files. Nothing is scored.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use formats::process::{Parser, Request, Source, memory};
use formats::{Format, Item, Options};
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const ROW_BYTES: usize = 1_024;
/// Rows of a row group of Parquet: 256 MiB, which is more than the reader may use.
const GROUP_ROWS: usize = 262_144;
const WORDS: &str = "the order was shipped on time and its invoice is paid by a customer in March \
    after our team checked every box of tea from this new supplier with care";

pub(crate) fn run(mib: usize, keep: Option<PathBuf>) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = keep.unwrap_or_else(|| temporary.path().to_owned());
    let rows = (mib << 20) / ROW_BYTES;
    let lines = folder.join("rows.jsonl.zst");
    let table = folder.join("rows.parquet");
    write_lines(&lines, rows)?;
    write_table(&table, rows)?;
    read(&lines, rows)?;
    read(&table, rows)
}

/// Different texts of [`ROW_BYTES`].
fn texts(rows: usize) -> impl Iterator<Item = String> {
    let words: Vec<_> = WORDS.split(' ').collect();
    let mut random = StdRng::seed_from_u64(1);
    (0..rows).map(move |_| {
        let mut text = String::new();
        while text.len() < ROW_BYTES {
            text.extend([words[random.random_range(0..words.len())], " "]);
        }
        text.truncate(ROW_BYTES);
        text
    })
}

fn write_lines(path: &Path, rows: usize) -> Result<()> {
    let mut file = BufWriter::new(zstd::Encoder::new(File::create(path)?, 1)?.auto_finish());
    texts(rows).try_for_each(|text| writeln!(file, r#"{{"text":"{text}"}}"#))?;
    Ok(file.flush()?)
}

fn write_table(path: &Path, rows: usize) -> Result<()> {
    let schema = parse_message_type("message rows { required binary text (UTF8); }")?;
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let mut file =
        SerializedFileWriter::new(File::create(path)?, Arc::new(schema), Arc::new(properties))?;
    let mut texts = texts(rows).map(|text| ByteArray::from(text.into_bytes())).peekable();
    while texts.peek().is_some() {
        let values: Vec<_> = texts.by_ref().take(GROUP_ROWS).collect();
        let mut group = file.next_row_group()?;
        let mut column = group.next_column()?.context("the schema has a column")?;
        column.typed::<ByteArrayType>().write_batch(&values, None, None)?;
        column.close()?;
        group.close()?;
    }
    file.close()?;
    Ok(())
}

fn read(path: &Path, rows: usize) -> Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let options =
        Options { format: Format::of_name(&name), with_hidden: true, ..Options::default() };
    let began = Instant::now();
    let mut read = 0;
    let mut peak = 0;
    Parser::default().call::<()>(Request::Documents(options), Source::Path(path), &mut |item| {
        read += usize::from(matches!(item, Item::Document(document) if document.error.is_none()));
        // The parser may have been replaced when the call returns.
        if read % 1_000 == 0 || read == rows {
            peak = peak_of_parser().unwrap_or(peak);
        }
        ControlFlow::Continue(())
    })?;
    ensure!(read == rows && peak > 0, "{name}: {read} of {rows} rows, {peak} bytes of memory");
    let packed = path.metadata()?.len() >> 20;
    let seconds = began.elapsed().as_secs_f64();
    println!(
        "{name}: {packed} MiB, {rows} rows in {seconds:.1} s, parser at most {} MiB",
        peak >> 20
    );
    Ok(())
}

fn peak_of_parser() -> Option<u64> {
    let children = std::fs::read_to_string("/proc/thread-self/children").ok()?;
    memory(children.split_whitespace().next()?.parse().ok()?, "VmHWM:").ok()
}

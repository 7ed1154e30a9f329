//! The memory of a parser process that reads large packed files. Nothing is scored.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use file_benches::Rows;
use formats::process::{Parser, Request, Source, memory};
use formats::{Format, Item, Options};

const ROW_BYTES: usize = 1_024;

pub(crate) fn run(mib: usize, keep: Option<PathBuf>) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = keep.unwrap_or_else(|| temporary.path().to_owned());
    let rows = (mib << 20) / ROW_BYTES;
    let lines = folder.join("rows.jsonl.zst");
    let table = folder.join("rows.parquet");
    let content = Rows { count: rows, row_bytes: ROW_BYTES, seed: 1 };
    content.write_lines(&lines)?;
    content.write_table(&table)?;
    read(&lines, rows)?;
    read(&table, rows)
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

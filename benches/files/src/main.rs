//! Benchmarks of the file readers. Files are read as a node reads them: in a parser process with its limits.
#![expect(clippy::print_stdout, reason = "the figures are the output")]

mod comparisons;
mod large;
mod peers;
mod public;
mod redlines;
mod text;

use std::path::PathBuf;

use clap::Parser;
use mimalloc::MiMalloc;

#[global_allocator]
static MEMORY: MiMalloc = MiMalloc;

#[derive(Debug, Parser)]
enum Command {
    /// Compare the words of a folder of files with those of pdftotext and soffice
    Public(public::Plan),
    /// Export random redlines of the DOCX files in a folder, and check them
    Redlines(redlines::Plan),
    /// Compare public pairs of DOCX files, and accept and reject all changes
    Comparisons(comparisons::Plan),
    /// Print files as an import reads them, as lines of JSON
    Text(text::Plan),
    /// Read a Parquet file and a .jsonl.zst that unpack to many MiB, and print the memory
    Large {
        #[arg(long, default_value_t = 1024)]
        mib: usize,
        /// Keep the two files in this folder
        #[arg(long)]
        keep: Option<PathBuf>,
    },
    #[command(hide = true, name = formats::process::SUBCOMMAND)]
    ParserWorker,
}

fn main() -> anyhow::Result<()> {
    match Command::parse() {
        Command::Public(plan) => public::run(&plan),
        Command::Redlines(plan) => redlines::run(&plan),
        Command::Comparisons(plan) => comparisons::run(&plan),
        Command::Text(plan) => text::run(&plan),
        Command::Large { mib, keep } => large::run(mib, keep),
        Command::ParserWorker => Ok(formats::worker::run()?),
    }
}

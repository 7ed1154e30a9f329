//! `skep model evaluate`: precision and recall of a detector on labelled documents. It needs no cluster.

use std::fs::File;
use std::path::{Path, PathBuf};

use inference::evaluate::{EVALUATION, Report, parse};
use inference::{EngineChoice, Options, Scanner, Verdict, bundle};
use protocol::models::Task;

use crate::cli::failure::Failure;
use crate::cli::input;
use crate::cli::output::Output;

const FILE_BYTES_MAX: u64 = 256 << 20;

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Args {
    /// JSON lines of {"text", "label"}, optionally with "kind" and "language"; `-` for stdin [default: a built-in
    /// set, which a model wrote and labelled]
    file: Option<PathBuf>,
    /// The bundle of a detector, such as the thorough one [default: the built-in detector]
    #[arg(long, env = "SKEP_BUNDLE", value_name = "FILE")]
    bundle: Option<PathBuf>,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let jsonl = match &args.file {
        Some(file) => {
            input::text(file, FILE_BYTES_MAX, output).map_err(|why| input::failure(file, why))?
        }
        None => EVALUATION.to_owned(),
    };
    let documents = parse(&jsonl).map_err(failed)?;
    if documents.is_empty() {
        return Err(failed("there is no document to evaluate"));
    }
    let texts: Vec<&str> = documents.iter().map(|document| document.text.as_str()).collect();
    let scanner = Scanner::load(EngineChoice::Auto, Options::default()).map_err(failed)?;
    let identity = scanner.identity();
    let (name, verdicts) = match &args.bundle {
        Some(tar) => (tar.display().to_string(), scan_with(&scanner, tar, &texts)?),
        None => (
            format!("{} {}", identity.name, identity.version),
            scanner.scan(&texts).map_err(failed)?,
        ),
    };
    let report = Report::new(&documents, &verdicts);
    // Scripts expect the table for the built-in set, also in a pipe.
    if output.is_json() && args.file.is_some() {
        return Ok(output.json(&report)?);
    }
    output.line(&format!("{name} on {}", identity.engine))?;
    Ok(output.line(report.to_string().trim_end())?)
}

fn scan_with(scanner: &Scanner, tar: &Path, texts: &[&str]) -> Result<Vec<Verdict>, Failure> {
    let dir = tempfile::tempdir().map_err(failed)?;
    let file = File::open(tar).map_err(|why| input::failure(tar, why))?;
    let manifest = bundle::unpack(file, dir.path()).map_err(|why| input::failure(tar, why))?;
    if manifest.task != Task::Detector {
        return Err(input::failure(tar, "the model is not a detector"));
    }
    scanner.scan_with(dir.path(), texts).map_err(|why| input::failure(tar, why))
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::failed(why.to_string())
}

//! `skep export`: saves a table for analysts.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use client::analytics::TableQuery;
use tempfile::NamedTempFile;

use crate::Context;
use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The table; `models` is for operators
    #[arg(value_parser = ["questions", "usage", "audit", "jobs", "models"])]
    table: String,
    /// The file to write or replace: Parquet or CSV if it ends with .parquet or .csv, else NDJSON
    file: PathBuf,
    /// Only rows from this time on, such as 2027-01-31T12:00:00Z
    #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
    since: Option<String>,
    /// Only rows before this time
    #[arg(long, env = "SKEP_UNTIL", value_name = "TIME")]
    until: Option<String>,
    /// For questions: the flag whose state is the column `variant`
    #[arg(long, env = "SKEP_FLAG", value_name = "NAME")]
    flag: Option<String>,
}

pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let Args { table, file: path, since, until, flag } = args;
    let client =
        if table == "models" { context.for_operator().client()? } else { context.client()? };
    let ending = path.extension().unwrap_or_default();
    let format = ["parquet", "csv"].into_iter().find(|name| ending.eq_ignore_ascii_case(name));
    let query = TableQuery { from: since, to: until, format: format.map(str::to_owned), flag };
    let failed = |error| Failure::of_file(&path, &error);
    // An incomplete file never gets the name.
    let mut file =
        NamedTempFile::new_in(path.parent().unwrap_or_else(|| Path::new("."))).map_err(failed)?;
    let mut export = client.export_table(&table, query).await?;
    while let Some(chunk) = export.chunk().await? {
        file.write_all(&chunk).map_err(failed)?;
    }
    file.persist(&path).map_err(|error| failed(error.error))?;
    context.output.note(&format!("{} is written", path.display()));
    Ok(())
}

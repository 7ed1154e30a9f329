//! `skep analysis`: anomalies in numbers, threats in events, and the baselines of their sources.

use std::path::PathBuf;

use client::all_pages;
use client::analyses::NewAnalysis;

use crate::Context;
use crate::failure::Failure;

mod fingerprint;
mod follow;
mod growing;
mod lines;
mod log_file;
mod pipe;
mod report;
mod rows;
mod send;
mod sender;
mod settings;
mod single;
mod zone;

pub use send::SendArgs;
pub use settings::SetArgs;

const SOURCE: &[&str] = &["name", "status", "measurements", "findings", "last_at", "baselines"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Send the new lines of logs, and print their incidents
    Send(SendArgs),
    /// Analyse the lines of a file in order; the source learns from them
    Run {
        /// The type of the analysis
        #[arg(value_name = "TYPE", value_parser = ["anomaly", "threat"])]
        kind: String,
        /// The source, which names the baselines
        source: String,
        /// A file with one JSON object in each line, such as {"cpu": 31.5}, or a log for threats; `-` for stdin
        file: PathBuf,
    },
    /// One analysis
    Get {
        /// The analysis
        id: String,
    },
    /// The analyses of the last seven days
    List {
        /// Only those with this verdict
        #[arg(long, env = "SKEP_ANALYSIS_VERDICT", value_name = "VERDICT")]
        verdict: Option<String>,
    },
    /// All sources
    Sources,
    /// Show or change the settings of a source
    Set(SetArgs),
    /// Delete the baselines of a source
    Forget {
        /// The source
        source: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Run { kind, source, file } => {
            let new = NewAnalysis { kind, source, ..NewAnalysis::default() };
            single::run(new, &file, &client, output).await?;
        }
        Command::Send(args) => Box::pin(send::run(args, client, output)).await?,
        Command::Set(args) => settings::run(args, &client, output).await?,
        Command::Get { id } => {
            output.items(&[client.analysis(&id).await?.body], single::COLUMNS)?
        }
        Command::List { verdict } => {
            let all = all_pages(async |cursor| client.analyses(verdict.as_deref(), cursor).await);
            output.list(&all.await?, single::COLUMNS)?;
        }
        Command::Sources => {
            output.list(&all_pages(async |cursor| client.sources(cursor).await).await?, SOURCE)?
        }
        Command::Forget { source } => {
            client.delete_source(&source).await?;
            output.note("the baselines are deleted");
        }
    }
    Ok(())
}

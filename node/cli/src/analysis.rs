//! `skep analysis`: anomalies in numbers, threats in events, and the baselines of their sources.

use std::path::PathBuf;

use client::all_pages;
use client::analyses::NewAnalysis;

use crate::failure::Failure;
use crate::{Context, input};

const ANALYSIS: &[&str] = &["id", "source", "at", "verdict", "score", "indicators"];
const SOURCE: &[&str] = &["name", "status", "measurements", "findings", "last_at", "baselines"];
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Analyse the lines of a file in order; the source learns from them
    Run {
        /// The type of the analysis
        #[arg(value_name = "TYPE", value_parser = ["anomaly", "threat"])]
        kind: String,
        /// The source, which names the baselines
        source: String,
        /// A file with one JSON object in each line, such as {"cpu": 31.5}; `-` for stdin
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
            let text = input::text(&file, FILE_BYTES_MAX, output)
                .map_err(|why| input::failure(&file, why))?;
            let lines: Result<Vec<_>, _> =
                serde_json::Deserializer::from_str(&text).into_iter().collect();
            let (mut new, mut done) =
                (NewAnalysis { kind, source, ..NewAnalysis::default() }, Vec::new());
            let sent = async {
                for data in lines.map_err(|why| input::failure(&file, why))? {
                    new.data = data;
                    done.push(client.create_analysis(&new).await?.body);
                }
                Ok(())
            }
            .await;
            // The source has learned the lines before a failure, so they are printed too.
            output.items(&done, ANALYSIS)?;
            return sent;
        }
        Command::Get { id } => output.items(&[client.analysis(&id).await?.body], ANALYSIS)?,
        Command::List { verdict } => {
            let all = all_pages(async |cursor| client.analyses(verdict.as_deref(), cursor).await);
            output.items(&all.await?, ANALYSIS)?;
        }
        Command::Sources => {
            output.items(&all_pages(async |cursor| client.sources(cursor).await).await?, SOURCE)?
        }
        Command::Forget { source } => {
            client.delete_source(&source).await?;
            output.note("the baselines are deleted");
        }
    }
    Ok(())
}

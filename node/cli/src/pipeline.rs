//! `skep pipeline` and `skep run`: steps that documents pass one after the other.

use std::path::PathBuf;
use std::time::Duration;

use client::pipelines::{PipelineRun, RejectedDocument, RunInput, RunStatus};
use client::{Client, all_pages};
use serde_json::json;

use crate::failure::Failure;
use crate::money::Currency;
use crate::output::Output;
use crate::{Context, input};

const PIPELINE: &[&str] = &["name", "version", "updated_at"];
const RUN: &[&str] = &["id", "pipeline", "status", "queued", "created_at", "ended_at"];
const SUMMARY: &[&str] = &[
    "created",
    "changed",
    "unchanged",
    "deleted",
    "superseded",
    "quarantined",
    "failed",
    "not_reached",
    "cost",
];
const STEP: &[&str] =
    &["step", "status", "total", "done", "failed", "quarantined", "partly_read", "error"];
const DEFINITION_BYTES_MAX: u64 = 1 << 20;
const POLL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create or replace a pipeline
    Put {
        /// The pipeline
        name: String,
        /// A file with the JSON of its `steps`, and optionally `overlap` and `time_limit_s`; `-` for stdin
        file: PathBuf,
    },
    /// All pipelines
    List,
    /// The steps of a pipeline
    Get {
        /// The pipeline
        name: String,
    },
    /// Delete a pipeline; its runs stay
    Delete {
        /// The pipeline
        name: String,
    },
    /// Start a run
    Run {
        /// The pipeline
        name: String,
        #[command(flatten)]
        input: Input,
        #[command(flatten)]
        wait: Wait,
    },
}

#[derive(Debug, clap::Subcommand)]
pub enum RunCommand {
    /// All runs, oldest first
    List {
        /// Only those of this pipeline
        #[arg(long, env = "SKEP_PIPELINE", value_name = "NAME")]
        pipeline: Option<String>,
    },
    /// The steps of a run with their counts, its summary and its cost
    Get {
        /// The run
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// The documents that were quarantined, have failed or were not reached
    Rejected {
        /// The run
        id: String,
    },
    /// Let the next run store quarantined documents, as long as their texts stay the same
    Release {
        /// The run that has quarantined them
        id: String,
        /// Their ids in `skep run rejected`
        #[arg(required = true, value_name = "DOC")]
        documents: Vec<String>,
        /// Take the release back
        #[arg(long, env = "SKEP_UNDO_RELEASE")]
        undo: bool,
    },
    /// Repeat the failed parts of a run
    Retry {
        /// The run
        id: String,
        /// Let a step that has rejected too many documents complete without them, and a store delete beyond its guard
        #[arg(long, env = "SKEP_FORCE")]
        force: bool,
        #[command(flatten)]
        wait: Wait,
    },
    /// Cancel a run and erase its inputs; stored documents stay
    Cancel {
        /// The run
        id: String,
    },
    /// Delete a run that has completed or is cancelled
    Delete {
        /// The run
        id: String,
    },
}

/// The input of a run.
#[derive(Debug, clap::Args)]
pub struct Input {
    /// The id of a file from `skep file upload`; may be repeated
    #[arg(long = "input", env = "SKEP_INPUT", value_name = "ID")]
    inputs: Vec<String>,
    /// A URL to extract or crawl, in which {date} is the day of the run; may be repeated
    #[arg(long = "page", env = "SKEP_PAGE", value_name = "URL", conflicts_with = "inputs")]
    pages: Vec<String>,
}

impl From<Input> for RunInput {
    fn from(Input { inputs, pages }: Input) -> Self {
        Self { inputs, urls: pages, ..Self::default() }
    }
}

#[derive(Debug, clap::Args)]
pub struct Wait {
    /// Wait until the run has ended; exits with 1 unless it has completed
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// Longest wait; the run goes on after it
    #[arg(long, env = "SKEP_WAIT_TIMEOUT", value_name = "SECONDS", default_value_t = 3600)]
    wait_timeout: u64,
}

pub async fn define(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Put { name, file } => {
            let text = input::text(&file, DEFINITION_BYTES_MAX, output)
                .map_err(|why| input::failure(&file, why))?;
            let definition =
                serde_json::from_str(&text).map_err(|why| input::failure(&file, why))?;
            output.items(&[client.put_pipeline(&name, &definition).await?.body], PIPELINE)?;
        }
        Command::List => output
            .list(&all_pages(async |cursor| client.pipelines(cursor).await).await?, PIPELINE)?,
        Command::Get { name } => {
            let pipeline = client.pipeline(&name).await?.body;
            match output.is_json() {
                true => output.json(&pipeline)?,
                false => output.items(&pipeline.steps, &["name", "type", "needs"])?,
            }
        }
        Command::Delete { name } => {
            client.delete_pipeline(&name).await?;
            output.note("the pipeline is deleted");
        }
        Command::Run { name, input, wait } => {
            let run = client.start_run(&name, &input.into()).await?.body;
            show(run, wait, &client, output).await?;
        }
    }
    Ok(())
}

pub async fn run(command: RunCommand, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        RunCommand::List { pipeline } => {
            let all = all_pages(async |cursor| client.runs(pipeline.as_deref(), cursor).await);
            output.list(&all.await?, RUN)?;
        }
        RunCommand::Get { id, wait } => {
            show(client.run(&id).await?.body, wait, &client, output).await?
        }
        RunCommand::Rejected { id } => {
            let all = all_pages(async |cursor| client.rejected_documents(&id, cursor).await);
            print_rejected(&all.await?, output)?;
        }
        RunCommand::Release { id, documents, undo } => {
            let answer = client.release_documents(&id, &documents, !undo).await?.body;
            if output.is_json() {
                output.json(&answer)?;
            } else if undo {
                output.note("the release is taken back");
            } else {
                output.note(&format!("released for the next run: {}", answer.released));
            }
        }
        RunCommand::Retry { id, force, wait } => {
            show(client.retry_run(&id, force).await?.body, wait, &client, output).await?;
        }
        RunCommand::Cancel { id } => output.items(&[client.cancel_run(&id).await?.body], RUN)?,
        RunCommand::Delete { id } => {
            client.delete_run(&id).await?;
            output.note("the run is deleted");
        }
    }
    Ok(())
}

/// Prints a run, after its end if the command waits.
async fn show(
    mut run: PipelineRun,
    wait: Wait,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let began = tokio::time::Instant::now();
    while wait.wait
        && run.status == RunStatus::Running
        && began.elapsed().as_secs() < wait.wait_timeout
    {
        tokio::time::sleep(POLL).await;
        run = client.run(&run.id).await?.body;
    }
    output.items(&[&run], &[RUN, &["estimated_end_at"]].concat())?;
    if !output.is_json() {
        print_details(&run, &Currency::of_cluster(client).await?, output)?;
    }
    if wait.wait && run.status != RunStatus::Completed {
        return Err(Failure::failed(format!("the run {} has not completed", run.id)));
    }
    Ok(())
}

/// Prints the steps, the summary and the error of a run as tables.
fn print_details(run: &PipelineRun, currency: &Currency, output: Output) -> Result<(), Failure> {
    let rows = run.steps.iter().map(|step| {
        let mut row = json!(step.counts);
        row["step"] = json!(step.name);
        row["status"] = json!(step.status);
        row["error"] = json!(step.error);
        row
    });
    output.items(&rows.collect::<Vec<_>>(), STEP)?;
    let cost = api::whole_units(run.summary.cost_micros, &currency.0);
    let mut summary = json!(run.summary);
    summary["cost"] = json!(currency.label(&format!("{cost:.4}")));
    output.items(&[summary], SUMMARY)?;
    if run.error.is_some() {
        output.items(&[run], &["error"])?;
    }
    Ok(())
}

fn print_rejected(documents: &[RejectedDocument], output: Output) -> Result<(), Failure> {
    output.items(documents, &["step", "id", "file", "status", "reason"])?;
    if output.is_json() {
        return Ok(());
    }
    for document in documents.iter().filter(|it| !it.passages.is_empty()) {
        output.line(&format!("\n{}", document.id.escape_debug()))?;
        for passage in &document.passages {
            output.line(&quoted(passage))?;
        }
    }
    Ok(())
}

/// A passage on one line. Control and invisible characters are spelled out, because they may be the attack.
fn quoted(passage: &str) -> String {
    format!("  {passage:?}")
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn a_passage_shows_its_control_characters_as_text() {
        assert_eq!(quoted("é\u{1b}[2J\n\u{202e}"), r#"  "é\u{1b}[2J\n\u{202e}""#);
    }
}

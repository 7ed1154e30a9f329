//! `skep quarantine`: review the quarantined documents of a job.

use client::quarantine::{Decision, QuarantinedDocument};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the quarantined documents of a job
    List {
        /// The job's id
        job: String,
        /// Only those that are pending, released or confirmed
        #[arg(long, env = "SKEP_REVIEW")]
        review: Option<String>,
    },
    /// Release a document as harmless
    Release(Named),
    /// Confirm that a document is dangerous
    Confirm(Named),
    /// Show the decisions about the documents that each threshold would keep in quarantine
    Summary {
        /// The job's id
        job: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The job's id
    job: String,
    /// The document's id
    document: String,
    /// The reason for the decision
    #[arg(long, env = "SKEP_NOTE", value_name = "TEXT")]
    note: Option<String>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let decide = async |Named { job, document, note }, decision| {
        print(vec![client.review(&job, &document, decision, note.as_deref()).await?.body], output)
    };
    match command {
        Command::List { job, review } => {
            let all = client::all_pages(async |cursor| {
                client.quarantined(&job, review.as_deref(), cursor).await
            });
            print(all.await?, output)
        }
        Command::Release(named) => decide(named, Decision::Release).await,
        Command::Confirm(named) => decide(named, Decision::Confirm).await,
        Command::Summary { job } => {
            let summary = client.review_summary(&job).await?.body;
            if output.is_json() {
                return Ok(output.json(&summary)?);
            }
            let rows = summary.thresholds.iter().map(|row| {
                [row.risk_from.into(), row.pending, row.released, row.confirmed]
                    .map(|n: u32| n.to_string())
                    .to_vec()
            });
            Ok(output.table(&["RISK FROM", "PENDING", "RELEASED", "CONFIRMED"], rows.collect())?)
        }
    }
}

fn print(documents: Vec<QuarantinedDocument>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(documents.iter().try_for_each(|document| output.json(document))?);
    }
    let rows = documents.into_iter().map(|row| {
        vec![
            row.doc_id,
            row.risk.to_string(),
            row.reasons.join("; "),
            row.review,
            row.note.unwrap_or_default(),
        ]
    });
    Ok(output.list_table(&["DOCUMENT", "RISK", "REASONS", "REVIEW", "NOTE"], rows.collect())?)
}

//! `skep search`, `skep ask` and `skep index`: search a tenant's documents, answer questions from them, and manage
//! their indexes.

use client::search::{Question, Search};

use crate::Context;
use crate::documents::Within;
use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Find passages of documents by words and by meaning
    Search {
        /// Words or a question
        query: String,
        /// Rank by words, by meaning, or by both [default: hybrid]
        #[arg(long, env = "SKEP_SEARCH_MODE", value_parser = ["hybrid", "text", "vector"])]
        mode: Option<String>,
        #[command(flatten)]
        within: Within,
    },
    /// Answer a question from the documents, with citations
    Ask {
        /// The question
        question: String,
        /// Questions with the same name share their context
        #[arg(long, env = "SKEP_CONVERSATION", value_name = "NAME")]
        conversation: Option<String>,
        #[command(flatten)]
        within: Within,
    },
    /// Show and rebuild the search indexes
    #[command(subcommand)]
    Index(Index),
}

#[derive(Debug, clap::Subcommand)]
pub enum Index {
    /// Show how far the indexes are
    Status,
    /// Build a new vector index beside the active one, and switch to it
    Rebuild {
        /// An encoder [default: encoder]
        model: Option<String>,
    },
    /// Go back to the previous vector index
    Rollback,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let printed = match command {
        Command::Search { query, mode, within: Within { collection } } => {
            let hits = client
                .search(&Search { query, mode, collection, ..Search::default() })
                .await?
                .body
                .data;
            output.items(&hits, &["document_id", "title", "start", "text"])
        }
        Command::Ask { question, conversation: conversation_id, within: Within { collection } } => {
            let answer = client
                .ask(&Question { question, collection, conversation_id, ..Question::default() })
                .await?
                .body;
            if output.is_json() {
                return Ok(output.json(&answer)?);
            }
            let sources = answer.citations.into_iter().map(|it| {
                format!(
                    "[{}] {}, characters {} to {}",
                    it.source,
                    it.title.unwrap_or(it.document_id),
                    it.start,
                    it.end
                )
            });
            let doubts = answer.unsupported.iter().map(|claim| format!("not supported: {claim}"));
            let mut lines = [answer.answer].into_iter().chain(sources).chain(doubts);
            lines.try_for_each(|line| output.line(&line.replace(char::is_control, " ")))
        }
        Command::Index(command) => {
            let all = match command {
                Index::Status => client.indexes().await?,
                Index::Rebuild { model } => client.rebuild_index(model.as_deref()).await?,
                Index::Rollback => client.roll_back_index().await?,
            };
            output.items(&all.data, &["kind", "status", "model", "documents", "pending", "recall"])
        }
    };
    Ok(printed?)
}

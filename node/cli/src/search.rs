//! `skep search`, `skep ask` and `skep index`: search a tenant's documents, answer questions from them, and manage
//! their indexes.

use client::search::{Citation, CitedAnswer, Correction, DocumentScope, Question};

use crate::Context;
use crate::documents::scope::Scope;
use crate::failure::Failure;
use crate::output::Output;

mod passages;

/// The note of `skep ask` on the models for answers.
const BETTER_ANSWERS: &str = "answers get better with a reranker and a reader, which an operator adds with `skep model install answers`";

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Find passages of documents by words and by meaning
    Search(passages::Arguments),
    /// Answer a question from the documents, with citations
    Ask {
        /// The question
        question: String,
        /// Questions with the same name share their context
        #[arg(long, env = "SKEP_CONVERSATION", value_name = "NAME")]
        conversation: Option<String>,
        #[command(flatten)]
        scope: Scope,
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
        Command::Search(arguments) => return passages::run(arguments, &client, output).await,
        Command::Ask { question, conversation: conversation_id, scope } => {
            let DocumentScope { collection, filter, document_ids } = scope.resolve(&client).await?;
            let question = Question { question, collection, filter, conversation_id, k: None };
            let answer = client.ask_about(&question, document_ids.as_deref()).await?.body;
            if output.is_json() {
                output.json(&answer)?;
            } else {
                for line in lines(&answer).iter().flat_map(|text| text.lines()) {
                    output
                        .line(&line.replace(|sign: char| sign.is_control() && sign != '\t', " "))?;
                }
            }
            note_corrections(&answer.corrections, output);
            match &answer.fallback {
                Some(reason) => output.note(reason),
                None if answer.answered_by == "extractive" => output.note(BETTER_ANSWERS),
                None => {}
            }
            Ok(())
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

/// The answer with the numbers of its sources, and then the sources in the order of their numbers.
fn lines(answer: &CitedAnswer) -> Vec<String> {
    // The text of a language model has its own numbers.
    let is_quoted = answer.answered_by != "model" && !answer.citations.is_empty();
    let mut sources: Vec<_> = (1..)
        .zip(&answer.citations)
        .map(|(place, cited)| (if is_quoted { place } else { cited.source }, cited))
        .collect();
    sources.sort_by_key(|&(number, _)| number);
    // A number must not become a part of quoted code.
    let joint = if sources.iter().any(|(_, cited)| cited.text.contains('\n')) { "\n" } else { " " };
    let quotes = sources.iter().map(|(number, cited)| format!("{}{joint}[{number}]", cited.text));
    let text = if is_quoted { Vec::from_iter(quotes).join(joint) } else { answer.answer.clone() };
    let mut lines = vec![text];
    if let Some(notice) = &answer.notice {
        lines.retain(|_| !answer.citations.is_empty());
        lines.push(notice.detail.clone());
    }
    lines.extend(sources.iter().map(|(number, cited)| format!("[{number}] {}", place(cited))));
    for close in &answer.closest {
        lines.push(format!("closest: {}", place(close)));
        lines.push(format!("  {}", Vec::from_iter(close.text.split_whitespace()).join(" ")));
    }
    lines.extend(answer.unsupported.iter().map(|claim| format!("not supported: {claim}")));
    if answer.withheld > 0 {
        lines.push(format!("quarantined passages withheld: {}", answer.withheld));
    }
    lines
}

fn place(cited: &Citation) -> String {
    let name = cited.title.as_ref().unwrap_or(&cited.document_id);
    let location = Some(cited.location.to_string()).filter(|it| !it.is_empty());
    let location = location.map(|it| format!(" ({it})")).unwrap_or_default();
    format!("{name}, characters {} to {}{location}", cited.start, cited.end).replace('\n', " ")
}

fn note_corrections(corrections: &[Correction], output: Output) {
    for Correction { typed, searched } in corrections {
        output.note(&format!("no document has {typed:?}, so {searched:?} was searched"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The lines for an answer that cites the passages 3 and 1.
    fn lines_of(answered_by: &str, answer: &str) -> Vec<String> {
        let citations = [(3, "Elm"), (1, "Oak")].map(|(source, title)| {
            json!({"document_id": "d", "version": 1, "title": title, "start": 0, "end": 4,
                "text": format!("{title}."), "score": 0.9, "source": source})
        });
        let answer = json!({"answer": answer, "citations": citations, "unsupported": [], "confidence": 0.9,
            "answered_by": answered_by, "timings": {"retrieval_ms": 0, "model_ms": 0, "total_ms": 0}});
        lines(&serde_json::from_value(answer).unwrap())
    }

    #[test]
    fn quoted_sentences_are_numbered_in_their_order() {
        let wanted =
            ["Elm. [1] Oak. [2]", "[1] Elm, characters 0 to 4", "[2] Oak, characters 0 to 4"];
        assert_eq!(lines_of("reader", "Elm. Oak."), wanted);
    }

    #[test]
    fn the_sources_of_a_language_model_keep_their_numbers_and_are_sorted() {
        let wanted = ["A [3]. B [1].", "[1] Oak, characters 0 to 4", "[3] Elm, characters 0 to 4"];
        assert_eq!(lines_of("model", "A [3]. B [1]."), wanted);
    }
}

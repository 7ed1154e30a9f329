//! `skep documents markup`. It prints lines, because a table would cut the words that a person has to decide.

use client::Client;
use client::documents::{
    Comment, CommentMessage, MarkupState, Round, Suggestion, SuggestionState, Unit,
};

use crate::documents::printable;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The document: its id, title or path
    pub(super) id: String,
    /// Also the decided suggestions, the resolved comments and the notes of earlier rounds
    #[arg(long, env = "SKEP_ALL")]
    all: bool,
}

pub(super) async fn run(
    Arguments { id, all }: Arguments,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let state = if all { MarkupState::All } else { MarkupState::Open };
    let markup = client.document_markup(&id, state, Unit::Char).await?.body;
    if output.is_json() {
        return Ok(output.json(&markup)?);
    }
    let suggestions = markup.suggestions.iter().flat_map(suggestion);
    for line in suggestions.chain(markup.comments.iter().flat_map(comment)) {
        output.line(&one_line(&line))?;
    }
    if markup.suggestions.is_empty() && markup.comments.is_empty() {
        output.note("nothing is open");
    }
    let earlier = if all { 0 } else { markup.rounds.len().saturating_sub(1) };
    markup.rounds[earlier..].iter().for_each(|round| print_notes(round, output));
    Ok(())
}

pub(super) fn print_notes(round: &Round, output: Output) {
    for note in &round.notes {
        output.note(&one_line(&format!("round {}: {note}", round.number)));
    }
}

fn suggestion(suggestion: &Suggestion) -> Vec<String> {
    let state = match suggestion.state {
        SuggestionState::Open => "",
        SuggestionState::Outdated => "outdated ",
        SuggestionState::Accepted => "accepted ",
        SuggestionState::Rejected => "rejected ",
    };
    let untracked = if suggestion.untracked { "UNTRACKED " } else { "" };
    let kind = if suggestion.moved { "move" } else { "change" };
    let head = format!("{} {state}{untracked}{kind} by {}", suggestion.id, suggestion.author);
    let changes = suggestion.changes.iter();
    let changes = changes.map(|it| format!("    \"{}\" -> \"{}\"", it.old, it.replacement));
    [head].into_iter().chain(changes).chain(suggestion.messages.iter().map(message)).collect()
}

fn comment(comment: &Comment) -> Vec<String> {
    let state = if comment.resolved { "resolved " } else { "" };
    let gone = if comment.gone { "the former words " } else { "" };
    let head = format!("{} {state}comment on {gone}\"{}\"", comment.id, comment.quote);
    [head].into_iter().chain(comment.messages.iter().map(message)).collect()
}

fn message(message: &CommentMessage) -> String {
    let audience = if message.internal { "internal" } else { "shared" };
    format!("    {} ({audience}) {}: {}", message.id, message.author, message.text)
}

/// With a line break, a text of the other side could pass for another entry.
fn one_line(text: &str) -> String {
    printable(&text.replace("\r\n", "\n")).replace('\n', "¶")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_of_others_has_no_line_breaks_and_no_commands() {
        assert_eq!(one_line("a\r\n2 b\u{1b}[2J\u{202E}"), "a¶2 b\u{FFFD}[2J\u{FFFD}");
    }
}

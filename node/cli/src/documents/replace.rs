//! `skep documents replace`: a redline with one target, its refusals in plain words, and warnings about a doubtful
//! match.

use client::documents::{Choice, RedlineOptions, RedlineResult, RuledRedline, Target};
use client::{Client, ClientError};
use protocol::documents::TEXT_CHARS_MAX;

use super::calls::needing;
use super::{Remarks, diff};
use crate::failure::{Exit, Failure};
use crate::output::Output;

/// Most characters of a target, or of the rest of its word, in a message.
const QUOTED_CHARS: usize = 60;

#[derive(Debug, clap::Args)]
pub struct Replace {
    /// The document: its id, title or path
    pub(super) id: String,
    /// The text to replace
    target: String,
    /// The new text
    replacement: String,
    /// The number of the occurrence [default: 1]
    #[arg(long, env = "SKEP_OCCURRENCE")]
    occurrence: Option<usize>,
    /// Replace every occurrence
    #[arg(long, env = "SKEP_ALL", conflicts_with_all = ["occurrence", "unique"])]
    all: bool,
    /// Change nothing if the text occurs more than once
    #[arg(long, env = "SKEP_UNIQUE", conflicts_with = "occurrence")]
    unique: bool,
    /// Skip occurrences that begin or end inside a word or a number
    #[arg(long, env = "SKEP_WHOLE_WORDS")]
    whole_words: bool,
    /// Accept any white space, curly quotes, and hyphens at the ends of lines
    #[arg(long, env = "SKEP_LOOSE")]
    loose: bool,
    /// Show the changes, and store nothing
    #[arg(long, env = "SKEP_DRY_RUN")]
    dry_run: bool,
    #[command(flatten)]
    remarks: Remarks,
}

pub(super) async fn run(replace: Replace, client: &Client, output: Output) -> Result<(), Failure> {
    let remark = replace.remarks.clone().into();
    let options = RedlineOptions { remark, dry_run: replace.dry_run, ..RedlineOptions::default() };
    let sent = replace.send(client, replace.target(), &options).await;
    let result =
        sent.map_err(|error| needing("rules, dry runs and comments for redlines", error))?;
    let result = result.ok_or_else(|| Failure::failed("the node gave no result"))?;
    if let Some(reason) = &result.reason {
        return Err(Box::pin(replace.refusal(client, reason)).await);
    }
    let shows_diff = replace.dry_run && !output.is_json();
    let checks_match = replace.is_exact() && result.status == "changed" && !output.is_quiet();
    let old =
        if shows_diff || checks_match { replace.old_text(client, &result).await } else { None };
    if let Some(old) = old.as_deref().filter(|_| checks_match) {
        for doubt in doubts(old, &replace.target, replace.occurrence) {
            output.note(&format!("warning: {doubt}"));
        }
    }
    match (&result.diff, &old) {
        (Some(changes), Some(old)) if shows_diff => {
            diff::print(&diff::placed(old, changes), output)?
        }
        _ => output.items(&[&result], &["id", "status", "version"])?,
    }
    let count = result.changes.len();
    let places =
        if count == 1 { "1 occurrence".to_owned() } else { format!("{count} occurrences") };
    if replace.dry_run {
        output.note(&format!("dry run: {places} would be replaced; nothing was stored"));
    } else if replace.all {
        output.note(&format!("replaced {places}"));
    }
    Ok(())
}

impl Replace {
    fn target(&self) -> Target {
        let choice = match (self.all, self.unique) {
            (true, _) => Choice::All,
            (false, true) => Choice::Unique,
            (false, false) => Choice::Occurrence(self.occurrence.unwrap_or(1)),
        };
        Target {
            text: self.target.clone(),
            choice,
            whole_words: self.whole_words,
            loose: self.loose,
        }
    }

    /// Whether the target has no rules, so that a plain search finds the same occurrence as the node.
    fn is_exact(&self) -> bool {
        !(self.all || self.unique || self.whole_words || self.loose)
    }

    async fn send(
        &self,
        client: &Client,
        target: Target,
        options: &RedlineOptions,
    ) -> Result<Option<RedlineResult>, ClientError> {
        let redline = RuledRedline::replace(&self.id, target, &self.replacement);
        Ok(client.redline_with(&[redline], options).await?.body.documents.pop())
    }

    /// The text before the redline. It only improves the output, so a key without the scope to read gets `None`.
    async fn old_text(&self, client: &Client, result: &RedlineResult) -> Option<String> {
        let version = result.version?.checked_sub(u64::from(!self.dry_run))?;
        client.document(&self.id, Some(version)).await.ok()?.body.text
    }

    async fn refusal(&self, client: &Client, reason: &str) -> Failure {
        let failure =
            |exit, why: &str| Failure::new(exit, format!("nothing was changed: {why} ({reason})"));
        let target = quoted(&self.target);
        match reason {
            "not_found" => failure(Exit::NotFound, "there is no such document")
                .with_hint("`skep documents list` shows the ids"),
            "target_missing" => {
                let why = match self.occurrence {
                    Some(number @ 2..) => format!("{target} occurs fewer than {number} times"),
                    _ => format!("{target} does not occur"),
                };
                failure(Exit::NotFound, &why).with_hint(self.way_to_target(client).await)
            }
            "target_ambiguous" => {
                failure(Exit::Refused, &format!("{target} occurs more than once"))
                    .with_hint("quote more of the text, or choose with --occurrence or --all")
            }
            "too_large" => {
                let why = format!(
                    "the text would have more than {TEXT_CHARS_MAX} characters, or there are too many occurrences"
                );
                failure(Exit::NotFound, &why)
            }
            "content_lost" => failure(Exit::NotFound, "no replica has the text of the document")
                .with_hint("give it a new text with `skep documents put`"),
            _ => failure(Exit::NotFound, "the node refused the redline"),
        }
    }

    /// A hint for a missing target, from dry runs with other rules.
    async fn way_to_target(&self, client: &Client) -> &'static str {
        let options = RedlineOptions { dry_run: true, ..RedlineOptions::default() };
        let is_found = async |target| match self.send(client, target, &options).await {
            Ok(Some(result)) => result.reason.as_deref() != Some("target_missing"),
            Ok(None) | Err(_) => false,
        };
        if !self.loose && is_found(Target { loose: true, ..self.target() }).await {
            return "it occurs with other white space, quotes or hyphens: add --loose";
        }
        if self.whole_words && is_found(Target { whole_words: false, ..self.target() }).await {
            return "it occurs as a part of a word or a number, which --whole-words skips";
        }
        "upper and lower case must match; `skep documents text ID` prints the text"
    }
}

/// Reasons to think that an exact target has matched another place than the user meant.
fn doubts(text: &str, target: &str, occurrence: Option<usize>) -> Vec<String> {
    let number = occurrence.unwrap_or(1).saturating_sub(1);
    let Some((start, _)) = text.match_indices(target).nth(number) else { return Vec::new() };
    let end = start + target.len();
    let mut doubts = Vec::new();
    if is_inside_word(text, start) || is_inside_word(text, end) {
        let is_word = |sign: &char| !sign.is_whitespace();
        let head: Vec<_> =
            text[..start].chars().rev().take(QUOTED_CHARS).take_while(is_word).collect();
        let tail = text[end..].chars().take(QUOTED_CHARS).take_while(is_word);
        let whole: String = head.into_iter().rev().chain(target.chars()).chain(tail).collect();
        let whole = quoted(&whole);
        doubts.push(format!("the match is a part of {whole}; --whole-words skips such matches"));
    }
    let count = text.matches(target).count();
    if count > 1 && occurrence.is_none() {
        doubts.push(format!(
            "the match is the first of {count}; choose with --occurrence, --all or --unique"
        ));
    }
    doubts
}

/// Whether a place divides a word, or a number such as `1,300.50`.
fn is_inside_word(text: &str, at: usize) -> bool {
    // Chinese and Japanese have no spaces, so most of their matches stand between letters.
    let is_letter =
        |sign: char| sign.is_alphanumeric() && !('\u{3040}'..='\u{9FFF}').contains(&sign);
    let is_digit = |sign: char| sign.is_ascii_digit();
    let joins =
        |before: &str, after: &str| before.ends_with(is_digit) && after.starts_with(is_digit);
    let (before, after) = text.split_at(at);
    before.ends_with(is_letter) && after.starts_with(is_letter)
        || before.strip_suffix(['.', ',']).is_some_and(|before| joins(before, after))
        || after.strip_prefix(['.', ',']).is_some_and(|after| joins(before, after))
}

/// The beginning of a text in quotes, with escapes for control characters.
fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, target: &str, occurrence: Option<usize>, wanted: &[&str]) {
        let doubts = doubts(text, target, occurrence);
        let facts: Vec<_> = doubts.iter().filter_map(|doubt| doubt.split(';').next()).collect();
        assert_eq!(facts, wanted);
    }

    #[test]
    fn a_match_inside_a_word_or_a_number_is_doubted() {
        check("Die Verkäuferin zahlt", "käufer", None, &["the match is a part of \"Verkäuferin\""]);
        check("Pay 1,300 now", "300", None, &["the match is a part of \"1,300\""]);
        check("Pay 300.50 now", "300", None, &["the match is a part of \"300.50\""]);
        check("Pay (300). 5 days", "300", None, &[]);
        check("本契約は", "契約", None, &[]);
    }

    #[test]
    fn one_of_several_matches_is_doubted_unless_it_was_chosen() {
        let text = "Pay in 130 days or 30 days.";
        let both = ["the match is a part of \"130 days\"", "the match is the first of 2"];
        check(text, "30 days", None, &both);
        check(text, "30 days", Some(2), &[]);
    }
}

//! `skep search`: the best passages, or the counts of a field among them.

use client::Client;
use client::search::{DocumentScope, Search, SearchOptions};
use serde_json::json;

use crate::documents::scope::Scope;
use crate::failure::Failure;
use crate::output::Output;

/// Most characters of a passage on a terminal, where ten whole ones fill several screens.
const EXCERPT_CHARS: usize = 100;
/// Characters of an excerpt before the first matching word.
const LEAD_CHARS: usize = 25;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Words or a question
    query: String,
    /// Rank by words, by meaning, or by both [default: hybrid]
    #[arg(long, env = "SKEP_SEARCH_MODE", value_parser = ["hybrid", "text", "vector"])]
    mode: Option<String>,
    /// Order the hits with the reranker
    #[arg(long, env = "SKEP_RERANK")]
    rerank: bool,
    /// How many hits at most [default: 10]
    #[arg(long, env = "SKEP_SEARCH_LIMIT", value_name = "N")]
    limit: Option<usize>,
    /// Continue the same search with its next hits
    #[arg(long, env = "SKEP_SEARCH_CURSOR", allow_hyphen_values = true)]
    cursor: Option<String>,
    /// The last word may be unfinished
    #[arg(long, env = "SKEP_SEARCH_PREFIX")]
    prefix: bool,
    /// Search no similar word for one that no document has
    #[arg(long, env = "SKEP_NO_TYPOS")]
    no_typos: bool,
    /// Print the documents with a hit for each value of this field, in place of the hits; may be repeated
    #[arg(long = "facet", env = "SKEP_FACET", value_name = "FIELD")]
    facets: Option<Vec<String>>,
    #[command(flatten)]
    scope: Scope,
}

pub(super) async fn run(
    arguments: Arguments,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let Arguments { query, mode, rerank, limit, cursor, prefix, no_typos, facets, scope } =
        arguments;
    let DocumentScope { collection, filter, document_ids } = scope.resolve(client).await?;
    let mut options = SearchOptions::default();
    options.document_ids = document_ids;
    options.rerank = rerank.then_some(true);
    options.prefix = prefix.then_some(true);
    options.typos = no_typos.then_some(false);
    options.facets = facets;
    options.cursor = cursor;
    let mut hits = client
        .search_with(&Search { query, mode, collection, filter, limit }, &options)
        .await?
        .body;
    super::note_corrections(&hits.corrections, output);
    if let Some(notice) = &hits.notice {
        output.note(&notice.detail);
    }
    if options.facets.is_some() {
        let rows = hits.facets.iter().flat_map(|(field, counts)| {
            counts.iter().map(
                move |it| json!({"field": field, "value": it.value, "documents": it.documents}),
            )
        });
        return Ok(output.items(&Vec::from_iter(rows), &["field", "value", "documents"])?);
    }
    if output.is_for_person() && !output.verbose {
        for hit in &mut hits.data {
            let matched = hit.matches.first().map_or(0, |it| it.start.saturating_sub(hit.start));
            hit.text = excerpt(&hit.text, matched);
        }
    }
    output.items(&hits.data, &["document_id", "title", "start", "quarantined", "text"])?;
    if let Some(cursor) = hits.next_cursor {
        output.note(&format!("further hits follow with --cursor {cursor}"));
    }
    Ok(())
}

/// The part of a passage around one of its characters, on one line.
fn excerpt(text: &str, matched: usize) -> String {
    let signs: Vec<char> = text.chars().collect();
    let start = matched.saturating_sub(LEAD_CHARS).min(signs.len().saturating_sub(EXCERPT_CHARS));
    let end = signs.len().min(start + EXCERPT_CHARS);
    let part = String::from_iter(&signs[start..end]);
    let before = if start > 0 { "…" } else { "" };
    let after = if end < signs.len() { "…" } else { "" };
    format!("{before}{}{after}", Vec::from_iter(part.split_whitespace()).join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_has_the_match_and_marks_its_cuts() {
        assert_eq!(excerpt("A short\n\ntext.", 9), "A short text.");
        let long = format!("{0}gate{0}", "ä".repeat(300));
        assert_eq!(excerpt(&long, 300), format!("…{}gate{}…", "ä".repeat(25), "ä".repeat(71)));
    }
}

//! The sources of an answer, as a list below its text and as links on that list. The text needs them because some
//! clients, such as `LangChain`'s, drop the annotations of a chat.

use std::collections::HashSet;

use api::search::{Citation, CitedAnswer, NoticeReason};
use serde::Serialize;
use utoipa::ToSchema;

const HEADING: &str = "\n\nSources:";

/// An answer with its warning and its sources.
#[derive(Debug)]
pub(super) struct LinkedText {
    pub(super) text: String,
    pub(super) links: Vec<OpenAiLink>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(super) struct OpenAiLink {
    /// The cited words in the console.
    url: String,
    title: String,
    /// The character of the message at which the source is named.
    start_index: usize,
    end_index: usize,
}

impl LinkedText {
    pub(super) fn of(answer: &CitedAnswer, public_url: &str) -> Self {
        let mut linked = Self { text: answer.with_warning(), links: Vec::new() };
        if !answer.citations.is_empty() {
            linked.text.push_str(HEADING);
        } else if let Some(notice) = &answer.notice
            && notice.reason == NoticeReason::Pending
            && !linked.text.contains(&notice.detail)
        {
            // The documents may well say it, once they are scanned.
            linked.text.push_str(&format!("\n\n{}", notice.detail));
        }
        let mut listed = HashSet::new();
        for citation in answer.citations.iter().filter(|it| listed.insert(it.source)) {
            linked.add(citation, public_url);
        }
        linked
    }

    fn add(&mut self, citation: &Citation, public_url: &str) {
        let Citation { document_id, version, start, end, source, .. } = citation;
        let title = citation.title.as_ref().filter(|it| !it.is_empty()).unwrap_or(document_id);
        self.text.push_str("\n- ");
        let start_index = self.text.chars().count();
        self.text.push_str(&format!("[{source}] {}", inert(title)));
        if let Some(page) = citation.location.page {
            self.text.push_str(&format!(", page {page}"));
        }
        self.links.push(OpenAiLink {
            url: format!("{public_url}/console/#/documents/{document_id}/{version}/{start}/{end}"),
            title: title.clone(),
            start_index,
            end_index: self.text.chars().count(),
        });
    }
}

/// An earlier answer without its sources, which a language model would imitate.
pub(super) fn without_list(text: &str) -> &str {
    text.rsplit_once(HEADING).map_or(text, |(answer, _)| answer)
}

/// Chat pages render Markdown, in which a title could load an image or forge another source.
fn inert(title: &str) -> String {
    title.replace(['[', '<'], "(").replace([']', '>'], ")").replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_makes_no_image_and_no_second_line() {
        assert_eq!(inert("![a](b)\n- [2] <img>"), "!(a)(b) - (2) (img)");
    }
}

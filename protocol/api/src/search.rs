//! JSON types of the HTTP API for search results, answers, and the state of indexes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::blocks::Location;

/// One occurrence of a word or phrase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Occurrence {
    pub document_id: String,
    pub version: u64,
    pub start: usize,
    pub end: usize,
    /// The occurrence with `buffer` characters on each side.
    pub context: String,
    /// The offset of `context` in the text.
    pub context_start: usize,
    /// BM25 of the document; 1 in a search within one document.
    pub score: f32,
    #[serde(flatten)]
    pub location: Location,
}

/// A passage of a document. `text` is the document's from `start` to `end`, counted in characters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PassageHit {
    pub document_id: String,
    pub version: u64,
    pub title: Option<String>,
    pub metadata: serde_json::Value,
    pub start: usize,
    pub end: usize,
    pub text: String,
    /// Orders the hits of one search; at most 1. With `rerank`, it comes from the reranker.
    pub score: f32,
    /// BM25; `null` if words were not compared, or none matches.
    pub text_score: Option<f32>,
    /// The cosine; `null` if vectors were not compared, or the passage has none yet.
    pub vector_score: Option<f32>,
    /// Whether answers withhold the passage or a part of it. Personal data does not count.
    #[serde(default)]
    pub quarantined: bool,
    /// The verdict on the passage or on the title, also after a release. Absent if both are clean.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<PassageMark>,
    /// The sentences that answers withhold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<TextSpan>,
    /// The words that match the query.
    #[serde(default)]
    pub matches: Vec<TextSpan>,
    #[serde(flatten)]
    pub location: Location,
}

/// `suspect` if single sentences read like an instruction, `attack` if the whole passage is withheld.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PassageMark {
    Suspect,
    Attack,
}

/// A part of a document's text, counted in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TextSpan {
    pub start: usize,
    pub end: usize,
}

/// A page of passages.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
// Released SDKs know it by this name.
#[schema(as = List_PassageHit)]
pub struct PassageHits {
    /// Always `list`.
    pub object: String,
    pub data: Vec<PassageHit>,
    /// Whether there is another page, at `next_cursor`.
    pub has_more: bool,
    pub next_cursor: Option<String>,
    /// For each field of `facets`, its 100 most frequent values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub facets: BTreeMap<String, Vec<FacetCount>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub corrections: Vec<Correction>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<SearchNotice>,
}

/// A value of a field, and the number of the documents with a hit that have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FacetCount {
    pub value: serde_json::Value,
    pub documents: usize,
}

/// A word that no document has, and the similar one that was searched for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Correction {
    pub typed: String,
    pub searched: String,
}

/// Why a result is empty, incomplete or unsure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SearchNotice {
    pub reason: NoticeReason,
    /// A sentence for the reader.
    pub detail: String,
}

/// The kinds of notices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NoticeReason {
    NoCollection,
    NoDocuments,
    NoMatch,
    NoSentence,
    Withheld,
    Conflict,
    Pending,
}

/// A withheld passage that may answer the question.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WithheldSource {
    pub document_id: String,
    pub version: u64,
    /// `null` also if the title is withheld.
    pub title: Option<String>,
    pub start: usize,
    pub end: usize,
    /// As in a citation.
    pub date: Option<String>,
}

/// The effect of a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleasedPassage {
    pub document_id: String,
    pub version: u64,
    pub start: usize,
    pub end: usize,
    pub released: bool,
}

/// A sentence or a step of a document. `text` is the document's from `start` to `end`, counted in characters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Citation {
    pub document_id: String,
    pub version: u64,
    pub title: Option<String>,
    pub start: usize,
    pub end: usize,
    pub text: String,
    /// How well it supports the answer, from 0 to 1.
    pub score: f32,
    /// The number by which the answer of a model refers to its passage, as `[1]`.
    pub source: usize,
    /// The day in the field `date` of the document's metadata, or else that on which its text was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<String>,
    #[serde(flatten)]
    pub location: Location,
}

/// The answer to a question.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CitedAnswer {
    /// Names the answer in feedback.
    #[serde(default)]
    pub id: String,
    pub answer: String,
    /// Empty if the documents do not answer the question.
    pub citations: Vec<Citation>,
    /// Sentences of a model's answer that no passage supports.
    pub unsupported: Vec<String>,
    /// The probability that the best sentence of the documents answers the question.
    pub confidence: f32,
    /// `extractive` if the words chose the sentences, `reader` or `reranker` if that model did, or `model`.
    pub answered_by: String,
    /// Why a language model, a reader or a reranker of the operator did not give this answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// Passages that were left out, whole or in part, because a scan marks them.
    #[serde(default)]
    pub withheld: usize,
    /// Those of them that may answer the question.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld_sources: Vec<WithheldSource>,
    /// Why there is no answer, or why it is unsure. Show it with the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<SearchNotice>,
    /// Without citations: up to three passages that come closest to the question.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closest: Vec<Citation>,
    /// The words of the question that were read as others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub corrections: Vec<Correction>,
    /// Why this turn may be missing in its conversation. Absent if it was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation_error: Option<String>,
    pub timings: AnswerTimings,
}

impl CitedAnswer {
    /// The answer for a client that shows only a text: a warning about its sources follows it.
    #[must_use]
    pub fn with_warning(&self) -> String {
        match self.notice.as_ref().filter(|_| !self.citations.is_empty()) {
            Some(notice) => format!("{}\n\n{}", self.answer, notice.detail),
            None => self.answer.clone(),
        }
    }
}

/// The milliseconds that an answer took.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AnswerTimings {
    pub retrieval_ms: u64,
    pub model_ms: u64,
    pub total_ms: u64,
}

/// A question of a conversation, and its answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConversationTurn {
    pub question: String,
    pub answer: String,
}

/// One index of a tenant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IndexStatus {
    /// `text`, `vector`, or `verdict` for the stored verdicts on passages.
    pub kind: String,
    /// `active`, `building`, `rejected` or `previous`.
    pub status: String,
    /// Counts the builds of the vector index.
    pub generation: Option<u64>,
    /// The encoder or the detector, and its version.
    pub model: Option<String>,
    /// Documents that are in the index.
    pub documents: usize,
    /// Documents that still wait for it.
    pub pending: usize,
    pub passages: usize,
    /// Recall at 10 against an exact scan, measured at the end of a rebuild.
    pub recall: Option<f32>,
    /// Documents that are left out, because their content was lost on every replica when the index read them.
    #[serde(default)]
    pub lost: usize,
    /// Why nothing is computed at the moment, such as a spent quota or a model that fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resting: Option<String>,
}

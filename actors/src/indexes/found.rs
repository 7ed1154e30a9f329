//! The passages that a replica has found, as they travel to the node of the client.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use protocol::Time;
use protocol::documents::search::{Encoder, Gap, Match};
use protocol::documents::{Judgement, PassageVerdict, Release};
use protocol::jobs::Blob;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::excerpts::Excerpt;

/// The best passages for a question.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Passages {
    pub passages: Vec<PassageMatch>,
    pub has_more: bool,
    /// The forms of the question's words, by which a hit is marked.
    pub terms: Vec<String>,
    /// Each unknown word, with the one that was searched for it.
    pub corrections: Vec<(String, String)>,
    /// The most frequent values of each field, with the numbers of their documents.
    pub facets: BTreeMap<String, Vec<(Value, usize)>>,
    pub gap: Option<Gap>,
    /// The stems of the question, with their inverse document frequencies.
    pub weights: Vec<(String, f32)>,
    /// The encoder, if vectors were compared.
    pub encoder: Option<Encoder>,
}

/// A passage that a search has found: its document, its byte range and its scores.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PassageMatch {
    pub of: Match,
    pub title: Option<String>,
    pub metadata: Option<Blob>,
    pub bytes: Range<usize>,
    pub text_score: Option<f32>,
    pub vector_score: Option<f32>,
    /// The stored verdict on the passage and the title; `None` if they have yet to be judged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<PassageVerdict>,
    /// The mark of the same passage in the last version that was judged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_verdict: Option<Judgement>,
    /// Stored verdicts mark nothing before the passage, so its headings are clean.
    #[serde(default)]
    pub has_clean_labels: bool,
    /// The bytes that stored verdicts may mark in other passages, which can have its headings or the rest of its step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_marks: Vec<Range<usize>>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub releases: BTreeSet<Release>,
    /// Its collection is trusted, so answers quote it whatever its verdict.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_trusted: bool,
    /// When its text was last changed.
    #[serde(default)]
    pub written_at: Option<Time>,
    /// Present for a long text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<Excerpt>,
}

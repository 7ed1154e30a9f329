//! Stored vectors of documents, and searches as the owner of a shard answers them. The answers name texts by their
//! blobs, which the node of the client reads.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::id_as_text;
use crate::Digest;
use crate::hash::Blake3;
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::models::ModelId;
use crate::people::UserId;
use crate::records::{Collection, RecordId, RecordKey};

/// Name in the registry of the model that embeds documents, unless a tenant chooses another.
pub const DEFAULT_ENCODER: &str = "encoder";

/// A model and one of its versions.
pub type Encoder = (ModelId, u32);

/// Changes with the passages of a text, which are cut along its blocks.
#[must_use]
pub fn passages_digest(text: Blob, blocks: Option<Blob>) -> Digest {
    blocks.map_or(text.digest, |blocks| Digest::keyed_blake3(&text.digest.0, blocks.digest.0))
}

/// One build of a tenant's vector index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Generation {
    pub number: u64,
    pub encoder: Encoder,
    /// The name of the encoder.
    pub model: String,
    /// Measured at the end of a rebuild.
    pub recall: Option<f32>,
}

/// The vector indexes of a tenant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Generations {
    pub active: Generation,
    /// It is being built, or was rejected if it has a recall.
    pub next: Option<Generation>,
    pub previous: Option<Generation>,
}

impl Generations {
    #[must_use]
    pub fn record() -> RecordId {
        RecordId::of::<Self>(RecordKey::constant("vectors"))
    }

    /// Starts a generation. The first one of a tenant serves at once.
    #[must_use]
    pub fn rebuild(now: Option<Self>, model: String, encoder: Encoder) -> Self {
        let number = now.as_ref().map_or(1, |now| now.active.number + 1);
        let new = Generation { number, encoder, model, recall: None };
        match now {
            Some(now) => Self { next: Some(new), ..now },
            None => Self { active: new, next: None, previous: None },
        }
    }

    #[must_use]
    pub fn building(&self) -> Option<&Generation> {
        self.next.as_ref().filter(|next| next.recall.is_none())
    }
}

impl Collection for Generations {
    const NAME: &'static str = "document_indexes";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        Self::record().key
    }
}

/// The vectors of the passages of a document.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Vectors {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    pub generation: u64,
    pub encoder: Encoder,
    /// The [`passages_digest`] of the text for which they were computed.
    pub text: Digest,
    pub blob: Blob,
    /// A long text is embedded in several steps.
    pub is_complete: bool,
}

impl Vectors {
    /// Generations use two records in turn, so a rollback finds the vectors of the previous one.
    #[must_use]
    pub fn record(document: DocumentId, generation: u64) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(format!("{document}/{}", generation % 2)))
    }
}

impl Collection for Vectors {
    const NAME: &'static str = "document_vectors";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 2 * super::Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        Self::record(self.document, self.generation).key
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.blob]
    }
}

/// The verdicts of a detector on the passages and the title of a document.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdicts {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    /// The hash of the detector and of the rules.
    pub detector: u64,
    /// The hash of the text and the title for which they were computed.
    pub content: u64,
    /// The bytes of the attacks. An attack in the title covers the whole text.
    pub attacks: Vec<Range<u32>>,
    /// The verdict of each passage by the hash of its text, so that an edit costs only the changed ones.
    pub passages: JudgedPassages,
    pub is_complete: bool,
}

/// A short list stands in the record, and a long one in a blob with the format of vectors.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JudgedPassages {
    List(Vec<(u64, bool)>),
    Blob(Blob),
}

impl Verdicts {
    #[must_use]
    pub fn record(document: DocumentId) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(document))
    }

    /// Whether these bytes touch an attack.
    #[must_use]
    pub fn has_attack_in(&self, bytes: &Range<u32>) -> bool {
        self.attacks.iter().any(|attack| attack.start < bytes.end && bytes.start < attack.end)
    }
}

impl Collection for Verdicts {
    const NAME: &'static str = "document_verdicts";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = super::Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        Self::record(self.document).key
    }

    fn blobs(&self) -> Vec<Blob> {
        if let JudgedPassages::Blob(blob) = self.passages { vec![blob] } else { Vec::new() }
    }
}

/// The hash of a property by which searches filter documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tag(u64);

impl Tag {
    /// The tags of a document, or those that a filter demands: sorted, and each once. Each item of a list in the
    /// metadata is one.
    #[must_use]
    pub fn all(collection: Option<&RecordKey>, metadata: Option<&Value>) -> Vec<Self> {
        let collection = collection.map(|name| Self(Digest::blake3(format!("in {name}")).prefix()));
        let mut tags = Vec::from_iter(collection);
        for (name, value) in metadata.and_then(Value::as_object).into_iter().flatten() {
            // The hash is that of the JSON `[name,item]`. A long name is hashed once for all items.
            let mut named = Blake3::default();
            named.update(format!("[{},", Value::from(name.as_str())));
            for item in value.as_array().map_or_else(|| std::slice::from_ref(value), Vec::as_slice)
            {
                let mut hasher = named.clone();
                hasher.update(format!("{}]", normal(item)));
                tags.push(Self(hasher.finish().prefix()));
            }
        }
        tags.sort_unstable();
        tags.dedup();
        tags
    }

    /// The tag of the restricted documents on which a user has a grant.
    #[must_use]
    pub fn of_user(user: &UserId) -> Self {
        Self(Digest::blake3(format!("for {} {}", user.created_at.0, user.name)).prefix())
    }

    /// The tag as a term of an index.
    #[must_use]
    pub fn term(&self) -> String {
        format!("{:x}", self.0)
    }
}

/// Gives `1.0` the form of `1`, because the JSON writers of clients differ in that.
fn normal(item: &Value) -> Value {
    // Up to here, a float holds every integer.
    const EXACT_MAX: f64 = 9e15;
    let whole = item.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    whole.map_or_else(|| item.clone(), |number| Value::from(number as i64))
}

/// How a search ranks passages: by words, by vectors, or by both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    Hybrid,
    Text,
    Vector,
}

/// A request to the indexes of a replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The documents that may match a query, at some ranks.
    Documents {
        query: String,
        tags: Vec<Tag>,
        ranks: Range<usize>,
    },
    Passages {
        question: String,
        tags: Vec<Tag>,
        mode: Mode,
        limit: usize,
    },
    Status,
    History(HistoryQuery),
    /// Like [`Self::Documents`], for a query with `OR` and `-word`.
    BooleanDocuments {
        query: String,
        tags: Vec<Tag>,
        ranks: Range<usize>,
    },
    /// A request of a user who is no admin. It is answered as if the documents that are hidden from it did not exist.
    ForUser(UserId, Box<Request>),
    /// A replica has served a search of passages, so the owner stores the verdicts that the documents lack.
    StoreVerdicts,
}

impl Request {
    /// Separates the user of [`Self::ForUser`].
    #[must_use]
    pub fn without_user(self) -> (Option<UserId>, Self) {
        let Self::ForUser(user, request) = self else { return (None, self) };
        (Some(user), *request)
    }
}

/// A list of a tenant that grows with use and can be searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum History {
    Jobs,
    Audit,
}

/// Asks for the next ranges of a list in which no row matches a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryQuery {
    pub list: History,
    pub query: String,
    /// The id of the last job that was read, or the number of the last audit record.
    pub from: u128,
    pub ascending: bool,
}

/// A version of a document that a search has found.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Match {
    pub id: DocumentId,
    pub version: u64,
    pub text: Blob,
    /// Those of the text, unless they are inferred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<Blob>,
    pub score: f32,
    /// The audit must record that the document is shown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_audited: bool,
}

/// The best passages for a question.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Passages {
    pub passages: Vec<PassageMatch>,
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
    pub is_attack: Option<bool>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_tag_is_the_hash_that_nodes_of_all_releases_compute() {
        let tags = Tag::all(None, Some(&json!({"a\"": ["b", "b"]})));
        assert_eq!(tags, [Tag(Digest::blake3(r#"["a\"","b"]"#).prefix())]);
    }

    #[test]
    fn equal_numbers_have_the_same_tag() {
        let tags = |value: Value| Tag::all(None, Some(&json!({"stars": value})));
        assert_eq!(tags(json!(4.0)), tags(json!(4)));
        assert_ne!(tags(json!(4.5)), tags(json!(4)));
        assert_ne!(tags(json!(u64::MAX)), tags(json!(u64::MAX - 1)));
    }
}

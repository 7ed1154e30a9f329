//! The verdicts on the passages of stored documents, and the releases that overrule them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::id_as_text;
use crate::Digest;
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::records::{Collection, IndexEntry, RecordId, RecordKey};

/// Released sentences of one document.
pub const RELEASES_MAX: usize = 500;

/// The verdict on one passage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Judgement {
    #[default]
    Clean,
    /// The sentences at these bytes read like an instruction, and the rest is clean without them.
    Suspect(Vec<Range<usize>>),
    /// It would be an attack as a prompt too, so its other sentences are not to be trusted.
    Attack,
}

impl Judgement {
    /// The form of a result of derived work: 0, 1, or 2 and then the ends of each range in two bytes each.
    #[must_use]
    pub fn to_result(&self) -> Vec<i8> {
        match self {
            Self::Clean => vec![0],
            Self::Attack => vec![1],
            Self::Suspect(sentences) => {
                let ends =
                    sentences.iter().flat_map(|bytes| [bytes.start as u16, bytes.end as u16]);
                [2].into_iter()
                    .chain(ends.flat_map(u16::to_be_bytes))
                    .map(u8::cast_signed)
                    .collect()
            }
        }
    }

    /// An unknown result counts as an attack.
    #[must_use]
    pub fn of_result(result: &[i8]) -> Self {
        let end = |bytes: [i8; 2]| u16::from_be_bytes(bytes.map(i8::cast_unsigned)).into();
        let range = |&[a, b, c, d]: &[i8; 4]| end([a, b])..end([c, d]);
        match result {
            [0] => Self::Clean,
            [2, ends @ ..] => Self::Suspect(ends.as_chunks().0.iter().map(range).collect()),
            _ => Self::Attack,
        }
    }
}

/// The verdicts on a passage and on the title of its document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassageVerdict {
    pub text: Judgement,
    pub has_attack_in_title: bool,
}

/// The hash of a sentence or a title that a person has found harmless. It covers no other wording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Release([u32; 4]);

impl Release {
    #[must_use]
    pub fn of(sentence: &str) -> Self {
        let digest = Digest::blake3(sentence);
        Self(std::array::from_fn(|at| u32::from_be_bytes(digest.0.as_chunks().0[at])))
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
    /// The bytes of the passages that are not clean. An attack in the title covers the whole text.
    pub attacks: Vec<Range<u32>>,
    /// The verdict of each passage by the hash of its text, so that an edit costs only the changed ones.
    pub passages: JudgedPassages,
    pub is_complete: bool,
}

/// A short list of clean passages stands in the record, and any other in a blob with the format of vectors.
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

    /// Finds the documents with a passage that is not clean.
    #[must_use]
    pub fn marked() -> IndexEntry {
        IndexEntry { index: RecordKey::constant("marked"), value: RecordKey::constant("yes") }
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

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::from_iter((!self.attacks.is_empty()).then(Self::marked))
    }

    fn blobs(&self) -> Vec<Blob> {
        if let JudgedPassages::Blob(blob) = self.passages { vec![blob] } else { Vec::new() }
    }
}

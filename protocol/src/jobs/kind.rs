//! Types of jobs. The state machine stores the type and does not depend on it.

use serde::{Deserialize, Serialize};

use crate::models::ModelId;

/// The type of a job. A new type goes to the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobType {
    #[default]
    Scan,
    Embed,
    Analyze,
    Extract,
    Crawl,
    Anonymize,
}

impl JobType {
    /// Every type with its name in the API, in order.
    pub const NAMES: &[(&str, Self)] = &[
        ("scan", Self::Scan),
        ("embed", Self::Embed),
        ("analyze", Self::Analyze),
        ("extract", Self::Extract),
        ("crawl", Self::Crawl),
        ("anonymize", Self::Anonymize),
    ];

    /// Whether tasks of this type wait for other servers instead of inference slots.
    #[must_use]
    pub fn fetches(self) -> bool {
        matches!(self, Self::Extract | Self::Crawl)
    }

    /// Most documents in one task. Pages are slow, and their results are large. An anonymized text with its entities
    /// can be 30 times as large as the original.
    #[must_use]
    pub fn task_documents_max(self) -> usize {
        match self {
            Self::Extract | Self::Crawl => 8,
            Self::Anonymize => 32,
            Self::Scan | Self::Embed | Self::Analyze => super::TASK_DOCUMENTS_MAX as usize,
        }
    }

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}

/// The operation that a worker runs for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredWork", into = "StoredWork")]
pub struct Work {
    pub kind: JobType,
    /// `None` is the built-in model.
    pub model: Option<ModelId>,
}

/// A scan is encoded like its optional model, which earlier releases expect.
#[derive(Serialize, Deserialize)]
enum StoredWork {
    Scan,
    ScanWith(ModelId),
    Other(JobType, Option<ModelId>),
}

impl From<Work> for StoredWork {
    fn from(Work { kind, model }: Work) -> Self {
        if kind == JobType::Scan {
            model.map_or(Self::Scan, Self::ScanWith)
        } else {
            Self::Other(kind, model)
        }
    }
}

impl From<StoredWork> for Work {
    fn from(stored: StoredWork) -> Self {
        match stored {
            StoredWork::Scan => Self { kind: JobType::Scan, model: None },
            StoredWork::ScanWith(model) => Self { kind: JobType::Scan, model: Some(model) },
            StoredWork::Other(kind, model) => Self { kind, model },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn every_type_has_its_name_and_a_scan_keeps_its_bytes() {
        for model in [None, Some(ModelId(3))] {
            assert_eq!(encode(&Work { kind: JobType::Scan, model }), encode(&model));
            for &(name, kind) in JobType::NAMES {
                let work = Work { kind, model };
                assert_eq!((kind.name(), decode(&encode(&work).unwrap())), (name, Ok(work)));
            }
        }
    }
}

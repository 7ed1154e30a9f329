//! Types of jobs. The state machine depends only on their meters.

use serde::{Deserialize, Serialize};

use crate::models::{ModelId, Source};
use crate::prices::Meter;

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

    /// The meter that counts its results.
    #[must_use]
    pub fn meter(self) -> Meter {
        match self {
            Self::Scan | Self::Embed | Self::Anonymize => Meter::Documents,
            Self::Extract | Self::Crawl => Meter::Pages,
            Self::Analyze => Meter::Analyses,
        }
    }

    /// Price of a document, in per cent of the prices of the plan.
    #[must_use]
    pub fn price_percent(self) -> u16 {
        match self {
            Self::Scan | Self::Extract | Self::Crawl | Self::Anonymize => 100,
            Self::Embed => 50,
            Self::Analyze => 10,
        }
    }

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}

/// Stored form of the type of a job and the source of its documents. With [`Source::Auto`] it is encoded like the
/// [`JobType`] alone, which earlier releases expect. A new type goes to the end.
#[derive(Serialize, Deserialize)]
pub(super) enum StoredType {
    Scan,
    Embed,
    Analyze,
    Extract,
    Crawl,
    Anonymize,
    ScanFrom(Source),
}

impl StoredType {
    pub(super) fn new(kind: JobType, source: Source) -> Self {
        match kind {
            JobType::Scan if source == Source::Auto => Self::Scan,
            JobType::Scan => Self::ScanFrom(source),
            JobType::Embed => Self::Embed,
            JobType::Analyze => Self::Analyze,
            JobType::Extract => Self::Extract,
            JobType::Crawl => Self::Crawl,
            JobType::Anonymize => Self::Anonymize,
        }
    }

    pub(super) fn kind(&self) -> JobType {
        match self {
            Self::Scan | Self::ScanFrom(_) => JobType::Scan,
            Self::Embed => JobType::Embed,
            Self::Analyze => JobType::Analyze,
            Self::Extract => JobType::Extract,
            Self::Crawl => JobType::Crawl,
            Self::Anonymize => JobType::Anonymize,
        }
    }

    pub(super) fn source(&self) -> Source {
        if let Self::ScanFrom(source) = self { *source } else { Source::Auto }
    }
}

/// The operation that a worker runs for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredWork", into = "StoredWork")]
pub struct Work {
    pub kind: JobType,
    /// `None` is the built-in model.
    pub model: Option<ModelId>,
    /// The source of the documents of a scan.
    pub source: Source,
}

/// A scan without a source is encoded like its optional model, which earlier releases expect.
#[derive(Serialize, Deserialize)]
enum StoredWork {
    Scan,
    ScanWith(ModelId),
    Other(JobType, Option<ModelId>),
    ScanFrom(Source, Option<ModelId>),
}

impl From<Work> for StoredWork {
    fn from(Work { kind, model, source }: Work) -> Self {
        if kind != JobType::Scan {
            Self::Other(kind, model)
        } else if source == Source::Auto {
            model.map_or(Self::Scan, Self::ScanWith)
        } else {
            Self::ScanFrom(source, model)
        }
    }
}

impl From<StoredWork> for Work {
    fn from(stored: StoredWork) -> Self {
        let scan = Self { kind: JobType::Scan, model: None, source: Source::Auto };
        match stored {
            StoredWork::Scan => scan,
            StoredWork::ScanWith(model) => Self { model: Some(model), ..scan },
            StoredWork::Other(kind, model) => Self { kind, model, ..scan },
            StoredWork::ScanFrom(source, model) => Self { model, source, ..scan },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn every_type_has_its_name_and_a_scan_keeps_its_bytes() {
        let source = Source::Auto;
        for model in [None, Some(ModelId(3))] {
            assert_eq!(encode(&Work { kind: JobType::Scan, model, source }), encode(&model));
            for &(name, kind) in JobType::NAMES {
                let work = Work { kind, model, source };
                assert_eq!((kind.name(), decode(&encode(&work).unwrap())), (name, Ok(work)));
            }
        }
    }

    #[test]
    fn a_worker_gets_the_source_with_any_model() {
        for model in [None, Some(ModelId(3))] {
            for source in Source::ALL {
                let work = Work { kind: JobType::Scan, model, source };
                assert_eq!(decode(&encode(&work).unwrap()), Ok(work));
            }
        }
    }

    #[test]
    fn a_type_without_a_source_keeps_its_bytes() {
        for &(_, kind) in JobType::NAMES {
            let stored = StoredType::new(kind, Source::Auto);
            assert_eq!(encode(&stored), encode(&kind));
            assert_eq!(stored.kind(), kind);
        }
    }
}

//! Derived work: what a model computes about the passages of stored documents. The owner of a shard offers it to the
//! workers of its region. Its tasks are no jobs: they are in no log, and the next owner makes them again from the
//! records.

use serde::{Deserialize, Serialize};

use crate::documents::search::Encoder;
use crate::jobs::Blob;
use crate::models::ModelId;
use crate::{JobId, TenantId};

/// Stands for the job where a worker names a task of derived work, as in its heartbeats.
pub const JOB: JobId = JobId(0);

/// The computation for each text of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    Vectors(Encoder),
    /// The verdict on a passage, by a version of a detector or else by the built-in one.
    Verdicts(Option<(ModelId, u32)>),
    /// Whether a title is an attack. Titles are often orders, so only an outright attack counts.
    Titles,
    /// The words of one scanned page. Its task has no texts, and only a node with Tesseract gets it.
    Ocr {
        file: Blob,
        page: u32,
    },
}

/// Texts that take one inference slot for a fraction of a second.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub tenant: TenantId,
    pub work: Work,
    pub texts: Vec<String>,
    /// The time that they are expected to take.
    pub time_us: u64,
}

impl Task {
    #[must_use]
    pub fn is_ocr(&self) -> bool {
        matches!(self.work, Work::Ocr { .. })
    }

    /// Its cost in the fair shares: a document for each millisecond, so that a full task is like a full one of a scan.
    #[must_use]
    pub fn documents(&self) -> u32 {
        (self.time_us / 1_000).clamp(1, crate::jobs::TASK_DOCUMENTS_MAX.into()) as u32
    }
}

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} of {} texts", self.work, self.texts.len())
    }
}

/// Names the lease of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub tenant: TenantId,
    pub number: u32,
    /// Differs between owners, so that none takes the result of another's task for that of its own.
    pub attempt: u32,
}

/// A result for each text: a vector, which is empty if the encoder refuses the text, or a [`crate::documents::Judgement`].
/// The only result of OCR is the bytes of JSON.
pub type Results = Result<Vec<Vec<i8>>, String>;

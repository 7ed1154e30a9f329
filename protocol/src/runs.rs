//! The part of the runs of pipelines that the state machine knows: a run is a record that waits for jobs.

use crate::JobId;
use crate::records::{IndexEntry, RecordKey};

/// The collection of the runs.
pub const COLLECTION: &str = "pipeline_runs";

/// The index entry of a run that waits for a job. The log entry that ends the job makes the timer of the run due.
#[must_use]
pub fn awaiting(job: JobId) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("job"), value: RecordKey::of_id(job) }
}

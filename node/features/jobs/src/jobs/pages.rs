//! Reads all results of a job over web pages into memory, for routes that return them without pagination.

use api::jobs::Record;
use base::shares::Permit;
use protocol::TenantId;
use protocol::jobs::Job;
use web::app::App;
use web::boxed;
use web::error::{Problem, unstored};

use super::result_lines::{Ended, Reader, ended, lines};
use super::unread;

const BYTES_MAX: u64 = 16 << 20;

/// The results of a job. They count against the memory of reads until they are dropped.
#[derive(Debug)]
pub struct Pages {
    pub records: Vec<Record>,
    _memory: Option<Permit>,
}

#[boxed]
pub async fn all(app: &App, tenant: TenantId, job: &Job) -> Result<Pages, Problem> {
    let stored = ended(job).map(|(_, _, task)| match task {
        Ended::Done(blob) | Ended::Failed { input: blob, .. } => blob.bytes,
    });
    // Routes build a tree of JSON values from the records, which takes as much again.
    let needed = 2 * stored.sum::<u64>().min(BYTES_MAX);
    let _memory = web::memory::for_read(tenant, needed as usize).await?;
    let reader = Reader::new(app, app.map()?.shard_of(tenant), tenant, job);
    let mut records = Vec::new();
    let mut bytes = 0;
    for (_, _, task) in ended(job) {
        let content = reader.records(task).await.map_err(|error| unstored(&error))?;
        bytes += content.len() as u64;
        if bytes > BYTES_MAX {
            let detail = "the results are too large for this route: use /v1/jobs/{id}/results";
            return Err(Problem::too_large(BYTES_MAX, bytes).detail(detail));
        }
        for line in lines(&content) {
            records.push(serde_json::from_slice(line).map_err(unread)?);
        }
    }
    Ok(Pages { records, _memory })
}

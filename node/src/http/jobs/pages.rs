//! Reads all results of a job over web pages into memory, for routes that return them without pagination.

use protocol::TenantId;
use protocol::api::jobs::Record;
use protocol::jobs::Job;

use super::records::{Reader, ended, lines};
use super::{unread, unstored};
use crate::http::app::App;
use crate::http::error::Problem;

const BYTES_MAX: u64 = 16 << 20;

pub(in crate::http) async fn all(
    app: &App,
    tenant: TenantId,
    job: &Job,
) -> Result<Vec<Record>, Problem> {
    let reader = Reader::new(app, app.map()?.shard_of(tenant), tenant, job);
    let (mut records, mut bytes) = (Vec::new(), 0);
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
    Ok(records)
}

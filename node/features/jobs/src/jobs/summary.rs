//! Totals over the results of a job. The totals of each task are kept in memory, so a client that asks again while
//! the job runs costs the node only the new results.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use axum::response::IntoResponse as _;
use blobs::BlobError;
use futures::StreamExt as _;
use protocol::jobs::{Blob, TaskState};
use protocol::{Digest, TenantId};
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{HttpResult, unstored};
use web::query::{Query, Read, Segments};
use web::reads::{self, Fetched};

use super::result_lines::{Outline, Reader, lines};
use super::{BLOBS_AT_ONCE, Named};

/// Width of a risk band. Quarantine begins at 70, which is the start of a band.
const BAND: u8 = 5;
const BANDS: usize = 100 / BAND as usize;
/// Most reasons in a summary.
const REASONS_MAX: usize = 100;
/// Tasks whose totals are kept: those of at least three of the largest jobs.
const TASKS_KEPT_MAX: usize = 4096;

/// Totals of the results of a job: by status, risk, quarantine and reason
#[utoipa::path(get, path = "/v1/jobs/{id}/summary", tag = "jobs",
    operation_id = "jobs_summary",
    params(("id" = String, Path, description = "The job"), Query<Read<()>>),
    responses((status = 200, description = "The totals so far", body = api::jobs::ResultSummary)))]
pub(super) async fn summary(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((id,)) = path?;
    let Fetched { value: job, group, served } =
        app.fetch_with(reads::job(caller.tenant, id), consistency).await?;
    let reader = Reader::new(&app, group, caller.tenant, &job);
    let outputs = job.tasks.iter().filter_map(|task| match task.state {
        TaskState::Done(result) => Some(result.output),
        TaskState::Queued | TaskState::Leased(_) | TaskState::Failed => None,
    });
    let outputs: Vec<Blob> = outputs.collect();
    let totals = app.feature::<TaskTotals>()?;
    let parts = outputs.into_iter().map(|output| totals.of(&reader, caller.tenant, output));
    let mut parts = futures::stream::iter(parts).buffered(BLOBS_AT_ONCE);
    let mut totals = Totals::default();
    while let Some(part) = parts.next().await {
        let part = part.map_err(|error| unstored(&error))?;
        totals.add(&part);
    }
    let body = api::jobs::ResultSummary {
        id: job.id.to_string(),
        status: job.status.name().to_owned(),
        counts: job.counts.into(),
        quarantined: totals.quarantined.into(),
        allowed: totals.allowed.into(),
        partly_read: totals.partly_read.into(),
        risks: totals.bands(),
        reasons: totals.most_frequent(),
    };
    let mut response = axum::Json(body).into_response();
    response.extensions_mut().insert(served);
    Ok(response)
}

/// Totals of some results.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Totals {
    /// Documents by risk band.
    risks: [u32; BANDS],
    quarantined: u32,
    allowed: u32,
    partly_read: u32,
    reasons: BTreeMap<String, u32>,
}

impl Totals {
    /// Totals of the records of a task.
    fn read(records: &[u8]) -> std::io::Result<Self> {
        let mut totals = Self::default();
        for line in lines(records) {
            let Outline { risk, quarantine, reasons, unread, .. } = Outline::read(line)?;
            if let Some(risk) = risk {
                totals.risks[usize::from(risk / BAND).min(BANDS - 1)] += 1;
            }
            totals.quarantined += u32::from(quarantine == Some(true));
            totals.allowed += u32::from(quarantine == Some(false));
            totals.partly_read += u32::from(!unread.is_empty());
            for reason in reasons {
                *totals.reasons.entry(reason).or_default() += 1;
            }
        }
        Ok(totals)
    }

    fn add(&mut self, part: &Self) {
        self.risks.iter_mut().zip(part.risks).for_each(|(all, more)| *all += more);
        self.quarantined += part.quarantined;
        self.allowed += part.allowed;
        self.partly_read += part.partly_read;
        for (reason, documents) in &part.reasons {
            match self.reasons.get_mut(reason) {
                Some(all) => *all += documents,
                None => drop(self.reasons.insert(reason.clone(), *documents)),
            }
        }
    }

    fn bands(&self) -> Vec<api::jobs::RiskBand> {
        let band = |(from, &documents): (u8, &u32)| {
            // The last band includes 100.
            let to = if from + BAND == 100 { 100 } else { from + BAND - 1 };
            api::jobs::RiskBand { from, to, documents: documents.into() }
        };
        (0..100).step_by(BAND.into()).zip(&self.risks).map(band).collect()
    }

    /// The most frequent reasons first, and equal ones in alphabetical order.
    fn most_frequent(self) -> Vec<api::jobs::ReasonCount> {
        let mut reasons: Vec<_> = self.reasons.into_iter().collect();
        reasons.sort_by_key(|&(_, documents)| std::cmp::Reverse(documents));
        let count = |(reason, documents)| api::jobs::ReasonCount {
            reason,
            documents: u64::from(documents),
        };
        reasons.into_iter().take(REASONS_MAX).map(count).collect()
    }
}

/// Identifies the blob with the results of a task.
type Key = (TenantId, Digest);

/// The totals of results that were read before. A blob never changes, so they stay valid.
#[derive(Debug, Default)]
pub struct TaskTotals(Mutex<Kept>);

/// The cached totals, and the order in which they are evicted.
#[derive(Debug, Default)]
struct Kept {
    totals: BTreeMap<Key, Arc<Totals>>,
    /// The keys, oldest first.
    order: VecDeque<Key>,
}

impl TaskTotals {
    /// The totals of a task with this result.
    async fn of(
        &self,
        reader: &Reader,
        tenant: TenantId,
        output: Blob,
    ) -> Result<Arc<Totals>, BlobError> {
        let key = (tenant, output.digest);
        let known = self.kept().totals.get(&key).cloned();
        if let Some(totals) = known {
            return Ok(totals);
        }
        let totals = Arc::new(Totals::read(&reader.blob(output).await?)?);
        self.keep(key, &totals);
        Ok(totals)
    }

    fn keep(&self, key: Key, totals: &Arc<Totals>) {
        let mut kept = self.kept();
        if kept.totals.insert(key, Arc::clone(totals)).is_some() {
            return;
        }
        kept.order.push_back(key);
        if kept.order.len() > TASKS_KEPT_MAX
            && let Some(oldest) = kept.order.pop_front()
        {
            kept.totals.remove(&oldest);
        }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(|_| std::process::abort())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(id: usize, risk: u8, reasons: &str) -> String {
        let quarantine = risk >= 70;
        format!(
            r#"{{"doc_id":"{id}","status":"done","risk":{risk},"quarantine":{quarantine},"reasons":[{reasons}]}}"#
        )
    }

    #[test]
    fn totals_of_parts_are_those_of_the_whole() {
        let failed = r#"{"doc_id":"x","status":"failed","error":"why"}"#.to_owned();
        let first = [record(1, 0, ""), record(2, 69, r#""pii""#), failed].join("\n");
        let second = [record(3, 70, r#""pii","a""#), record(4, 100, r#""b""#)].join("\n");
        let mut sum = Totals::read(first.as_bytes()).unwrap();
        sum.add(&Totals::read(second.as_bytes()).unwrap());
        assert_eq!(sum, Totals::read(format!("{first}\n{second}\n").as_bytes()).unwrap());
        assert_eq!((sum.quarantined, sum.allowed), (2, 2));
        let bands: Vec<_> = sum.bands().into_iter().filter(|band| band.documents > 0).collect();
        let shown: Vec<_> = bands.iter().map(|band| (band.from, band.to)).collect();
        assert_eq!(shown, [(0, 4), (65, 69), (70, 74), (95, 100)]);
        let reasons = sum.most_frequent();
        let shown: Vec<_> = reasons.iter().map(|one| (&*one.reason, one.documents)).collect();
        assert_eq!(shown, [("pii", 2), ("a", 1), ("b", 1)]);
    }

    #[test]
    fn only_the_latest_totals_are_kept() {
        let totals = TaskTotals::default();
        let key = |tenant: usize| (TenantId(tenant as u128), Digest([0; 32]));
        for tenant in 0..=TASKS_KEPT_MAX {
            totals.keep(key(tenant), &Arc::default());
            totals.keep(key(tenant), &Arc::default());
        }
        let kept = totals.kept();
        assert_eq!((kept.totals.len(), kept.order.len()), (TASKS_KEPT_MAX, TASKS_KEPT_MAX));
        assert!(!kept.totals.contains_key(&key(0)) && kept.totals.contains_key(&key(1)));
    }
}

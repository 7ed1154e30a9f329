//! Unique jobs: a record for each `unique_key` names the last job that was submitted with it.
//!
//! Invariant: a record is replaced or deleted only after its job has ended, and a job is created in the log entry that
//! writes its record. A job can be paused for any time, so records have no expiry: later submissions delete them.

use axum::http::StatusCode;
use futures::future::try_join_all;
use protocol::records::{Check, Collection, Query, RecordId, RecordKey, Transaction, Write};
use protocol::{Command, Digest, JobId, TenantId};
use serde::{Deserialize, Serialize};
use web::app::{App, CommittedWrite};
use web::error::{Code, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::Item;
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::reads;

use crate::uploads::{Changes, Contents};

const KEY_CHARACTERS_MAX: usize = 200;
/// Records of other keys that each submission checks for deletion. A submission adds at most one record, so records of
/// ended jobs are deleted faster than new ones are added.
const SWEPT_MAX: u32 = 4;

/// The SHA-256 of a `unique_key`. Hashes spread evenly, so [`UniqueKey::sweep`] reaches all parts of the collection.
#[derive(Clone, Debug)]
pub struct UniqueKey(RecordKey);

/// The last job of a key.
#[derive(Serialize, Deserialize)]
pub(crate) struct UniqueJob {
    key: RecordKey,
    job: String,
}

impl Collection for UniqueJob {
    const NAME: &'static str = "unique_jobs";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }
}

impl UniqueKey {
    pub(super) fn read(item: Item<'_, '_>) -> Option<Self> {
        let about =
            "While a job with this key is unfinished, a submission gets 409 with its `job_id`";
        let text = item.about(about).text(1..=KEY_CHARACTERS_MAX)?;
        Some(Self(RecordKey::of_id(Digest::of(text.as_bytes()))))
    }

    /// The version of the key's record, 0 without one; 409 while its job is unfinished.
    pub(super) async fn check_free(&self, app: &App, tenant: TenantId) -> Result<u64, Problem> {
        let Some((last, version)) = app.find::<UniqueJob>(tenant, self.0.clone()).await? else {
            return Ok(0);
        };
        if last.has_ended(app, tenant).await? {
            return Ok(version);
        }
        let detail = format!("{} has this unique_key and is not finished", last.job);
        Err(Problem::new(Code::Conflict).detail(detail).job_id(last.job))
    }

    /// Proposes the transaction that submits the job `id`, and takes the key in the same log entry.
    pub(super) async fn commit(
        &self,
        app: &App,
        tenant: TenantId,
        id: JobId,
        (mut submission, contents): (Transaction, &Contents),
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let record = UniqueJob { key: self.0.clone(), job: id.to_string() };
        for _ in 0..ATTEMPTS_MAX {
            let version = match self.check_free(app, tenant).await {
                Ok(version) => version,
                Err(problem) => return app.replay_or(problem, tenant, write).await,
            };
            let mut transaction = submission.clone();
            transaction.replace(&record, version).map_err(internal)?;
            let command = Command::Transact(tenant, Box::new(transaction));
            let routed = app.propose(tenant, command, write, None, StatusCode::ACCEPTED).await?;
            if !routed.is_changed() {
                let written = routed.written()?;
                if let Err(problem) = self.sweep(app, tenant).await {
                    tracing::debug!(%tenant, code = ?problem.code(), "unique keys not deleted yet");
                }
                return Ok(written);
            }
            contents.renew_checks(app, tenant, &mut submission).await?;
        }
        Err(contended())
    }

    /// Deletes the records of ended jobs among those that follow this key.
    async fn sweep(&self, app: &App, tenant: TenantId) -> Result<(), Problem> {
        let query = Query {
            collection: Some(RecordKey::constant(UniqueJob::NAME)),
            index: None,
            after: Some(RecordId::of::<UniqueJob>(self.0.clone())),
            limit: SWEPT_MAX,
            ascending: true,
        };
        let page = app.fetch(reads::records(tenant, query)).await?.value;
        let lookups = page.records.into_iter().map(|(id, record)| async move {
            let last: UniqueJob = record.value().map_err(internal)?;
            let has_ended = last.has_ended(app, tenant).await?;
            Ok::<_, Problem>(has_ended.then_some((id, record.version)))
        });
        let mut deletion = Transaction::default();
        for (id, version) in try_join_all(lookups).await?.into_iter().flatten() {
            deletion.checks.push((id.clone(), Check::Unchanged(version)));
            deletion.writes.push(Write::Delete(id));
        }
        if deletion.writes.is_empty() {
            return Ok(());
        }
        Changes::propose(app, tenant, vec![deletion]).await
    }
}

impl UniqueJob {
    /// Whether the job has a final status, or was deleted after its retention.
    async fn has_ended(&self, app: &App, tenant: TenantId) -> Result<bool, Problem> {
        let id = JobId::parse(&self.job).map_err(internal)?;
        match app.fetch(reads::job(tenant, id)).await.map(|fetched| fetched.value) {
            Ok(job) => Ok(job.status.is_terminal()),
            Err(problem) if problem.code() == Code::NotFound => Ok(true),
            Err(problem) => Err(problem),
        }
    }
}

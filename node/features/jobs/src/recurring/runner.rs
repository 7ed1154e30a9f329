//! One step of a schedule or a watch: it submits a job, for example, or fetches a page.

use std::time::Duration;

use base::clock;
use protocol::features::Features;
use protocol::records::{Admission, Transaction, Write};
use protocol::{Outcome, Refusal, TenantId, Time};
use web::app::{App, refused};
use web::closed;
use web::error::{Problem, internal};
use web::optimistic::contended;
use web::query::Consistency;
use web::timers::{Due, tenant_rests};

use super::{Recurring, Rest, Routine};

/// Longest pause between two attempts that a limit refuses while the tenant may work.
const BACKOFF_MS_MAX: u64 = 60_000;

/// Reads a record, and runs its step if it is still due.
pub(super) async fn step<R: Routine>(
    Due { app, tenant, id, .. }: Due,
) -> Result<Duration, Problem> {
    // The transaction checks the version, so a stale read does no harm.
    let (stored, _) = app.record(tenant, id, Consistency::Stale).await?;
    let mut record = stored.value::<Recurring<R>>().map_err(internal)?;
    let now = clock::now();
    if let Some(due) = record.next().filter(|&due| due <= now) {
        record.key = app.current_key(tenant, record.key).await?;
        R::step(Step { app: &app, tenant, due, now, version: stored.version }, record).await?;
    }
    Ok(Duration::ZERO)
}

/// The context of one step, through which the step commits its result.
#[derive(Debug)]
pub struct Step<'a> {
    pub app: &'a App,
    pub tenant: TenantId,
    /// The time for which the timer was set.
    pub(crate) due: Time,
    pub now: Time,
    /// The version of the record that the step read. The commit is refused if it has changed.
    version: u64,
}

impl Step<'_> {
    /// Stores the record and the writes in one transaction. A temporary refusal (conflict, rate or concurrency limit)
    /// is an `Err`, after which the step runs again. The caller handles all other refusals, which are in the `Outcome`.
    pub async fn commit<R: Routine>(
        &self,
        record: &Recurring<R>,
        admission: Admission,
        writes: Vec<Write>,
    ) -> Result<Outcome, Problem> {
        let mut transaction = Transaction { admission, writes, ..Transaction::default() };
        transaction.replace(record, self.version).map_err(internal)?;
        let outcome = self.app.propose_transaction(self.tenant, transaction).await?.outcome();
        // The key may have been rotated since the step began.
        if matches!(outcome, Err(Refusal::NotFound))
            && self.app.current_key(self.tenant, record.key).await? != record.key
        {
            return Err(contended());
        }
        match outcome {
            Err(
                refusal @ (Refusal::Changed
                | Refusal::Rate { limit: 1.., .. }
                | Refusal::Concurrency { limit: 1.., .. }),
            ) => Err(refused(refusal)),
            outcome => Ok(outcome),
        }
    }

    /// The reason why the work may not run, if it needs a closed feature. The work of an operator always may.
    pub async fn closed<R: Routine>(
        &self,
        record: &Recurring<R>,
        needed: Features,
    ) -> Result<Option<String>, Problem> {
        if record.key.is_none() {
            return Ok(None);
        }
        let refusal = closed::refusal_of_work(self.app, self.tenant, needed).await?;
        Ok(refusal.map(|problem| problem.message().to_owned()))
    }

    /// The wait of a record after a refusal.
    pub(crate) fn rest_after(&self, before: Option<Rest>) -> Rest {
        if self.tenant_rests() {
            return Rest::WithTenant;
        }
        let since = if let Some(Rest::Backoff { since, .. }) = before { since } else { self.now };
        Rest::Backoff {
            since,
            until: self.now.plus_ms(self.now.ms_since(since).min(BACKOFF_MS_MAX)),
        }
    }

    /// Whether the tenant may not work.
    pub fn tenant_rests(&self) -> bool {
        tenant_rests(self.app, self.tenant)
    }

    /// Like [`Self::commit`], but free of charge, and every refusal is an `Err`.
    pub async fn store<R: Routine>(
        &self,
        record: &Recurring<R>,
        writes: Vec<Write>,
    ) -> Result<(), Problem> {
        self.commit(record, Admission::Free, writes).await?.map(drop).map_err(refused)
    }
}

/// Explains a refusal to the tenant, in the history of the schedule or watch.
pub fn reason(refusal: &Refusal) -> String {
    if *refusal == Refusal::NotFound {
        return "the API key is revoked; resume with another key".to_owned();
    }
    refusal.to_string()
}

//! The timer of a source closes the incidents that get no more data, and reports that the source is silent.

use std::time::Duration;

use base::clock;
use protocol::records::Transaction;
use protocol::records::timers::Queue;
use web::error::Problem;
use web::timers::{AfterRestore, Due, TimerQueue};

use super::{Records, TenantRecords, Tracker};
use crate::incidents::Finding;

pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::Sources,
    running_max: 4,
    after_restore: AfterRestore::Waits,
    step: |due| Box::pin(step(due)),
};

async fn step(Due { app, tenant, id, .. }: Due) -> Result<Duration, Problem> {
    let records = TenantRecords { app: &app, tenant };
    let _turn = records.turn(&id.key).await?;
    let mut tracker = Tracker::read(records, &id.key, clock::now()).await?;
    tracker.pass_time().await?;
    let mut transaction = Transaction::default();
    tracker.write(&mut transaction)?;
    if !transaction.writes.is_empty() {
        app.propose_transaction(tenant, transaction).await?.written()?;
    }
    Ok(Duration::ZERO)
}

impl<R: Records> Tracker<R> {
    /// Does a part of the work that is due.
    pub(crate) async fn pass_time(&mut self) -> Result<(), R::Error> {
        let now = self.now;
        self.close_where(move |entry| entry.due().is_some_and(|due| due <= now)).await?;
        if self.monitor.silent_at.is_some_and(|due| due <= now) {
            self.monitor.silent_at = None;
            self.monitor.is_silent = true;
            let since = self.monitor.heard_at.unwrap_or(now);
            self.report(Finding::of_silence(&self.name(), since)).await?;
        }
        Ok(())
    }
}

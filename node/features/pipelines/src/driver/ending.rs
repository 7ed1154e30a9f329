//! The end of a run. Invariant: a run is `completed` only after its inputs are erased. A failed one keeps them for a
//! while, so that it can be retried, unless a limit of pages or time has ended it.

use std::collections::BTreeSet;

use actors::task_lines::Document;
use api::pipelines::RunStatus;
use base::clock;
use base::grant::Grant;
use base::metrics::metrics;
use jobs::runs::{InputKind, Run};
use jobs::uploads::{File, Uploads};
use protocol::id::FileId;
use protocol::jobs::Command;
use protocol::outbox::Event;
use protocol::records::{Admission, Transaction, Write};
use protocol::webhooks::{PIPELINE_COMPLETED, PIPELINE_FAILED};
use protocol::{JobId, Refusal, TenantId};
use web::app::{App, refused};
use web::error::{Problem, internal};

use super::Driver;
use crate::flow;

/// Time for which a failed run can be retried.
const RETRY_WITHIN_MS: u64 = 7 * 86_400_000;

impl Driver {
    /// Ends a run without an open step, or erases the inputs of one that has ended.
    pub(super) async fn end(&mut self) -> Result<(), Problem> {
        let now = clock::now();
        let mut run = self.run.clone();
        if run.status != RunStatus::Running {
            if run.input.is_none() || (run.status == RunStatus::Failed && run.due > Some(now)) {
                return Ok(());
            }
            self.erase().await?;
            return self
                .commit(&Run { input: None, due: None, ..run }, self.waking_next().await?)
                .await;
        }
        let is_done = run.steps.iter().all(|step| step.status == RunStatus::Completed);
        if is_done {
            run.error = cut_short(&run);
        } else if self.is_overdue() {
            run.cancel(now);
            run.error = Some("the run has reached its time limit".to_owned());
        }
        run.due = Some(now.plus_ms(RETRY_WITHIN_MS));
        if is_done || run.error.is_some() {
            self.erase().await?;
            run.input = None;
            run.due = None;
        }
        let (kind, outcome, status) = if is_done && run.error.is_none() {
            (PIPELINE_COMPLETED, "completed", RunStatus::Completed)
        } else {
            (PIPELINE_FAILED, "failed", RunStatus::Failed)
        };
        let run = Run { status, ended_at: Some(clock::now()), ..run };
        let mut transaction = self.waking_next().await?;
        transaction.writes.push(Write::Publish(Event::new(kind, &run.shown()).map_err(internal)?));
        self.commit(&run, transaction).await?;
        metrics().runs.with_label_values(&[outcome]).inc();
        Ok(())
    }

    /// Erases the documents of all jobs and the uploaded files. The results that are the output stay.
    async fn erase(&self) -> Result<(), Problem> {
        for (at, step) in
            self.run.steps.iter().enumerate().filter(|(_, step)| !step.jobs.is_empty())
        {
            let mut placeholder = None;
            if self.graph.is_output(at) {
                placeholder =
                    Some(self.app.system.blobs.put(Grant::of_erasure(self.tenant), "\n").await?);
            }
            for job in step.job_ids() {
                erase_job(&self.app, self.tenant, job, step.status, placeholder).await?;
                // A client may have retried the job itself, which copies its failed documents.
                let mut last = job;
                while let Some(copy) = self.retry_of(last).await?
                    && step.job_ids().all(|own| own != copy)
                {
                    erase_job(&self.app, self.tenant, copy, RunStatus::Cancelled, None).await?;
                    last = copy;
                }
            }
        }
        self.delete_files().await
    }

    async fn retry_of(&self, job: JobId) -> Result<Option<JobId>, Problem> {
        let job = flow::job_if_kept(&self.app, self.tenant, job).await?;
        Ok(job.and_then(|job| job.lifecycle.retried_as))
    }

    /// A schedule has its own copy of the texts, and leaves the files alone.
    async fn delete_files(&self) -> Result<(), Problem> {
        let input = self.run.input.as_ref().filter(|input| input.kind == InputKind::Files);
        let Some(input) = input.filter(|_| self.run.schedule.is_none()) else { return Ok(()) };
        let mut files = BTreeSet::new();
        for part in &input.parts {
            let documents: Vec<Document> = flow::parsed(&self.app, self.tenant, part.input).await?;
            files.extend(
                documents.iter().filter_map(|it| FileId::parse(it.id.split('#').next()?).ok()),
            );
        }
        let writes = files.iter().map(|&id| Write::Delete(File::record(id))).collect();
        let transaction = Transaction { writes, ..Transaction::default() };
        self.app.propose_transaction(self.tenant, transaction).await?.written()?;
        self.app.feature::<Uploads>()?.remove_objects(self.tenant, Vec::from_iter(files));
        Ok(())
    }
}

fn cut_short(run: &Run) -> Option<String> {
    let strict = run.readers().filter(|step| step.definition.options.allow_partial != Some(true));
    let count: u32 = strict.map(|step| step.counts.not_reached).sum();
    (count > 0).then(|| {
        format!(
            "at least {count} pages or sitemaps were not reached; the rejected documents say why"
        )
    })
}

/// Erases the documents of a job whose step has this status, and its results unless there is a placeholder.
pub(super) async fn erase_job(
    app: &App,
    tenant: TenantId,
    job: JobId,
    status: RunStatus,
    placeholder: Option<protocol::jobs::Blob>,
) -> Result<(), Problem> {
    let cancel = (status != RunStatus::Completed).then_some(Command::Cancel { job });
    for command in cancel.into_iter().chain([Command::Erase { job, placeholder }]) {
        let transaction =
            Transaction { admission: Admission::Job(command), ..Transaction::default() };
        match app.propose_transaction(tenant, transaction).await?.outcome() {
            Ok(_) | Err(Refusal::NotFound | Refusal::JobEnded(_)) => {}
            Err(refusal) => return Err(refused(refusal)),
        }
    }
    Ok(())
}

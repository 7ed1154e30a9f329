//! Submits the job of a schedule, or starts its pipeline, at each tick, which is a time that its timetable names. Invariant: every tick is
//! counted once, as submitted or as missed.

use std::collections::VecDeque;

use api::pipelines::RunStatus;
use api::schedules::{Recurrence, ScheduleRun};
use protocol::features::{Feature, Features};
use protocol::jobs::{Blob, Command, JobProfile, JobSpec, TaskSpec};
use protocol::limits::BillingContext;
use protocol::outbox::Event;
use protocol::records::timers::Queue;
use protocol::records::{Admission, RecordKey, Transaction, Write};
use protocol::webhooks::SCHEDULE_MISSED;
use protocol::{JobId, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::closed::needs_of_job;
use web::error::{Code, Problem, internal};

use super::coverage::Coverage;
use super::timetable::{CatchUp, Rhythm, Timetable};
use crate::recurring::{Recurring, Rest, Routine, Step, reason};
use crate::runs::{Input, InputKind, Pipeline, Run};

/// A timetable and a job whose documents are stored. The record is JSON, so the field names of these types are data.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Schedule {
    pub(super) timetable: Timetable,
    pub(super) profile: JobProfile,
    pub(super) spec: JobSpec,
    pub(super) tasks: Vec<TaskSpec>,
    pub(super) submitted: u64,
    pub(super) missed: u64,
    /// The message of the last refusal without its numbers, which tells a new cause from the same one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_refusal: Option<String>,
    /// Set if a tick starts a run and no job. Then the tasks are the input of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) pipeline: Option<(RecordKey, InputKind)>,
    /// The past ticks that a backfill has yet to start, the oldest first.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub(super) backfill: VecDeque<Time>,
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub(super) coverage: Coverage,
    /// The last run of a pipeline that it has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_run: Option<RecordKey>,
}

impl Schedule {
    /// The features that its work needs.
    pub(super) fn needs(&self) -> Features {
        match self.pipeline {
            Some(_) => [Feature::Jobs, Feature::Pipelines].into_iter().collect(),
            None => needs_of_job(&self.profile),
        }
    }

    /// The last run, if it still waits for other runs of its source.
    async fn queued_run(&self, step: &Step<'_>) -> Result<Option<RecordKey>, Problem> {
        // The tick of a tenant that may not work is refused instead, so that the schedule rests.
        let Some(id) = self.last_run.clone().filter(|_| !step.tenant_rests()) else {
            return Ok(None);
        };
        let found = step.app.find::<Run>(step.tenant, id).await?;
        let queued = found.filter(|(run, _)| run.is_queued && run.status == RunStatus::Running);
        Ok(queued.map(|(run, _)| run.id))
    }
}

impl Routine for Schedule {
    const COLLECTIONS: (&'static str, &'static str) = ("schedules", "schedule_runs");
    const QUEUE: Queue = Queue::Schedules;
    const RECORDS_MAX: u64 = 2_000;
    const RUNNING_MAX: usize = 64;
    type Shown = api::schedules::Schedule;
    type Entry = ScheduleRun;

    fn show(self, recurrence: Recurrence) -> api::schedules::Schedule {
        let Timetable { rhythm, time_zone, catch_up } = self.timetable;
        let (cron, every_s) = match rhythm {
            Rhythm::Cron(cron) => (Some(cron), None),
            Rhythm::EveryS(every_s) => (None, Some(every_s)),
        };
        api::schedules::Schedule {
            recurrence,
            cron,
            every_s,
            time_zone,
            catch_up: CatchUp::NAMES[catch_up as usize].0.to_owned(),
            job_type: if self.pipeline.is_some() { "pipeline" } else { self.profile.kind.name() }
                .to_owned(),
            pipeline: self.pipeline.map(|(name, _)| name.to_string()),
            backfill_pending: self.backfill.len(),
            job_name: self.profile.name.map(|name| name.to_string()),
            callback_secret: None,
            submitted: self.submitted,
            missed: self.missed,
        }
    }

    fn blobs(&self) -> Vec<Blob> {
        self.tasks.iter().map(|task| task.input).collect()
    }

    fn start(&self, now: Time) -> Option<Time> {
        self.timetable.after(now).next()
    }

    fn backlog(&self) -> Option<Time> {
        self.backfill.front().copied()
    }

    async fn step(step: Step<'_>, mut record: Recurring<Self>) -> Result<(), Problem> {
        let is_backfill = record.routine.backfill.pop_front().is_some();
        let mut missed = 0;
        if !is_backfill {
            missed = record.routine.timetable.missed(step.due, step.now);
            record.due = record.routine.timetable.after(step.due).nth(missed.saturating_sub(1));
        }
        let rest = record.rest;
        // A refusal is reported once, not for each tick after it.
        let mut is_news = rest.is_none() || is_backfill;
        let run = if missed > 0 {
            ScheduleRun { ticks: missed as u64, ..record.run("missed", step.due, step.now) }
        } else if !is_backfill && let Some(queued) = record.routine.queued_run(&step).await? {
            is_news = true;
            record.rest = None;
            let error = Some(format!("the previous run {queued} is still queued"));
            ScheduleRun { error, ..record.run("missed", step.due, step.now) }
        } else {
            let Some(error) = record.fire(&step).await? else { return Ok(()) };
            let cause = Some(error.replace(char::is_numeric, ""));
            is_news |= record.routine.last_refusal != cause;
            record.routine.last_refusal = cause;
            record.rest = Some(step.rest_after(rest));
            ScheduleRun { error: Some(error), ..record.run("refused", step.due, step.now) }
        };
        record.routine.missed += run.ticks;
        let event = Event::new(SCHEDULE_MISSED, &run).map_err(internal)?;
        let ends_rest = matches!(rest, Some(Rest::WithTenant));
        let mut writes = if is_news || ends_rest { record.log(run)? } else { Vec::new() };
        writes.extend(is_news.then_some(Write::Publish(event)));
        step.store(&record, writes).await
    }
}

impl Recurring<Schedule> {
    /// Submits the job of a tick and stores the schedule with it, or gives the reason of the refusal.
    async fn fire(&self, step: &Step<'_>) -> Result<Option<String>, Problem> {
        if let Some(error) = step.closed(self, self.routine.needs()).await? {
            return Ok(Some(error));
        }
        let mut fired = self.clone();
        fired.rest = None;
        fired.routine.coverage.add(step.due, &self.routine.timetable);
        let submitted =
            fired.submit(step.app, step.tenant, self.billing(), step.due, step.now).await;
        let (Transaction { admission, mut writes, .. }, run) = match submitted {
            Err(problem) if problem.code() == Code::Conflict => {
                return Ok(Some(problem.message().to_owned()));
            }
            submitted => submitted?,
        };
        writes.extend(fired.log(run)?);
        Ok(step.commit(&fired, admission, writes).await?.err().as_ref().map(reason))
    }

    /// The transaction that submits a new job or starts the pipeline, and the entry of the history. 409 if the pipeline
    /// is gone or no longer takes the input.
    pub(super) async fn submit(
        &mut self,
        app: &App,
        tenant: TenantId,
        billing: BillingContext,
        due: Time,
        now: Time,
    ) -> Result<(Transaction, ScheduleRun), Problem> {
        self.routine.submitted += 1;
        let entry = self.run("submitted", due, now);
        let Schedule { profile, spec, tasks, pipeline, timetable, .. } = self.routine.clone();
        let Some((name, kind)) = pipeline else {
            let id = JobId(base::clock::new_id().as_u128());
            let admission =
                Admission::Job(Command::EnqueueWithDetails { id, profile, spec, tasks, billing });
            let entry = ScheduleRun { job_id: Some(id.to_string()), ..entry };
            return Ok((Transaction { admission, ..Transaction::default() }, entry));
        };
        let conflict = |detail: &str| Problem::new(Code::Conflict).detail(detail);
        let found = app.find::<Pipeline>(tenant, name).await?;
        let (pipeline, _) = found.ok_or_else(|| conflict("the pipeline is deleted"))?;
        pipeline.check_input(kind).map_err(|problem| conflict(problem.message()))?;
        let run =
            Run::new(pipeline, Input { kind, parts: tasks }, billing.key, timetable.date(due));
        let run = Run { schedule: Some(self.id.clone()), ..run };
        self.routine.last_run = Some(run.id.clone());
        let transaction = Transaction {
            checks: Vec::new(),
            admission: Admission::Request { billing, units: 0 },
            writes: vec![Write::put(&run).map_err(internal)?],
        };
        Ok((transaction, ScheduleRun { run_id: Some(run.id.to_string()), ..entry }))
    }

    fn run(&self, status: &str, due: Time, now: Time) -> ScheduleRun {
        ScheduleRun {
            schedule_id: self.id.to_string(),
            status: status.to_owned(),
            due_at: due.to_string(),
            ticks: 1,
            job_id: None,
            run_id: None,
            error: None,
            created_at: now.to_string(),
        }
    }
}

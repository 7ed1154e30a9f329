//! Submits the job of a schedule at each tick, which is a time that its timetable names. Invariant: every tick is
//! counted once, as submitted or as missed.

use api::schedules::{Recurrence, ScheduleRun};
use protocol::jobs::{Blob, Command, JobProfile, JobSpec, TaskSpec};
use protocol::limits::BillingContext;
use protocol::outbox::Event;
use protocol::records::timers::Queue;
use protocol::records::{Admission, Write};
use protocol::webhooks::SCHEDULE_MISSED;
use protocol::{JobId, Time};
use serde::{Deserialize, Serialize};
use web::closed::needs_of_job;
use web::error::Problem;
use web::records::internal;

use super::timetable::{CatchUp, Rhythm, Timetable};
use crate::recurring::{Recurring, Rest, Routine, Step, reason};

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
            job_type: self.profile.kind.name().to_owned(),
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

    async fn step(step: Step<'_>, mut record: Recurring<Self>) -> Result<(), Problem> {
        let missed = record.routine.timetable.missed(step.due, step.now);
        record.due = record.routine.timetable.after(step.due).nth(missed.saturating_sub(1));
        let rest = record.rest;
        // A refusal is reported once, not for each tick after it.
        let mut is_news = rest.is_none();
        let run = if missed > 0 {
            ScheduleRun { ticks: missed as u64, ..record.run("missed", step.due, step.now) }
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
        if let Some(error) = step.closed(self, needs_of_job(&self.routine.profile)).await? {
            return Ok(Some(error));
        }
        let mut fired = self.clone();
        fired.rest = None;
        let (admission, run) = fired.submit(self.billing(), step.due, step.now);
        let writes = fired.log(run)?;
        Ok(step.commit(&fired, admission, writes).await?.err().as_ref().map(reason))
    }

    /// The submission of a new job, and its run.
    pub(super) fn submit(
        &mut self,
        billing: BillingContext,
        due: Time,
        now: Time,
    ) -> (Admission, ScheduleRun) {
        self.routine.submitted += 1;
        let id = JobId(uuid::Uuid::now_v7().as_u128());
        let Schedule { profile, spec, tasks, .. } = self.routine.clone();
        let command = Command::EnqueueWithDetails { id, profile, spec, tasks, billing };
        (
            Admission::Job(command),
            ScheduleRun { job_id: Some(id.to_string()), ..self.run("submitted", due, now) },
        )
    }

    fn run(&self, status: &str, due: Time, now: Time) -> ScheduleRun {
        ScheduleRun {
            schedule_id: self.id.to_string(),
            status: status.to_owned(),
            due_at: due.to_string(),
            ticks: 1,
            job_id: None,
            error: None,
            created_at: now.to_string(),
        }
    }
}

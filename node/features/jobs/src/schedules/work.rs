//! The work that a schedule repeats: a job, or a run of a pipeline.

use std::collections::VecDeque;

use base::grant::Grant;
use protocol::jobs::{JobProfile, JobSpec};
use protocol::records::RecordKey;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::Problem;
use web::json::{FromShape as _, Item, Object};

use super::coverage::Coverage;
use super::timetable::Timetable;
use super::{Schedule, check_caller};
use crate::jobs::submission::{Prepared, Submit};
use crate::runs::{Input, NewInput, Pipeline};

/// The field `job` or `pipeline` of a request.
pub(super) enum Work {
    Job(Box<Submit>),
    Pipeline(RecordKey, NewInput),
}

impl Work {
    pub(super) fn read(object: &mut Object<'_, '_>) -> Option<Self> {
        if !object.may_have("job") && !object.may_have("pipeline") {
            return object.required("job", job).map(|job| Self::Job(Box::new(job)));
        }
        Self::read_optional(object)
    }

    pub(super) fn read_optional(object: &mut Object<'_, '_>) -> Option<Self> {
        let job = object.optional("job", job);
        let pipeline = object.optional("pipeline", pipeline);
        if job.is_some() && pipeline.is_some() {
            object.mistake("pipeline", "cannot be given together with job");
        }
        job.map(|job| Self::Job(Box::new(job))).or(pipeline)
    }

    /// Refuses the options of a job that cannot be repeated.
    pub(super) fn check(&self) -> Result<(), Problem> {
        let Self::Job(job) = self else { return Ok(()) };
        if job.spec.run_at.is_some() {
            return Err(Problem::invalid("/job/run_at", "cannot be given in a schedule"));
        }
        if job.unique_key.is_some() {
            return Err(Problem::invalid("/job/unique_key", "cannot be given in a schedule"));
        }
        Ok(())
    }

    pub(super) fn callback_url(&self) -> Option<&str> {
        if let Self::Job(job) = self { job.profile.callback_url.as_deref() } else { None }
    }

    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Job(job) => job.demand().bytes,
            Self::Pipeline(_, input) => input.demand().bytes,
        }
    }

    /// Stores the documents, and makes the schedule.
    pub(super) async fn store(
        self,
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        grant: Grant,
        timetable: Timetable,
    ) -> Result<Schedule, Problem> {
        let mut schedule = Schedule {
            timetable,
            profile: JobProfile::default(),
            spec: JobSpec::default(),
            tasks: Vec::new(),
            submitted: 0,
            missed: 0,
            last_refusal: None,
            pipeline: None,
            backfill: VecDeque::new(),
            coverage: Coverage::default(),
            last_run: None,
        };
        match self {
            Self::Job(job) => {
                let prepared = job.prepare(app, caller, grant).await;
                let Prepared { profile, spec, tasks, .. } =
                    prepared.map_err(|it| it.within("/job"))?;
                Ok(Schedule { profile, spec, tasks, ..schedule })
            }
            Self::Pipeline(name, input) => {
                schedule.pipeline = Some((name.clone(), input.kind()));
                check_caller(caller, &schedule)?;
                let found = app.find::<Pipeline>(caller.tenant, name).await?;
                let (pipeline, _) =
                    found.ok_or_else(|| Problem::invalid("/pipeline", "names no pipeline"))?;
                pipeline.check_input(input.kind()).map_err(|it| it.within("/pipeline"))?;
                let Input { parts, .. } = input.store(app, caller, grant, &pipeline).await?;
                Ok(Schedule { tasks: parts, ..schedule })
            }
        }
    }
}

fn job(item: Item<'_, '_>) -> Option<Submit> {
    item.named("ScheduledJob").object(Submit::from_shape)
}

/// A pipeline that needs no input may be given by its name alone.
fn pipeline(item: Item<'_, '_>) -> Option<Work> {
    let name = |name: Item<'_, '_>| name.example("nightly").parsed(RecordKey::parse);
    if item.is_text() {
        return Some(Work::Pipeline(name(item)?, NewInput::default()));
    }
    item.about("Instead of `job`: the name of a pipeline, and the input of each run")
        .named("ScheduledPipeline")
        .object(|object| {
            let input = NewInput::read(object);
            Some(Work::Pipeline(object.required("name", name)?, input))
        })
}

//! The steps that are jobs. The first attempt gets all documents that reach the step, and each later one gets those that
//! failed in the attempt before. Documents that do not fit into one job go into the next, when that one has ended.

use std::collections::HashSet;

use actors::task_lines::Document;
use api::anonymize::{AnonymizeOptions, Mode};
use api::pipelines::StepOptions;
use jobs::inputs::Tasks;
use jobs::runs::{Rest, Step};
use jobs::submission::task_size;
use protocol::admission::{Demand, Payer};
use protocol::jobs::{
    Command, JOB_DOCUMENTS_MAX, Job, JobProfile, JobSpec, JobType, RetrySpec, Status,
};
use protocol::models::{BUILT_IN, ModelId, Source, THOROUGH};
use protocol::records::{Admission, RecordKey, Transaction};
use protocol::tenants::Tenant;
use protocol::versions::ProtocolRange;
use protocol::{JobId, Name, windows};
use web::error::{Code, Problem, internal};
use web::{closed, model_choice};

use super::{Driver, FAILED};
use crate::flow::{self, Flow};

mod reading;
mod results;

/// The record of a run names each of its jobs, and has at most 64 KiB.
const RUN_JOBS_MAX: usize = 500;

/// The job that is being filled.
struct NextJob<'a> {
    id: JobId,
    kind: JobType,
    tasks: Tasks<'a>,
    units_max: u64,
}

impl Driver {
    /// Submits the next job of a step.
    pub(super) async fn submit(&mut self, at: usize, kind: JobType) -> Result<(), Problem> {
        let mut step = self.begun(at);
        if step.is_uncounted && kind != JobType::Crawl {
            // The step was stopped while its job was open. Its verdicts must not be lost.
            return self.commit_step(at, step, Transaction::default()).await;
        }
        self.check_job_count()?;
        let options = step.definition.options.clone();
        let mut profile = self.profile(&step, kind);
        profile.price_percent *=
            pages::extract::units_max(&self.app, options.render.unwrap_or_default())? as u16;
        let (grant, tenant) = self.admit(closed::needs_of_job(&profile)).await?;
        let spec = JobSpec {
            model: self.model(kind, &options, tenant.as_ref()).await?,
            ..JobSpec::default()
        };
        let previous = match step
            .job_ids()
            .next_back()
            .filter(|_| kind != JobType::Crawl && step.rest.is_none())
        {
            Some(id) => Some(flow::job(&self.app, self.tenant, id).await?),
            None => None,
        };
        let app = self.app.clone();
        let expected = self.run.units as usize;
        let size = |documents: usize| {
            task_size(&app, &spec, documents.max(expected)).min(kind.task_documents_max())
        };
        let units_max = self.job_units_max(tenant.as_ref());
        let tasks = Tasks::new(&app, grant, tenant.and_then(|it| it.limits().max_documents), &size)
            .timed(spec.model);
        let id = JobId(base::clock::new_id().as_u128());
        let mut next = NextJob { id, kind, tasks, units_max };
        match kind == JobType::Crawl {
            true => self.fill_crawl(&mut next, at, &mut step).await?,
            false => self.fill(&mut next, at, &mut step).await?,
        }
        let mut tasks = next.tasks;
        tasks.flush().await?;
        if tasks.units() == 0 {
            let rejected = flow::rejected(&self.app, self.tenant, &step).await?;
            return self.settle(at, step, &rejected).await;
        }
        // The retry of a job spends no units again.
        let retried = previous.filter(|job| is_retry_of(job, tasks.units()));
        let billing = self.run.billing();
        let demand = Demand {
            payer: Payer::Request(billing),
            units: if retried.is_some() { 0 } else { tasks.units() },
            price_percent: profile.price_percent.into(),
            priority: Some(spec.priority),
            meter: Some(kind.meter()),
            bytes: tasks.bytes(),
            idempotency: None,
        };
        let tasks = tasks.store(app.grant(self.tenant, demand).await?).await?;
        let command = match retried {
            Some(job) => Command::Retry { job: job.id, retry: RetrySpec { id, tasks }, billing },
            None => Command::EnqueueWithDetails { id, profile, spec, tasks, billing },
        };
        step.jobs.push(RecordKey::of_id(id));
        step.is_uncounted = true;
        self.commit_step(
            at,
            step,
            Transaction { admission: Admission::Job(command), ..Transaction::default() },
        )
        .await
    }

    fn check_job_count(&self) -> Result<(), Problem> {
        if self.run.steps.iter().map(|step| step.jobs.len()).sum::<usize>() < RUN_JOBS_MAX {
            return Ok(());
        }
        let detail = format!(
            "a run has at most {RUN_JOBS_MAX} jobs: divide its work, or raise max_documents"
        );
        Err(Problem::new(Code::Conflict).detail(detail))
    }

    /// The size at which a job is left for the next one.
    fn job_units_max(&self, tenant: Option<&Tenant>) -> u64 {
        // An owner of an earlier release would end the step after its first job.
        if self.app.check_protocol(ProtocolRange::SITES).is_err() {
            return u64::MAX;
        }
        let of_plan = tenant.and_then(|it| it.limits().max_documents).unwrap_or(u64::MAX);
        of_plan.clamp(1, JOB_DOCUMENTS_MAX.into())
    }

    /// Adds documents until the job is full, and notes in the step where the rest begins.
    async fn fill(&self, job: &mut NextJob<'_>, at: usize, step: &mut Step) -> Result<(), Problem> {
        let all = Rest { is_retry: !step.jobs.is_empty(), ..Rest::default() };
        let mut rest = step.rest.take().unwrap_or(all);
        let rejected = flow::rejected(&self.app, self.tenant, step).await?.into_iter();
        let failed: HashSet<_> =
            rejected.filter(|it| it.status == FAILED).map(|it| it.id).collect();
        let anonymize =
            (job.kind == JobType::Anonymize).then(|| anonymizing(&step.definition.options));
        let reading = self.run_reading(job, at);
        step.counts.total = step.counts.done;
        step.counts.failed = 0;
        let mut flow = Flow::new(&self.app, self.tenant, &self.run, at).await?;
        flow.skip(rest.part).await?;
        while let Some(documents) = flow.next().await? {
            for (number, document) in documents.into_iter().enumerate().skip(rest.document) {
                if rest.is_retry && !failed.contains(&document.id) {
                    continue;
                }
                let taken = job.tasks.units();
                if taken > 0 && taken + u64::from(windows::units(&document.content)) > job.units_max
                {
                    step.rest = Some(Rest { document: number, ..rest });
                    return Ok(());
                }
                let document = Document { anonymize: anonymize.clone(), ..document };
                job.tasks.add(document.with_reading(reading.clone())).await?;
                step.counts.total += 1;
            }
            rest = Rest { part: rest.part + 1, document: 0, ..rest };
        }
        Ok(())
    }

    fn profile(&self, step: &Step, kind: JobType) -> JobProfile {
        let source = step.definition.options.source.as_deref();
        JobProfile {
            kind,
            source: Source::ALL
                .into_iter()
                .find(|it| Some(it.name()) == source)
                .unwrap_or_default(),
            price_percent: kind.price_percent(),
            name: Name::parse(&format!("{}/{}", self.run.pipeline, step.definition.name)).ok(),
            callback_url: None,
        }
    }

    /// The model of a job, if the tenant may use it.
    async fn model(
        &self,
        kind: JobType,
        options: &StepOptions,
        tenant: Option<&Tenant>,
    ) -> Result<Option<ModelId>, Problem> {
        let app = &self.app;
        match kind {
            JobType::Scan => {
                // Another default model of the tenant may be no detector.
                let by_default = || {
                    tenant.and_then(Tenant::default_model).is_some_and(|it| it.as_str() == THOROUGH)
                };
                let is_thorough =
                    options.depth.as_ref().map_or_else(by_default, |depth| depth == "thorough");
                let name =
                    Name::parse(if is_thorough { THOROUGH } else { BUILT_IN }).map_err(internal)?;
                model_choice::usable(app, tenant, &name, "/options/depth").await
            }
            JobType::Anonymize => {
                jobs::anonymize::names_model(app, tenant, Some(&anonymizing(options))).await
            }
            JobType::Embed => Ok(Some(self.encoder(options, tenant).await?.1.0)),
            JobType::Analyze | JobType::Extract | JobType::Crawl => Ok(None),
        }
    }
}

/// Whether the state machine takes so many documents as the retry of a job.
fn is_retry_of(job: &Job, units: u64) -> bool {
    job.status != Status::Cancelled
        && job.lifecycle.retried_as.is_none()
        && u64::from(job.counts.failed) == units
}

fn anonymizing(options: &StepOptions) -> AnonymizeOptions {
    let mode = Mode::NAMES.iter().find(|(name, _)| Some(*name) == options.mode.as_deref());
    let entities = options.entities.iter().flatten().cloned().collect();
    AnonymizeOptions { entities, mode: mode.map(|&(_, mode)| mode).unwrap_or_default() }
}

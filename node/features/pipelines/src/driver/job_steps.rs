//! The steps that are jobs. The first attempt gets all documents that reach the step, and each later one gets those that
//! failed in the attempt before.

use actors::task_lines::Document;
use actors::verdict::is_attack;
use api::anonymize::{AnonymizeOptions, Mode};
use api::pipelines::{StepCounts, StepOptions};
use jobs::inputs::Tasks;
use jobs::runs::{InputKind, Step, dated};
use jobs::submission::task_size;
use pages::workloads::crawl::Rules;
use protocol::admission::{Demand, Payer};
use protocol::jobs::{Command, Job, JobProfile, JobSpec, JobType, RetrySpec, Status};
use protocol::models::{BUILT_IN, ModelId, Source, THOROUGH};
use protocol::records::{Admission, RecordKey, Transaction};
use protocol::tenants::Tenant;
use protocol::{JobId, Name};
use web::error::{Code, Problem, internal};
use web::{closed, model_choice};

use super::{Driver, FAILED, QUARANTINED, rejection};
use crate::flow::{self, Flow};

impl Driver {
    /// Submits the job of the next attempt of a step.
    pub(super) async fn submit(&mut self, at: usize, kind: JobType) -> Result<(), Problem> {
        let mut step = self.begun(at);
        let options = step.definition.options.clone();
        let profile = self.profile(&step, kind);
        let (grant, tenant) = self.admit(closed::needs_of_job(&profile)).await?;
        let spec = JobSpec {
            model: self.model(kind, &options, tenant.as_ref()).await?,
            ..JobSpec::default()
        };
        let previous = match step.job_ids().next_back().filter(|_| kind != JobType::Crawl) {
            Some(id) => Some(flow::job(&self.app, self.tenant, id).await?),
            None => None,
        };
        let app = self.app.clone();
        let expected = self.run.units as usize;
        let size = |documents: usize| {
            task_size(&app, &spec, documents.max(expected)).min(kind.task_documents_max())
        };
        let mut tasks =
            Tasks::new(&app, grant, tenant.and_then(|it| it.limits().max_documents), &size)
                .timed(spec.model);
        let count = self.fill(&mut tasks, at, kind, previous.as_ref()).await?;
        if count == 0 {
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
        let id = JobId(base::clock::new_id().as_u128());
        let command = match retried {
            Some(job) => Command::Retry { job: job.id, retry: RetrySpec { id, tasks }, billing },
            None => Command::EnqueueWithDetails { id, profile, spec, tasks, billing },
        };
        step.jobs.push(RecordKey::of_id(id));
        step.counts = match kind == JobType::Crawl {
            true => StepCounts::default(),
            false => StepCounts { total: step.counts.done + count, failed: 0, ..step.counts },
        };
        self.commit_step(
            at,
            step,
            Transaction { admission: Admission::Job(command), ..Transaction::default() },
        )
        .await
    }

    /// Counts the results of a job that has ended, and ends the attempt.
    pub(super) async fn take_results(&mut self, at: usize, id: JobId) -> Result<(), Problem> {
        let mut step = self.begun(at);
        let kind = step.definition.kind;
        let job = flow::job(&self.app, self.tenant, id).await?;
        if job.lifecycle.profile().kind == JobType::Crawl && job.status != Status::Completed {
            let cause = job.lifecycle.failure.as_ref().map(ToString::to_string);
            let cause = cause.unwrap_or_else(|| format!("its job is {}", job.status.name()));
            let detail = format!("the crawl did not finish: {cause}");
            return Err(Problem::new(Code::Conflict).detail(detail));
        }
        let mut rejected = flow::rejected(&self.app, self.tenant, &step).await?;
        rejected.retain(|earlier| earlier.status == QUARANTINED);
        for (number, &task) in (0..).zip(&job.tasks) {
            let why = flow::why_unfinished(&job, number);
            for (document, result) in
                flow::outcomes(&self.app, self.tenant, kind, task, &why).await?
            {
                step.counts.done += u32::from(result.is_ok());
                step.counts.partly_read +=
                    u32::from(result.as_ref().is_ok_and(|it| !it.unread.is_empty()));
                match result.map(|record| record.verdict.filter(|verdict| is_attack(verdict))) {
                    Ok(None) => {}
                    Ok(Some(attack)) => rejected.push(rejection(
                        &step,
                        document,
                        QUARANTINED,
                        &attack.reasons.join(", "),
                    )),
                    Err(why) => rejected.push(rejection(&step, document, FAILED, &why)),
                }
            }
        }
        self.settle(at, step, &rejected).await
    }

    /// Adds the documents of an attempt to its tasks, and returns their number.
    async fn fill(
        &self,
        tasks: &mut Tasks<'_>,
        at: usize,
        kind: JobType,
        previous: Option<&Job>,
    ) -> Result<u32, Problem> {
        let definition = &self.run.steps[at].definition;
        let mut count = 0;
        if kind == JobType::Crawl {
            tasks.add(self.crawl(at).await?.document()).await?;
            count += 1;
        } else if let Some(job) = previous {
            for &task in &job.tasks {
                let outcomes =
                    flow::outcomes(&self.app, self.tenant, definition.kind, task, "").await?;
                for (document, _) in outcomes.into_iter().filter(|(_, result)| result.is_err()) {
                    tasks.add(document).await?;
                    count += 1;
                }
            }
        } else {
            let anonymize = (kind == JobType::Anonymize).then(|| anonymizing(&definition.options));
            let mut flow = Flow::new(&self.app, self.tenant, &self.run, at).await?;
            while let Some(documents) = flow.next().await? {
                for document in documents {
                    tasks.add(Document { anonymize: anonymize.clone(), ..document }).await?;
                    count += 1;
                }
            }
        }
        tasks.flush().await?;
        Ok(count)
    }

    /// The rules of a crawl. The URL of the run replaces that of the step.
    async fn crawl(&self, at: usize) -> Result<Rules, Problem> {
        let options = self.run.steps[at].definition.options.clone();
        let mut url = options.url.map(|url| dated(&url, &self.run.date));
        if self.run.input.as_ref().is_some_and(|input| input.kind == InputKind::OneUrl) {
            let given = Flow::new(&self.app, self.tenant, &self.run, at).await?.next().await?;
            url = given.unwrap_or_default().pop().map(|document| document.id);
        }
        let usual = Rules::default();
        Ok(Rules {
            url: url.unwrap_or_default(),
            max_depth: options.max_depth.unwrap_or(usual.max_depth),
            max_pages: options.max_pages.unwrap_or(usual.max_pages),
            include: options.include.unwrap_or_default(),
            exclude: options.exclude.unwrap_or_default(),
            sitemaps: options.sitemaps.unwrap_or_default(),
            ..usual
        })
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

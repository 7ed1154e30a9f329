//! Moves a run on: begins the steps that may begin, ends those whose work is done, and at last ends the run.
//!
//! Invariant: each change is one transaction that also checks the version of the run, so it takes effect once even if
//! an earlier owner still works on it.

use actors::task_lines::{self, Document};
use api::pipelines::{RejectedDocument, RunStatus, StepType};
use base::clock;
use base::grant::Grant;
use jobs::runs::{Run, Step};
use protocol::admission::Demand;
use protocol::features::{Feature, Features};
use protocol::records::timers::Queue;
use protocol::records::{RecordId, Transaction, Write};
use protocol::tenants::Tenant;
use protocol::{KeyId, TenantId, Time};
use web::app::App;
use web::error::{Code, Problem, internal};
use web::optimistic::contended;
use web::query::Consistency;
use web::timers::tenant_rests;
use web::{closed, reads};

use crate::flow::NOT_REACHED;
use crate::graph::Graph;

mod ending;
pub(crate) mod erasure;
mod gates;
mod indexes;
mod job_steps;
mod prune;
mod quarantine;
mod store;
mod turns;

const RETRY_DELAY_S: u64 = 60;
/// The pause of a step that has met a limit or an outage begins with a second and doubles up to this.
const WAIT_MS_MAX: u64 = 60_000;
/// Longest error of a step, and longest reason of a document.
const REASON_CHARS_MAX: usize = 200;

/// One run while its owner works on it.
struct Driver {
    app: App,
    tenant: TenantId,
    graph: Graph,
    /// As it is stored, with this version.
    run: Run,
    version: u64,
}

/// Does all work of a run that can be done now, and sets its timer for the rest.
pub(crate) async fn advance(app: App, tenant: TenantId, id: RecordId) -> Result<(), Problem> {
    let (run, version) = load(&app, tenant, id).await?;
    let mut driver = Driver { app, tenant, graph: Graph::of(&run), run, version };
    if driver.run.status == RunStatus::Running && driver.run.begun_at.is_none() {
        driver.take_turn().await?;
        if driver.run.is_queued {
            return Ok(());
        }
    }
    // A step that rests with its tenant asks again whenever the run is woken.
    for step in driver.run.steps.iter_mut().filter(|step| step.not_before == Queue::RESTING) {
        step.not_before = Time(0);
    }
    while driver.is_running() {
        let Some(at) = driver.next_step().await? else { break };
        driver.run.key = driver.current_key().await?;
        let Err(problem) = driver.work(at).await else { continue };
        let is_rotated =
            problem.code() == Code::NotFound && driver.current_key().await? != driver.run.key;
        if !is_rotated {
            driver.set_back(at, &problem).await?;
        }
    }
    let open = Vec::from_iter((0..driver.run.steps.len()).filter(|&at| driver.is_open(at)));
    if open.is_empty() || !driver.is_running() {
        return driver.end().await;
    }
    let steps = open.into_iter().map(|at| &driver.run.steps[at]);
    let timed = steps.filter(|step| step.open_job().is_none() || step.waits > 0);
    let next = timed.map(|step| step.not_before).min();
    // Only a timer that rests is woken with its tenant.
    let deadline = driver.deadline().filter(|_| next != Some(Queue::RESTING));
    let run = Run { due: next.into_iter().chain(deadline).min(), ..driver.run.clone() };
    driver.commit(&run, Transaction::default()).await
}

async fn load(app: &App, tenant: TenantId, id: RecordId) -> Result<(Run, u64), Problem> {
    // Each transaction checks the version, so a stale read does no harm.
    let (record, _) = app.record(tenant, id, Consistency::Stale).await?;
    Ok((record.value().map_err(internal)?, record.version))
}

impl Driver {
    fn is_running(&self) -> bool {
        self.run.status == RunStatus::Running && !self.is_overdue()
    }

    async fn current_key(&self) -> Result<Option<KeyId>, Problem> {
        self.app.current_key(self.tenant, self.run.key).await
    }

    /// Whether a step runs, or waits for nothing but its time.
    fn is_open(&self, at: usize) -> bool {
        let is_completed = |&need: &usize| self.run.steps[need].status == RunStatus::Completed;
        matches!(self.run.steps[at].status, RunStatus::Pending | RunStatus::Running)
            && self.graph.needs(at).iter().all(is_completed)
    }

    /// A step that has work now.
    async fn next_step(&self) -> Result<Option<usize>, Problem> {
        let now = clock::now();
        for (at, step) in self.run.steps.iter().enumerate() {
            if !self.is_open(at) || step.not_before > now {
                continue;
            }
            let Some(id) = step.open_job() else { return Ok(Some(at)) };
            let job = crate::flow::job_if_kept(&self.app, self.tenant, id).await?;
            if job.is_none_or(|job| job.status.is_terminal()) {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Does some work of a step, and commits it.
    async fn work(&mut self, at: usize) -> Result<(), Problem> {
        let step = &self.run.steps[at];
        match (self.graph.job_type(at), step.open_job(), step.definition.kind) {
            (Some(_), Some(job), _) => self.take_results(at, job).await,
            (Some(kind), None, _) => self.submit(at, kind).await,
            (None, _, StepType::Store) => self.store(at).await,
            (None, _, StepType::Embed) => self.await_vectors(at).await,
            (None, _, _) => self.rebuild_index(at).await,
        }
    }

    /// Lets a step wait if its problem may pass, and else fails its attempt.
    async fn set_back(&mut self, at: usize, problem: &Problem) -> Result<(), Problem> {
        let mut step = self.run.steps[at].clone();
        let meaning = problem.code().meaning();
        let is_suspended = matches!(problem.code(), Code::TenantSuspended | Code::TrialExpired);
        step.error = Some(shortened(match problem.code() == Code::NotFound {
            true => "the API key is revoked; retry with another key",
            false => problem.message(),
        }));
        if is_suspended && tenant_rests(&self.app, self.tenant) {
            step.not_before = Queue::RESTING;
        } else if meaning.retryable && !problem.is_used_up() {
            step.not_before = clock::now().plus_ms((1_000 << step.waits.min(6)).min(WAIT_MS_MAX));
            step.waits += 1;
        } else {
            fail(&mut step, false);
        }
        self.commit_step(at, step, Transaction::default()).await
    }

    /// A copy of a step that is running from now on.
    fn begun(&self, at: usize) -> Step {
        let step = self.run.steps[at].clone();
        let started_at = Some(step.started_at.unwrap_or_else(clock::now));
        Step { status: RunStatus::Running, error: None, waits: 0, started_at, ..step }
    }

    /// Ends an attempt that has decided about each document, with the gates of the step.
    async fn settle(
        &mut self,
        at: usize,
        mut step: Step,
        rejected: &[RejectedDocument],
    ) -> Result<(), Problem> {
        let count = |status| rejected.iter().filter(|it| it.status == status).count() as u32;
        step.counts.quarantined = count(QUARANTINED);
        step.counts.failed = count(FAILED);
        step.counts.not_reached = count(NOT_REACHED);
        step.counts.total = step.counts.done + step.counts.failed + step.counts.unchanged;
        step.rejected = None;
        if !rejected.is_empty() {
            // Like the results of a job, this is never refused.
            let grant = Grant::of_erasure(self.tenant);
            step.rejected =
                Some(self.app.system.blobs.put(grant, task_lines::lines(rejected)).await?);
        }
        step.error = self.gate(at, &step, rejected);
        if step.error.is_some() {
            fail(&mut step, true);
        } else {
            complete(&mut step);
        }
        self.commit_step(at, step, Transaction::default()).await
    }

    async fn commit_step(
        &mut self,
        at: usize,
        step: Step,
        transaction: Transaction,
    ) -> Result<(), Problem> {
        self.commit(&self.with_step(at, step), transaction).await
    }

    fn with_step(&self, at: usize, step: Step) -> Run {
        let mut run = self.run.clone();
        run.steps[at] = step;
        // If this node fails now, the next owner goes on.
        run.due = Some(clock::now());
        run
    }

    /// Stores the run with a transaction, and reads it again.
    async fn commit(&mut self, run: &Run, mut transaction: Transaction) -> Result<(), Problem> {
        transaction.replace(run, self.version).map_err(internal)?;
        let copies = run.copies();
        if !copies.jobs.is_empty() && run.input.is_some() {
            transaction.writes.push(Write::put(&copies).map_err(internal)?);
        }
        let proposed = self.app.propose_transaction(self.tenant, transaction).await?;
        if proposed.is_changed() {
            return Err(contended());
        }
        proposed.written()?;
        (self.run, self.version) =
            load(&self.app, self.tenant, RecordId::of::<Run>(run.id.clone())).await?;
        Ok(())
    }

    /// Admits the work of a step that needs some features. Returns the tenant, unless an operator has started the run.
    async fn admit(&self, needed: Features) -> Result<(Grant, Option<Tenant>), Problem> {
        let grant = self.app.grant(self.tenant, Demand::default()).await?;
        if self.run.key.is_none() {
            return Ok((grant, None));
        }
        let needed = needed.iter().chain([Feature::Pipelines]).collect();
        if let Some(closed) = closed::refusal_of_work(&self.app, self.tenant, needed).await? {
            return Err(closed);
        }
        let (tenant, _) = self.app.fetch(reads::tenant(self.tenant)).await?.value;
        Ok((grant, Some(tenant)))
    }
}

const QUARANTINED: &str = "quarantined";
const FAILED: &str = "failed";

fn rejection(step: &Step, document: Document, status: &str, reason: &str) -> RejectedDocument {
    RejectedDocument {
        step: step.definition.name.clone(),
        id: document.id,
        file: document.carried.and_then(|carried| carried.file),
        status: status.to_owned(),
        reason: shortened(reason),
        passages: Vec::new(),
        sha256: None,
    }
}

fn shortened(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(REASON_CHARS_MAX).collect()
}

fn complete(step: &mut Step) {
    step.attempts += 1;
    step.status = RunStatus::Completed;
    step.ended_at = Some(clock::now());
}

/// Ends an attempt with the error of the step. The step fails unless it has a retry left.
fn fail(step: &mut Step, is_by_gate: bool) {
    let options = &step.definition.options;
    let now = clock::now();
    step.attempts += 1;
    step.waits = 0;
    step.is_stopped_by_gate = is_by_gate;
    step.generation = None;
    // Another scan of the same texts would quarantine as many.
    let may_help = !is_by_gate || step.counts.failed > 0;
    if may_help && step.attempts <= options.retries.unwrap_or(0).min(crate::options::ATTEMPTS_MAX) {
        step.status = RunStatus::Pending;
        step.not_before =
            now.plus_ms(options.retry_delay_s.unwrap_or(RETRY_DELAY_S).saturating_mul(1_000));
    } else {
        step.status = RunStatus::Failed;
        step.not_before = Time(0);
        step.ended_at = Some(now);
    }
}

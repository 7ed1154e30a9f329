//! Counts the results of a job that has ended. Its step then needs another job, or its attempt ends.

use std::collections::HashSet;

use actors::task_lines::{self, Document};
use actors::verdict::is_attack;
use api::jobs::Record;
use api::pipelines::{RejectedDocument, RunStatus, StepType};
use base::grant::Grant;
use jobs::runs::Step;
use pages::workloads::cause::reason_of;
use pages::workloads::crawl::{Frontier, Handover, NotReached};
use pages::workloads::reading::UNCHANGED;
use protocol::JobId;
use protocol::jobs::{Blob, Job, Status, Task, TaskState};
use protocol::records::Transaction;
use serde::Serialize;
use web::error::{Code, Problem, internal};

use crate::driver::{Driver, FAILED, NOT_REACHED, rejection};
use crate::flow;

/// A step with its lists, while results are added.
struct Tally {
    step: Step,
    rejected: Vec<RejectedDocument>,
    unchanged: Vec<String>,
}

impl Driver {
    pub(in crate::driver) async fn take_results(
        &mut self,
        at: usize,
        id: JobId,
    ) -> Result<(), Problem> {
        let mut step = self.begun(at);
        let job = flow::job(&self.app, self.tenant, id).await?;
        step.cost_micros += price_micros(&job);
        step.is_uncounted = false;
        let is_crawl = step.definition.kind == StepType::Crawl;
        if is_crawl && job.status != Status::Completed {
            // Its pages are billed. The failure of the step stores this.
            self.run.steps[at].cost_micros = step.cost_micros;
            return Err(unfinished(&job));
        }
        let rejected = flow::rejected(&self.app, self.tenant, &step).await?;
        let unchanged = match step.unchanged {
            Some(blob) => flow::parsed(&self.app, self.tenant, blob).await?,
            None => Vec::new(),
        };
        let mut tally = Tally { step, rejected, unchanged };
        match is_crawl {
            true => Box::pin(self.count_pages(&job, &mut tally)).await?,
            false => Box::pin(self.count_documents(&job, &mut tally)).await?,
        }
        let Tally { mut step, rejected, unchanged } = tally;
        step.counts.unchanged = unchanged.len() as u32;
        step.unchanged = self.put_list(&unchanged).await?;
        if step.rest.is_none() && step.frontier.is_none() {
            return self.settle(at, step, &rejected).await;
        }
        step.rejected = self.put_list(&rejected).await?;
        step.status = RunStatus::Pending;
        self.commit_step(at, step, Transaction::default()).await
    }

    async fn count_documents(&self, job: &Job, tally: &mut Tally) -> Result<(), Problem> {
        let releases = self.releases().await?;
        let kind = tally.step.definition.kind;
        let mut earlier = std::mem::take(&mut tally.rejected);
        let mut decided = HashSet::new();
        for (number, &task) in (0..).zip(&job.tasks) {
            let why = flow::why_unfinished(job, number);
            for (document, result) in
                flow::outcomes(&self.app, self.tenant, kind, task, &why).await?
            {
                decided.insert(document.id.clone());
                match result {
                    Err(why) => tally.leave_out(document, &why),
                    Ok(record) => {
                        tally.add_done(&record);
                        if let Some(attack) = record.verdict.filter(|verdict| is_attack(verdict)) {
                            tally.rejected.extend(releases.quarantine(
                                &tally.step,
                                document,
                                &attack,
                            ));
                        }
                    }
                }
            }
        }
        earlier.retain(|it| !decided.contains(&it.id));
        tally.rejected.splice(..0, earlier);
        Ok(())
    }

    /// The workers have followed the links of the first job of a crawl. Those of later jobs are followed here.
    async fn count_pages(&self, job: &Job, tally: &mut Tally) -> Result<(), Problem> {
        let blobs = &self.app.system.blobs;
        let mut frontier: Option<Frontier> = None;
        match tally.step.frontier.take() {
            Some(blob) => frontier = Some(blobs.of(self.tenant).json(blob).await?),
            // Earlier releases keep the list of the attempt before.
            None => tally.rejected.clear(),
        }
        for task in &job.tasks {
            for record in flow::parsed::<Record>(&self.app, self.tenant, output_of(task)?).await? {
                let refusal =
                    frontier.as_mut().and_then(|it| it.advance(record.extraction.as_deref()));
                match refusal.as_ref().map(reason_of).or_else(|| record.error.clone()) {
                    Some(why) => tally.leave_out(Document::new(record.doc_id, String::new()), &why),
                    None => tally.add_done(&record),
                }
            }
        }
        if let Some(last) = job.tasks.last().filter(|_| frontier.is_none()) {
            let mut lines =
                flow::parsed::<Handover>(&self.app, self.tenant, output_of(last)?).await?;
            frontier = lines.pop().and_then(|line| line.frontier);
        }
        let Some(frontier) = frontier else { return Ok(()) };
        if !frontier.has_ended() {
            tally.step.frontier =
                Some(blobs.put_json(Grant::of_erasure(self.tenant), &frontier).await?);
            return Ok(());
        }
        for NotReached { url, reason } in frontier.into_not_reached() {
            let document = Document::new(url, String::new());
            tally.rejected.push(rejection(&tally.step, document, NOT_REACHED, &reason));
        }
        Ok(())
    }

    /// Like the results of a job, a list is never refused.
    async fn put_list<T: Serialize + Sync>(&self, items: &[T]) -> Result<Option<Blob>, Problem> {
        if items.is_empty() {
            return Ok(None);
        }
        let lines = task_lines::lines(items);
        Ok(Some(self.app.system.blobs.put(Grant::of_erasure(self.tenant), lines).await?))
    }
}

impl Tally {
    fn add_done(&mut self, record: &Record) {
        self.step.counts.done += 1;
        self.step.counts.partly_read += u32::from(!record.unread.is_empty());
    }

    fn leave_out(&mut self, document: Document, why: &str) {
        match why == UNCHANGED {
            true => self.unchanged.push(document.id),
            false => self.rejected.push(rejection(&self.step, document, FAILED, why)),
        }
    }
}

fn output_of(task: &Task) -> Result<Blob, Problem> {
    let TaskState::Done(result) = task.state else { return Err(internal(())) };
    Ok(result.output)
}

/// At the prices of its submission, before included amounts and cheaper tiers.
fn price_micros(job: &Job) -> u64 {
    let cached = u64::from(job.counts.cached);
    let computed = u64::from(job.counts.done).saturating_sub(cached);
    computed * job.price_micros + cached * job.cached_price_micros
}

fn unfinished(crawl: &Job) -> Problem {
    let cause = crawl.lifecycle.failure.as_ref().map(ToString::to_string);
    let cause = cause.unwrap_or_else(|| format!("its job is {}", crawl.status.name()));
    Problem::new(Code::Conflict).detail(format!("the crawl did not finish: {cause}"))
}

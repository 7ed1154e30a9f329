//! The last steps of `skep demo`. They check that each document has one result and is billed once, that all replicas
//! are equal, and that a restart of the whole cluster changes none of this.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cli::failure::Failure;
use cli::output::Output;
use client::jobs::{Job, JobResult};
use client::usage::Usage;

use super::progress::{StepResult, expect, seconds};
use super::steps::Stage;
use crate::commands::launched::not_launched;

const RESTART_WITHIN: Duration = Duration::from_secs(60);
const DIGESTS_WITHIN: Duration = Duration::from_secs(30);

/// Data that a tenant can see, for comparison before and after a restart.
#[derive(Debug, PartialEq)]
struct VisibleState {
    usage: Usage,
    job: (String, f64, client::jobs::Counts, String),
    results: Vec<JobResult>,
}

impl Stage {
    /// The job completes on the survivors, with each result exactly once.
    pub(super) async fn complete(&mut self, output: Output) -> Result<StepResult, Failure> {
        let began = Instant::now();
        let job = self.follow(output, Job::is_over).await?;
        let took = seconds(began.elapsed());
        expect(job.status == "completed", || format!("completed, got {}", job.status))?;
        let results = self.survivors()?.job_results(&self.job).await?;
        expect(results.meta.complete == Some(true), || "Skep-Complete: true".to_owned())?;
        let (lost, twice) = self.check_results(&results.body)?;
        self.billed += self.samples.len() as u64;
        let total = results.body.len();
        let figure = format!("{total} results, lost {lost}, duplicates {twice}, after {took}");
        Ok(StepResult::new("the job completes, progress never fell", figure))
    }

    /// The number of missing and of repeated results: both must be 0.
    fn check_results(&self, results: &[JobResult]) -> Result<(usize, usize), Failure> {
        let ids: BTreeSet<_> = results.iter().map(|result| result.doc_id.as_str()).collect();
        let lost = self.samples.iter().filter(|sample| !ids.contains(sample.id.as_str())).count();
        let twice = results.len() - ids.len();
        expect(lost == 0 && twice == 0 && results.len() == self.samples.len(), || {
            let wanted = self.samples.len();
            format!("{wanted} results, got {}: lost {lost}, duplicates {twice}", results.len())
        })?;
        for (result, sample) in results.iter().zip(&self.samples) {
            let as_expected = result.doc_id == sample.id
                && result.status == "done"
                && result.quarantine == sample.attack;
            expect(as_expected, || {
                let JobResult { doc_id, status, risk, .. } = result;
                format!("{} (attack: {}), got {doc_id} {status} {risk}", sample.id, sample.attack)
            })?;
        }
        Ok((lost, twice))
    }

    /// Usage counts every document once.
    pub(super) async fn usage_is_exact(&mut self) -> Result<StepResult, Failure> {
        let usage = self.survivors()?.usage().await?.body;
        let billed = usage.documents_scanned;
        let expected = self.billed;
        expect(billed == expected, || format!("{expected} documents billed, got {billed}"))?;
        Ok(StepResult::new("usage", format!("billed {billed} of {expected} documents")))
    }

    /// The killed node starts again and agrees with the others.
    pub(super) async fn restart_killed(&mut self) -> Result<StepResult, Failure> {
        let killed = self.killed.take();
        let killed = killed.ok_or_else(|| Failure::failed("no node was killed"))?;
        let began = Instant::now();
        self.cluster.start(killed.node).map_err(not_launched)?;
        self.cluster.wait_ready(killed.node, RESTART_WITHIN).await.map_err(not_launched)?;
        let ready = seconds(began.elapsed());
        let shards = self.cluster.digests(DIGESTS_WITHIN).await.map_err(not_launched)?.len();
        let figure = format!("ready in {ready}, all replicas of {shards} groups equal");
        Ok(StepResult::new(format!("restart {}", self.cluster.name(killed.node)), figure))
    }

    /// All nodes stop and start again; the data has not changed.
    pub(super) async fn restart_all(&mut self) -> Result<StepResult, Failure> {
        let before = self.visible_state().await?;
        let began = Instant::now();
        self.cluster.stop_all().await.map_err(not_launched)?;
        let stopped = seconds(began.elapsed());
        let began = Instant::now();
        for i in 0..self.cluster.len() {
            self.cluster.start(i).map_err(not_launched)?;
        }
        self.cluster.wait_formed(RESTART_WITHIN).await.map_err(not_launched)?;
        let ready = seconds(began.elapsed());
        let after = self.visible_state().await?;
        expect(before.usage == after.usage, || {
            format!("the usage {:?}, got {:?}", before.usage, after.usage)
        })?;
        expect(before.job == after.job, || {
            format!("the job {:?}, got {:?}", before.job, after.job)
        })?;
        expect(before.results == after.results, || "the same results".to_owned())?;
        self.cluster.digests(DIGESTS_WITHIN).await.map_err(not_launched)?;
        let figure = format!("down in {stopped}, ready in {ready}, state unchanged");
        Ok(StepResult::new("stop all, start all", figure))
    }

    pub(super) async fn stop(&mut self) -> Result<StepResult, Failure> {
        let began = Instant::now();
        self.cluster.stop_all().await.map_err(not_launched)?;
        for i in 0..self.cluster.len() {
            let status = self.cluster.exit_status(i);
            let clean = status.is_some_and(|status| status.success());
            expect(clean, || format!("node {i} to exit with 0, got {status:?}"))?;
        }
        Ok(StepResult::new("stop", format!("all exited with 0 in {}", seconds(began.elapsed()))))
    }

    async fn visible_state(&self) -> Result<VisibleState, Failure> {
        let client = self.survivors()?;
        let usage = client.usage().await?.body;
        let Job { status, progress, counts, created_at, .. } = client.job(&self.job).await?.body;
        let results = client.job_results(&self.job).await?.body;
        Ok(VisibleState { usage, job: (status, progress, counts, created_at), results })
    }
}

//! A workload defines a type of job: its input, and the code that turns documents into results. Leases, retries,
//! fair shares, metering, events, callbacks and the storage of results are the same for all.

use bytes::Bytes;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, JobType, TaskResult};
use protocol::models::Task as ModelTask;
use protocol::versions::ProtocolRange;

use super::{TaskError, Worker};
use crate::task_lines::Document;

mod embed;
mod scan;
mod services;
mod split;

/// The workloads of a node, by the type of their jobs.
#[derive(Clone, Debug)]
pub struct Workloads(Vec<(JobType, &'static dyn Workload)>);

impl Workloads {
    /// Those that features have declared, and those that only run a model.
    #[must_use]
    pub fn new(declared: &[(JobType, &'static dyn Workload)]) -> Self {
        let of_models: [(_, &dyn Workload); 2] =
            [(JobType::Scan, &scan::Scan), (JobType::Embed, &embed::Embed)];
        Self([&of_models, declared].concat())
    }

    #[must_use]
    pub fn of(&self, kind: JobType) -> Option<&'static dyn Workload> {
        self.0.iter().find(|(of, _)| *of == kind).map(|(_, workload)| *workload)
    }
}

/// One type of job.
pub trait Workload: std::fmt::Debug + Sync {
    /// Refuses a submission that the type cannot run. `model` is what its model computes.
    fn check(&self, _model: ModelTask, _documents: &[Document]) -> Result<(), InvalidInput> {
        Ok(())
    }

    /// The first protocol version whose workers understand this input, if they know the type.
    fn protocol_version(&self, _documents: &[Document]) -> u16 {
        ProtocolRange::SUPPORTED.min
    }

    /// Computes one result for each document, in order. It may run more than once, on any node. The models of `worker`
    /// use the result cache.
    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>>;
}

/// A field of a submission, and what is wrong with it.
#[derive(Debug)]
pub struct InvalidInput {
    pub pointer: String,
    pub detail: &'static str,
}

/// The results of a task as lines of JSON, and what they count for.
#[derive(Debug)]
pub struct Output {
    pub lines: Bytes,
    pub counts: TaskResult,
    /// The input of a task that the result adds to the job, and its number of documents.
    pub next: Option<(Bytes, u32)>,
}

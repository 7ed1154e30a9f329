//! A workload defines a type of job: input, price, and the code that turns documents into results. Leases, retries,
//! fair shares, metering, events, callbacks and the storage of results are the same for all.

use bytes::Bytes;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, JobType, TaskResult};
use protocol::models::Task as ModelTask;
use protocol::versions::ProtocolRange;

use super::{TaskError, Worker};
use crate::task_lines::Document;

mod analyze;
mod anonymize;
pub mod crawl;
mod embed;
mod extract;
mod retries;
mod scan;
mod split;

/// The workload of a type.
#[must_use]
pub fn of(kind: JobType) -> &'static dyn Workload {
    match kind {
        JobType::Scan => &scan::Scan,
        JobType::Embed => &embed::Embed,
        JobType::Analyze => &analyze::Analyze,
        JobType::Extract => &extract::Extract,
        JobType::Crawl => &crawl::Crawl,
        JobType::Anonymize => &anonymize::Anonymize,
    }
}

/// One type of job.
pub trait Workload: Sync {
    /// Price of a document, in per cent of the prices of the plan.
    fn price_percent(&self) -> u16;

    /// Refuses a submission that the type cannot run. `model` is what its model computes.
    fn check(&self, model: ModelTask, documents: &[Document]) -> Result<(), InvalidInput>;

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
    pub(super) lines: Bytes,
    pub(super) counts: TaskResult,
    /// The input of a task that the result adds to the job, and its number of documents.
    pub(super) next: Option<(Bytes, u32)>,
}

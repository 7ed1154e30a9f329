//! The services that a worker offers to the workload of a task.

use std::time::Duration;

use base::grant::Grant;
use bytes::Bytes;
use fetch::extract::Extractor;
use protocol::jobs::{Assignment, Blob};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::records::{Record, RecordId, Transaction};
use protocol::{Command, GroupId, Refusal};
use raft::boxed;

use crate::indexes::Encoders;
use crate::work::{Inner, TaskError, Worker, failed};

/// Pause before a result is offered to full disks again.
const FULL_PAUSE: Duration = Duration::from_secs(2);

impl Worker {
    /// Whether the result of this attempt is still needed.
    #[must_use]
    pub fn is_wanted(&self, task: Assignment) -> bool {
        self.change(task, |_| {})
    }

    /// Notes that the work on so many units of a task begins, so that the node asks for more tasks in time.
    pub fn begin(&self, task: Assignment, units: u32) {
        self.change(task, |held| held.waiting = held.waiting.saturating_sub(units));
    }

    /// Notes that so many units of a task have their result.
    pub fn finish(&self, task: Assignment, units: u32) {
        self.change(task, |held| held.left = held.left.saturating_sub(units));
    }

    #[must_use]
    pub fn extractor(&self) -> &Extractor {
        &self.inner.extractor
    }

    #[must_use]
    pub fn encoders(&self) -> Encoders {
        let Inner { models, slots, cache, router, .. } = &*self.inner;
        Encoders {
            models: models.clone(),
            slots: slots.clone(),
            cache: cache.clone(),
            router: router.clone(),
        }
    }

    /// Reads a blob of the task's tenant.
    #[boxed]
    pub async fn blob(&self, task: Assignment, blob: Blob) -> Result<Bytes, TaskError> {
        self.inner.blobs.get(self.group_of(task)?, task.tenant, blob).await.map_err(failed)
    }

    /// Stores a blob of the task's tenant. While the disks are full it waits, because the job was accepted and must not
    /// fail.
    #[boxed]
    pub async fn store(&self, task: Assignment, content: Bytes) -> Result<Blob, TaskError> {
        let group = self.group_of(task)?;
        loop {
            match self.inner.blobs.put_in(group, Grant::of_task(task), content.clone()).await {
                Err(error) if error.is_full() => tokio::time::sleep(FULL_PAUSE).await,
                stored => return stored.map_err(failed),
            }
            if !self.is_wanted(task) {
                return Err(TaskError::Unwanted);
            }
        }
    }

    /// Whether a protocol version is active in the cluster.
    #[must_use]
    pub fn has_protocol(&self, version: u16) -> bool {
        self.inner.router.map().is_some_and(|map| map.protocol_version >= version)
    }

    /// Reads a record of the task's tenant from the owner.
    #[boxed]
    pub async fn record(
        &self,
        task: Assignment,
        id: RecordId,
    ) -> Result<Option<Record>, TaskError> {
        let response = self.request(task, OwnerRequest::Record(task.tenant, id)).await?;
        let OwnerResponse::Record(record) = response else { return Ok(None) };
        Ok(Some(*record))
    }

    /// Commits a transaction of the task's tenant. `false` if a record has changed since it was read.
    #[boxed]
    pub async fn commit(&self, task: Assignment, writes: Transaction) -> Result<bool, TaskError> {
        let command = Command::Transact(task.tenant, Box::new(writes));
        let response = self.request(task, OwnerRequest::propose(Box::new(command))).await?;
        let OwnerResponse::Applied(applied) = response else {
            return Err(failed("the owner did not apply the transaction"));
        };
        match applied.outcome {
            Ok(_) => Ok(true),
            Err(Refusal::Changed) => Ok(false),
            Err(refusal) => Err(failed(refusal)),
        }
    }

    async fn request(
        &self,
        task: Assignment,
        what: OwnerRequest,
    ) -> Result<OwnerResponse, TaskError> {
        self.inner.router.request(self.group_of(task)?, what).await.result.map_err(failed)
    }

    fn group_of(&self, task: Assignment) -> Result<GroupId, TaskError> {
        self.inner.router.group_of(task.tenant).ok_or(TaskError::Ended)
    }
}

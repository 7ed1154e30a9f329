//! Leases a small job to the owner's own worker, in the log entry of its submission. That saves a report of the
//! backlog, a poll and an entry.
//!
//! Invariant: such a job passes no queued task that this node knows of, and counts for the tenant's `max_running`.

use std::sync::Arc;
use std::time::Duration;

use protocol::jobs::{Assignment, Command, JobType, NodeInstance};
use protocol::peer::BlobProposal;
use tokio::sync::oneshot;

use super::queue::DOCUMENT_BYTES;
use super::{Key, Message, State, answers, lease};
use crate::bounded::MailboxPermit;
use crate::owner_request::{OwnerResult, send};

/// A longer task is worth the choice of the node with the lowest queue pressure.
const TASK_TIME_MAX: Duration = Duration::from_millis(10);
/// Such leases of one shard that wait for their commit. The worker does not count them yet.
const UNCOMMITTED_MAX: usize = 32;

/// The worker of this node, as the owner of a shard sees it.
pub(crate) trait LocalWorker: Send + Sync {
    fn instance(&self) -> NodeInstance;

    /// Whether the built-in model needs less than `most` for some documents, and has room that no queued task needs.
    fn can_start(&self, documents: u32, most: Duration) -> bool;

    /// Starts a task that is leased to this node.
    fn start_task(&self, task: Assignment);
}

/// The only task of a new job, if the worker could run it now.
pub(crate) fn task_for(worker: &dyn LocalWorker, command: &protocol::Command) -> Option<Key> {
    let (tenant, Command::EnqueueWithDetails { id, profile, spec, tasks, .. }) = command.job()?
    else {
        return None;
    };
    let [task] = tasks.as_slice() else { return None };
    let documents = task.documents.max((task.input.bytes / DOCUMENT_BYTES) as u32);
    let is_plain = profile.kind == JobType::Scan && spec.model.is_none() && spec.run_at.is_none();
    (is_plain && worker.can_start(documents, TASK_TIME_MAX)).then_some((*tenant, *id, 0))
}

impl State {
    /// Proposes a submission, with the lease of its task if the tenant may run one more.
    pub(super) fn submit_and_lease(
        &mut self,
        key: Key,
        submission: Box<BlobProposal>,
        reply: oneshot::Sender<OwnerResult>,
        permit: MailboxPermit,
    ) {
        let owned = Arc::clone(&self.owned);
        let worker = self.local_worker.instance();
        let is_leased =
            self.queue.take_new(key, UNCOMMITTED_MAX, &owned.group.view(), owned.clock.now());
        self.later(async move {
            let submitted = async {
                send(reply, answers::propose_with_blobs(&owned, &submission).await);
                drop(permit);
            };
            if !is_leased {
                submitted.await;
                return None;
            }
            // The lease of a refused or repeated submission finds no job.
            let ((), leased) = futures::future::join(submitted, lease(&owned, key, worker)).await;
            Some(Message::LeasedHere(key, Box::new(leased)))
        });
    }

    pub(super) fn leased_here(&mut self, key: Key, answered: OwnerResult) {
        for task in self.leased(self.local_worker.instance(), vec![(key, answered)]) {
            if let Some(tenant) = self.owned.group.view().tenants.get(task.tenant) {
                self.waits.record(task.tenant, tenant.plan.name(), 0);
            }
            self.local_worker.start_task(task);
        }
    }
}

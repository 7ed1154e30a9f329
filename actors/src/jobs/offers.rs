//! The tasks of derived work that the owner of a shard offers. They take turns with the tasks of jobs in the same queue.
//! Their leases are only in memory: a task that fails or loses its worker ends, and its passages are offered again.

use std::collections::{BTreeMap, VecDeque};

use protocol::TenantId;
use protocol::derived::{self, Lease, Results, Task};
use protocol::jobs::NodeInstance;
use protocol::peer::OwnerResponse;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Key, LEASE_TIMEOUT};
use crate::owner_request::{OwnerResult, send};

type Reply = oneshot::Sender<OwnerResult>;

/// The queued and the leased tasks.
#[derive(Debug)]
pub(super) struct Offers {
    queued: BTreeMap<TenantId, Lane>,
    taken: BTreeMap<(TenantId, u32), (Task, Reply)>,
    leased: BTreeMap<(TenantId, u32), Leased>,
    next_number: u32,
    attempt: u32,
    /// The worker that takes tasks at the moment has no Tesseract.
    pub(super) skips_ocr: bool,
}

#[derive(Debug, Default)]
struct Lane {
    tasks: VecDeque<(Task, Reply)>,
    /// The last task of the tenant was one of these, so one of a job is next.
    had_turn: bool,
}

#[derive(Debug)]
struct Leased {
    worker: NodeInstance,
    until: Instant,
    reply: Reply,
}

impl Default for Offers {
    fn default() -> Self {
        let (queued, taken, leased) = Default::default();
        Self { queued, taken, leased, next_number: 0, attempt: rand::random(), skips_ocr: false }
    }
}

impl Offers {
    /// `reply` gets the results.
    pub(super) fn add(&mut self, task: Task, reply: Reply) {
        self.queued.entry(task.tenant).or_default().tasks.push_back((task, reply));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.leased.is_empty()
    }

    pub(super) fn has_ocr(&self) -> bool {
        self.queued.values().flat_map(|lane| &lane.tasks).any(|(task, _)| task.is_ocr())
    }

    /// The tenants with queued tasks.
    pub(super) fn tenants(&self) -> impl Iterator<Item = TenantId> {
        self.queued.keys().copied()
    }

    /// The tasks of a tenant that could start beside its running ones, and their documents in the fair shares.
    pub(super) fn waiting(&self, tenant: TenantId, running_max: usize) -> (u32, u64) {
        let tasks = self.queued.get(&tenant).into_iter().flat_map(|lane| &lane.tasks);
        let tasks = tasks.take(running_max.saturating_sub(self.running(tenant)));
        tasks.fold((0, 0), |(tasks, all), (task, _)| (tasks + 1, all + u64::from(task.documents())))
    }

    /// The next task of a tenant with its documents: in turn one of these, and one that `of_job` finds.
    pub(super) fn next(
        &mut self,
        tenant: TenantId,
        running_max: usize,
        of_job: impl FnOnce() -> Option<(Key, u32)>,
    ) -> Option<(Key, u32)> {
        let has_room = self.running(tenant) < running_max;
        let Some(lane) = self.queued.get_mut(&tenant).filter(|_| has_room) else { return of_job() };
        // A page takes seconds, so vectors and verdicts do not wait behind the pages of a long scan.
        let first = lane.tasks.iter().position(|(task, _)| !task.is_ocr());
        let Some(at) = first.or_else(|| (!self.skips_ocr).then_some(0)) else { return of_job() };
        if std::mem::take(&mut lane.had_turn)
            && let Some(task) = of_job()
        {
            return Some(task);
        }
        lane.had_turn = true;
        let (task, reply) = lane.tasks.remove(at)?;
        if lane.tasks.is_empty() {
            self.queued.remove(&tenant);
        }
        self.next_number = self.next_number.wrapping_add(1);
        let found = ((tenant, derived::JOB, self.next_number), task.documents());
        self.taken.insert((tenant, self.next_number), (task, reply));
        Some(found)
    }

    /// Leases the tasks that [`Self::next`] has taken.
    pub(super) fn lease(&mut self, worker: NodeInstance) -> Vec<(Lease, Task)> {
        let until = Instant::now() + LEASE_TIMEOUT;
        let lease = |((tenant, number), (task, reply))| {
            self.leased.insert((tenant, number), Leased { worker, until, reply });
            (Lease { tenant, number, attempt: self.attempt }, task)
        };
        std::mem::take(&mut self.taken).into_iter().map(lease).collect()
    }

    /// Returns whether the lease is in force.
    pub(super) fn renew(&mut self, Lease { tenant, number, attempt }: Lease) -> bool {
        let leased = self.leased.get_mut(&(tenant, number)).filter(|_| attempt == self.attempt);
        leased.map(|leased| leased.until = Instant::now() + LEASE_TIMEOUT).is_some()
    }

    pub(super) fn complete(&mut self, lease: Lease, results: Results) {
        if lease.attempt == self.attempt
            && let Some(leased) = self.leased.remove(&(lease.tenant, lease.number))
        {
            send(leased.reply, Ok(OwnerResponse::Derived(results)));
        }
    }

    /// Ends the tasks of lost workers, and forgets the queued ones whose results are no longer awaited.
    pub(super) fn expire(&mut self, is_alive: impl Fn(NodeInstance) -> bool) {
        let now = Instant::now();
        for (_, lost) in self.leased.extract_if(.., |_, it| it.until <= now || !is_alive(it.worker))
        {
            let why = format!("{} does not report the task any more", lost.worker.node);
            send(lost.reply, Ok(OwnerResponse::Derived(Err(why))));
        }
        self.queued.retain(|_, lane| {
            lane.tasks.retain(|(_, reply)| !reply.is_closed());
            !lane.tasks.is_empty()
        });
    }

    fn running(&self, tenant: TenantId) -> usize {
        let own = (tenant, 0)..=(tenant, u32::MAX);
        self.leased.range(own.clone()).count() + self.taken.range(own).count()
    }
}

#[cfg(test)]
mod tests {
    use protocol::derived::Work;
    use protocol::{JobId, NodeId};

    use super::*;

    const TENANT: TenantId = TenantId(1);
    const WORKER: NodeInstance = NodeInstance { node: NodeId(2), incarnation: 1 };
    const OF_JOB: Key = (TENANT, JobId(7), 0);

    fn offers(count: usize) -> (Offers, Vec<oneshot::Receiver<OwnerResult>>) {
        let mut offers = Offers::default();
        let add = |_| {
            let (reply, results) = oneshot::channel();
            let texts = vec!["a".to_owned()];
            offers.add(Task { tenant: TENANT, work: Work::Titles, texts, time_us: 40_000 }, reply);
            results
        };
        let results = (0..count).map(add).collect();
        (offers, results)
    }

    #[test]
    fn derived_work_takes_turns_with_jobs_within_the_limit_of_running_tasks() {
        let (mut offers, _results) = offers(3);
        assert_eq!(offers.waiting(TENANT, 2), (2, 80));
        let jobs = [(); 5].map(|()| offers.next(TENANT, 2, || Some((OF_JOB, 1))).unwrap().0.1);
        assert_eq!(jobs, [derived::JOB, OF_JOB.1, derived::JOB, OF_JOB.1, OF_JOB.1]);
        assert_eq!(offers.waiting(TENANT, 2), (0, 0));
    }

    #[test]
    fn a_worker_without_tesseract_gets_no_page() {
        let (mut offers, _results) = offers(0);
        let (reply, _page) = oneshot::channel();
        let work =
            Work::Ocr { file: protocol::jobs::Blob::plain(protocol::Digest::of(""), 0), page: 1 };
        offers.add(Task { tenant: TENANT, work, texts: Vec::new(), time_us: 1 }, reply);
        let taken = [true, false].map(|skips_ocr| {
            offers.skips_ocr = skips_ocr;
            offers.next(TENANT, 9, || None).is_some()
        });
        assert_eq!(taken, [false, true]);
    }

    #[test]
    fn a_task_ends_with_its_own_result_or_with_its_worker() {
        let (mut offers, mut results) = offers(2);
        while offers.next(TENANT, 9, || None).is_some() {}
        let [(first, _), (second, _)] = offers.lease(WORKER).try_into().unwrap();
        let of_other_owner = Lease { attempt: first.attempt.wrapping_add(1), ..first };
        offers.complete(of_other_owner, Ok(vec![vec![0]]));
        assert!(!offers.renew(of_other_owner) && offers.renew(first));
        offers.complete(first, Ok(vec![vec![1]]));
        assert_eq!(results[0].try_recv(), Ok(Ok(OwnerResponse::Derived(Ok(vec![vec![1]])))));
        offers.expire(|_| false);
        assert!(matches!(results[1].try_recv(), Ok(Ok(OwnerResponse::Derived(Err(_))))));
        assert!(!offers.renew(second) && offers.is_empty());
    }
}

//! Tests of the actor that owns the leases, with a log whose entries the test decides.

use std::time::Duration;

use protocol::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::*;

pub(crate) const GROUP: GroupId = GroupId(3);
const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) fn worker(node: u64) -> NodeInstance {
    NodeInstance { node: NodeId(node), incarnation: 1 }
}

/// A release that waits for its result. Dropping it makes the release panic.
struct Proposal {
    worker: NodeInstance,
    decide: Sender<Result<(), OwnerError>>,
}

struct ScriptedQuota(mpsc::UnboundedSender<Proposal>);

impl HeldQuota for ScriptedQuota {
    fn release(&self, worker: NodeInstance, _: Vec<u64>) -> BoxFuture<'_, Result<(), OwnerError>> {
        Box::pin(async move {
            let (decide, decided) = oneshot::channel();
            assert!(self.0.send(Proposal { worker, decide }).is_ok());
            decided.await.unwrap()
        })
    }
}

/// A running actor and the releases that it proposes.
pub(crate) struct Fixture {
    pub(crate) limits: RateLimits,
    actor: ActorRef<Message>,
    proposals: mpsc::UnboundedReceiver<Proposal>,
    request_number: u64,
}

impl Fixture {
    pub(crate) async fn start() -> Self {
        let (proposed, proposals) = mpsc::unbounded_channel();
        let quota = Arc::new(ScriptedQuota(proposed));
        let start = Start { group: GROUP, epoch: Epoch(7), quota };
        let (actor, _) = Actor::spawn(None, RateLimitActor, start).await.unwrap();
        let limits = RateLimits::new(GROUP, actor.clone());
        Self { limits, actor, proposals, request_number: 0 }
    }

    pub(crate) async fn open(&mut self, worker: NodeInstance) -> NodeLease {
        let opening = self.begin_to_open(worker);
        self.proposal().await.decide.send(Ok(())).unwrap();
        NodeLease { worker, id: opening.await.unwrap().unwrap() }
    }

    pub(crate) async fn kill(&self) {
        self.actor.kill_and_wait(Some(PATIENCE)).await.unwrap();
    }

    fn begin_to_open(&mut self, worker: NodeInstance) -> JoinHandle<Result<LeaseId, OwnerError>> {
        self.request_number += 1;
        let request =
            LeaseRequest { worker, request_number: self.request_number, running: Vec::new() };
        let limits = self.limits.clone();
        tokio::spawn(async move { limits.open(request).await })
    }

    async fn proposal(&mut self) -> Proposal {
        tokio::time::timeout(PATIENCE, self.proposals.recv()).await.unwrap().unwrap()
    }

    /// Returns when the actor may take quota back from a node that never had a lease.
    async fn wait_for_grace(&self) {
        let mut ticks = tokio::time::interval(Duration::from_millis(50));
        let waited = async {
            while self.limits.without_lease([worker(9)].into()).await.unwrap().is_empty() {
                ticks.tick().await;
            }
        };
        tokio::time::timeout(PATIENCE, waited).await.unwrap();
    }
}

#[tokio::test]
async fn a_slow_release_delays_no_renewal() {
    let mut fixture = Fixture::start().await;
    let lease = fixture.open(worker(1)).await;
    let _opening = fixture.begin_to_open(worker(2));
    let _undecided = fixture.proposal().await;
    assert_eq!(fixture.limits.renew(lease).await, Ok(Renewal::Renewed));
}

#[tokio::test]
async fn a_failed_release_opens_no_lease() {
    let mut fixture = Fixture::start().await;
    let opening = fixture.begin_to_open(worker(1));
    let error = OwnerError::Unknown { group: GROUP };
    fixture.proposal().await.decide.send(Err(error.clone())).unwrap();
    assert_eq!(opening.await.unwrap(), Err(error));
}

#[tokio::test]
async fn the_next_release_runs_after_one_has_panicked() {
    let mut fixture = Fixture::start().await;
    let _first = fixture.begin_to_open(worker(1));
    drop(fixture.proposal().await);
    let _second = fixture.begin_to_open(worker(2));
    assert_eq!(fixture.proposal().await.worker, worker(2));
}

#[tokio::test]
async fn a_repeated_lease_request_releases_nothing() {
    let mut fixture = Fixture::start().await;
    fixture.open(worker(1)).await;
    let repeated = LeaseRequest { worker: worker(1), request_number: 1, running: Vec::new() };
    let answer = tokio::time::timeout(PATIENCE, fixture.limits.open(repeated)).await.unwrap();
    assert_eq!(answer, Err(OwnerError::Overloaded { group: GROUP }));
}

#[tokio::test]
async fn an_expiry_releases_the_quota_of_a_node_without_a_lease() {
    let mut fixture = Fixture::start().await;
    fixture.wait_for_grace().await;
    let limits = fixture.limits.clone();
    tokio::spawn(async move { limits.expire(worker(2)).await });
    assert_eq!(fixture.proposal().await.worker, worker(2));
}

#[tokio::test]
async fn an_expiry_spares_a_lease_that_opens_before_its_turn() {
    let mut fixture = Fixture::start().await;
    fixture.wait_for_grace().await;
    let _opening = fixture.begin_to_open(worker(2));
    let proposal = fixture.proposal().await;
    let (reply, expired) = oneshot::channel();
    fixture.limits.0.cast(Message::Release(Release::Expire(worker(2), reply)));
    proposal.decide.send(Ok(())).unwrap();
    // A release for the expiry would stay undecided.
    assert_eq!(tokio::time::timeout(PATIENCE, expired).await.unwrap(), Ok(Ok(())));
}

#[tokio::test]
async fn a_waiting_call_fails_when_the_actor_is_killed() {
    let mut fixture = Fixture::start().await;
    let opening = fixture.begin_to_open(worker(1));
    let _undecided = fixture.proposal().await;
    fixture.kill().await;
    assert_eq!(opening.await.unwrap(), Err(OwnerError::NotOwner { group: GROUP, leader: None }));
}

#[tokio::test]
async fn a_restarted_actor_renews_no_earlier_lease_of_its_epoch() {
    let mut failed = Fixture::start().await;
    let lease = failed.open(worker(1)).await;
    failed.kill().await;
    let restarted = Fixture::start().await;
    assert_eq!(restarted.limits.renew(lease).await, Ok(Renewal::Gone));
}

//! Runs a long-lived future of the layer above in the supervision tree. Invariant: at most one instance of the future
//! runs, and it ends with its [`SupervisedTask`] or with the tree.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::error;

use super::restarts::Failures;
use crate::bounded::NoMessage;

/// After a run of this length, earlier failures no longer count.
const HEALTHY_AFTER: Duration = Duration::from_secs(600);
/// Pause before the restart of a task that keeps failing. It never ends the node, because the cause may be a record of
/// one tenant, which would end the next owner too.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Creates the future of a task.
type Factory = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Keeps a supervised task running. Dropping it drops the future, without a restart.
#[derive(Debug)]
#[must_use = "the task ends when this is dropped"]
pub struct SupervisedTask {
    _stop: oneshot::Sender<()>,
}

/// A future to supervise.
pub(super) struct Task {
    name: &'static str,
    make: Factory,
    /// Completes when the [`SupervisedTask`] is dropped.
    stopped: oneshot::Receiver<()>,
}

impl Task {
    /// Creates both ends, like a channel: the task for the tree, and its guard for the caller.
    pub(super) fn new<F>(
        name: &'static str,
        make: impl Fn() -> F + Send + Sync + 'static,
    ) -> (Self, SupervisedTask)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (stop, stopped) = oneshot::channel();
        let make: Factory = Arc::new(move || make().boxed());
        (Self { name, make, stopped }, SupervisedTask { _stop: stop })
    }
}

/// Runs one [`Task`], and restarts it after failures.
pub(super) struct TaskActor;

impl Actor for TaskActor {
    type Msg = NoMessage;
    type State = Task;
    type Arguments = Task;

    async fn pre_start(
        &self,
        _: ActorRef<NoMessage>,
        task: Task,
    ) -> Result<Task, ActorProcessingErr> {
        Ok(task)
    }

    /// The actor has no messages, so it works here. A kill interrupts this hook.
    async fn post_start(
        &self,
        me: ActorRef<NoMessage>,
        task: &mut Task,
    ) -> Result<(), ActorProcessingErr> {
        tokio::select! {
            biased;
            _ = &mut task.stopped => {}
            () = run_with_restarts(task.name, &task.make) => {}
        }
        me.stop(None);
        Ok(())
    }
}

/// Runs until it is dropped.
async fn run_with_restarts(name: &'static str, make: &Factory) {
    let mut failures = Failures::default();
    loop {
        let begun = Instant::now();
        let cause = run_once(Arc::clone(make)).await;
        if begun.elapsed() >= HEALTHY_AFTER {
            failures = Failures::default();
        }
        let pause = failures.record().unwrap_or(PAUSE_MAX);
        error!(task = name, failures = failures.count(), cause, "a supervised task failed");
        tokio::time::sleep(pause).await;
    }
}

/// Runs one instance of the future, and returns why it ended.
async fn run_once(make: Factory) -> String {
    // The set catches a panic, and aborts the future when it is dropped.
    let mut running = JoinSet::new();
    running.spawn(async move { make().await });
    match running.join_next().await {
        Some(Err(panic)) => panic.to_string(),
        Some(Ok(())) | None => "it ended without an error".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(20);

    /// An instance of the future. It returns after a send, and panics after a drop.
    type Instance = oneshot::Sender<()>;

    struct Fixture {
        actor: ActorRef<NoMessage>,
        supervised: SupervisedTask,
        instances: mpsc::UnboundedReceiver<Instance>,
    }

    impl Fixture {
        async fn start() -> Self {
            let (started, instances) = mpsc::unbounded_channel();
            let (task, supervised) = Task::new("test", move || {
                let (instance, ended) = oneshot::channel();
                started.send(instance).unwrap();
                async move { ended.await.unwrap() }
            });
            let (actor, _) = Actor::spawn(None, TaskActor, task).await.unwrap();
            Self { actor, supervised, instances }
        }

        async fn next_instance(&mut self) -> Option<Instance> {
            soon(self.instances.recv()).await
        }
    }

    async fn soon<T>(future: impl Future<Output = T>) -> T {
        tokio::time::timeout(PATIENCE, future).await.unwrap()
    }

    #[tokio::test]
    async fn a_task_restarts_after_a_panic() {
        let mut fixture = Fixture::start().await;
        drop(fixture.next_instance().await);
        assert!(fixture.next_instance().await.is_some());
    }

    #[tokio::test]
    async fn a_task_restarts_after_it_has_returned() {
        let mut fixture = Fixture::start().await;
        fixture.next_instance().await.unwrap().send(()).unwrap();
        assert!(fixture.next_instance().await.is_some());
    }

    #[tokio::test]
    async fn a_task_that_keeps_failing_is_still_restarted() {
        let mut fixture = Fixture::start().await;
        for _ in 0..6 {
            fixture.next_instance().await.unwrap().send(()).unwrap();
        }
        assert!(fixture.next_instance().await.is_some());
    }

    #[tokio::test]
    async fn dropping_the_guard_ends_the_task_without_a_restart() {
        let mut fixture = Fixture::start().await;
        let mut instance = fixture.next_instance().await.unwrap();
        drop(fixture.supervised);
        soon(instance.closed()).await;
        assert!(soon(fixture.instances.recv()).await.is_none());
    }

    #[tokio::test]
    async fn killing_the_actor_drops_the_future() {
        let mut fixture = Fixture::start().await;
        let mut instance = fixture.next_instance().await.unwrap();
        fixture.actor.kill();
        soon(instance.closed()).await;
    }
}

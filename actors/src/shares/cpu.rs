//! A tenant's share of the CPU. The threads of the runtime serve all tenants, and cannot interrupt a long step.
//!
//! So work that has turned out to be large takes each further step on a thread of its own, and only a few such steps of
//! one tenant run at a time. A turn is never held across a wait, so it refuses nothing and blocks no other work.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use protocol::TenantId;
use raft::boxed;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use super::{Pool, share_of_cores};

/// Work that has computed for longer is large.
const SMALL_MAX: Duration = Duration::from_millis(10);
const SMALL_BYTES_MAX: usize = 1 << 20;
/// Steps of all tenants at a time. Each takes one of the runtime's 512 threads for blocking work.
const STEPS_MAX: usize = 64;
/// After this wait, a step runs without a turn.
const TURN_WAIT: Duration = Duration::from_secs(5);

static TURNS: LazyLock<Pool> = LazyLock::new(|| Pool::new("cpu", STEPS_MAX, share_of_cores() / 2));

thread_local! {
    /// Set by the step that runs on this thread.
    static IS_LARGE: Cell<bool> = const { Cell::new(false) };
}

/// Runs work within the share of its tenant, which may become known meanwhile. Also returns the time in which the work
/// was not waiting.
pub async fn in_turns<F: Future>(
    tenant: impl Fn() -> Option<TenantId>,
    work: F,
) -> (F::Output, Duration) {
    let mut steps = Steps { work: pin!(work), busy: Duration::ZERO };
    let small = poll_fn(|context| {
        IS_LARGE.set(false);
        if let Poll::Ready(output) = steps.take(context) {
            return Poll::Ready(Ok(output));
        }
        let is_large = IS_LARGE.get() || steps.busy > SMALL_MAX;
        let large = is_large.then(&tenant).flatten().filter(|_| has_other_threads());
        large.map_or(Poll::Pending, |tenant| Poll::Ready(Err(tenant)))
    });
    let tenant = match small.await {
        Ok(output) => return (output, steps.busy),
        Err(tenant) => tenant,
    };
    loop {
        // Until the work wakes this task.
        futures::pending!();
        let _turn = TURNS.take(tenant, 1, TURN_WAIT).await;
        let step = poll_fn(|context| Poll::Ready(block_in_place(|| steps.take(context))));
        if let Poll::Ready(output) = step.await {
            return (output, steps.busy);
        }
    }
}

/// Makes the rest of the work in [`in_turns`] large, before its first long step.
#[boxed]
pub async fn step_aside() {
    IS_LARGE.set(true);
    tokio::task::yield_now().await;
}

/// Like [`in_turns`], for work that begins with a step over so many bytes, such as a copy or a hash.
pub async fn over_bytes<F: Future>(tenant: Option<TenantId>, bytes: usize, work: F) -> F::Output {
    let work = async {
        if bytes > SMALL_BYTES_MAX {
            step_aside().await;
        }
        work.await
    };
    in_turns(move || tenant, work).await.0
}

fn has_other_threads() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread
}

struct Steps<'a, F> {
    work: Pin<&'a mut F>,
    busy: Duration,
}

impl<F: Future> Steps<'_, F> {
    fn take(&mut self, context: &mut Context<'_>) -> Poll<F::Output> {
        // This clock costs no system call.
        let began = Instant::now();
        let polled = self.work.as_mut().poll(context);
        self.busy += began.elapsed();
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// Large work whose one step reports its begin, and then blocks its thread until the returned sender is dropped.
    fn block(tenant: u128, began: &mpsc::Sender<u128>) -> mpsc::Sender<()> {
        let (end, ended) = mpsc::channel();
        let began = began.clone();
        tokio::spawn(in_turns(move || Some(TenantId(tenant)), async move {
            step_aside().await;
            began.send(tenant).unwrap();
            ended.recv().unwrap_err();
        }));
        end
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_steps_of_a_tenant_take_turns_and_hold_up_no_other_work() {
        let share = share_of_cores() / 2;
        let (began, begins) = mpsc::channel();
        let mut running: Vec<_> = (0..share).map(|_| block(1, &began)).collect();
        assert_eq!(Vec::from_iter(begins.iter().take(share)), vec![1; share]);
        let _waiting = block(1, &began);
        let _of_another = block(2, &began);
        assert_eq!(begins.recv(), Ok(2));
        assert_eq!(tokio::spawn(async { 7 }).await.unwrap(), 7);
        assert_eq!(begins.try_recv().ok(), None);
        running.pop();
        assert_eq!(begins.recv(), Ok(1));
    }
}

//! A tenant's share of the CPU. The threads of the runtime serve all tenants, and cannot interrupt a long step.
//!
//! So after a long step, or when it announces one, work takes its next steps on a thread of its own. Only a few such
//! steps of one tenant run at a time. A turn is never held across a wait, so it refuses nothing.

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

const SHORT_STEP_MAX: Duration = Duration::from_millis(10);
/// After so many short steps, work returns to the shared threads: a change of thread costs more than a short step.
const STEPS_ASIDE: u8 = 16;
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
    let mut steps = Steps { work: pin!(work), busy: Duration::ZERO, aside: 0 };
    loop {
        let large = (steps.aside > 0).then(&tenant).flatten().filter(|_| has_other_threads());
        let polled = if let Some(tenant) = large {
            let _turn = TURNS.take(tenant, 1, TURN_WAIT).await;
            poll_fn(|context| Poll::Ready(block_in_place(|| steps.take(context)))).await
        } else {
            poll_fn(|context| Poll::Ready(steps.take(context))).await
        };
        if let Poll::Ready(output) = polled {
            return (output, steps.busy);
        }
        // Until the work wakes this task.
        futures::pending!();
    }
}

/// Announces to [`in_turns`] that one of the next steps is long.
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
    /// The number of steps that are still to run on a thread of their own.
    aside: u8,
}

impl<F: Future> Steps<'_, F> {
    fn take(&mut self, context: &mut Context<'_>) -> Poll<F::Output> {
        IS_LARGE.set(false);
        // This clock costs no system call.
        let began = Instant::now();
        let polled = self.work.as_mut().poll(context);
        let took = began.elapsed();
        self.busy += took;
        let is_large = IS_LARGE.get() || took > SHORT_STEP_MAX;
        self.aside = if is_large { STEPS_ASIDE } else { self.aside.saturating_sub(1) };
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

    #[test]
    fn work_returns_to_the_shared_threads_after_some_short_steps() {
        let work = pin!(std::future::pending::<()>());
        let mut steps = Steps { work, busy: Duration::ZERO, aside: STEPS_ASIDE };
        // A step can seem long on a busy machine.
        let is_back = (0..1_000).any(|_| {
            steps.take(&mut Context::from_waker(std::task::Waker::noop())).is_pending()
                && steps.aside == 0
        });
        assert!(is_back);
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

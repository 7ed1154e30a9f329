//! Limits the tests that run clusters at a time. More than one per two cores are slower than one after the other, and
//! run into time limits.

use std::cell::RefCell;
use std::num::NonZero;
use std::sync::{Arc, LazyLock, Weak};

use anyhow::Result;
use tokio::sync::{Semaphore, SemaphorePermit};

const CORES_PER_TEST: usize = 2;

static TURNS: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    Semaphore::new((cores / CORES_PER_TEST).max(1))
});

thread_local! {
    /// The turn of the test on this thread.
    static HELD: RefCell<Weak<Turn>> = const { RefCell::new(Weak::new()) };
}

pub type Turn = SemaphorePermit<'static>;

/// Waits for a turn. All clusters of one test share it, so that a test never waits for itself.
pub async fn take() -> Result<Arc<Turn>> {
    if let Some(held) = HELD.with_borrow(Weak::upgrade) {
        return Ok(held);
    }
    let turn = Arc::new(TURNS.acquire().await?);
    HELD.set(Arc::downgrade(&turn));
    Ok(turn)
}

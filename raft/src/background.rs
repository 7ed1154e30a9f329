//! Low-priority threads for slow work, so that requests and elections do not wait for the CPU.

use std::io;
use std::sync::OnceLock;

use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::warn;

/// Niceness of these threads, the same as for inference.
const NICENESS: i32 = 10;
/// Number of threads; further work is queued.
const THREADS: usize = 4;
/// Number of threads for the work of tenants. Their shares keep them below it, so none waits for another's work.
const TENANT_THREADS: usize = 512;
/// The largest input that is computed at the priority of requests.
const SMALL_BYTES_MAX: usize = 64 << 10;

/// Runs a computation over `bytes` of a tenant's data on a thread. A large one has a low priority, so that it leaves
/// the CPU to the small requests of other tenants.
pub fn compute<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    static RUNTIME: OnceLock<io::Result<Runtime>> = OnceLock::new();
    if bytes <= SMALL_BYTES_MAX {
        return spawn_blocking(work);
    }
    match RUNTIME.get_or_init(|| start("skep-compute", TENANT_THREADS)) {
        Ok(runtime) => runtime.spawn_blocking(work),
        Err(_) => spawn_blocking(work),
    }
}

/// Runs blocking work on a low-priority thread. It gets about a tenth of a busy core, and all of an idle one.
/// `work` must not hold a lock that a request waits for. If it panics, this returns an error.
pub(crate) async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    runtime()?.spawn_blocking(work).await.map_err(io::Error::other)
}

/// Runs work in the background without waiting for it. If the threads cannot be started, the work runs at once.
pub(crate) fn spawn_detached(work: impl FnOnce() + Send + 'static) {
    match runtime() {
        Ok(runtime) => drop(runtime.spawn_blocking(work)),
        Err(_) => work(),
    }
}

fn runtime() -> io::Result<&'static Runtime> {
    static THREADS_OF_ITS_OWN: OnceLock<io::Result<Runtime>> = OnceLock::new();
    let runtime = THREADS_OF_ITS_OWN.get_or_init(|| start("skep-background", THREADS)).as_ref();
    runtime.map_err(|error| io::Error::new(error.kind(), error.to_string()))
}

/// Creates a runtime of which only the threads for blocking work are used; idle threads end after some seconds.
fn start(name: &str, threads: usize) -> io::Result<Runtime> {
    let step_back = || {
        if let Err(error) = rustix::process::nice(NICENESS) {
            warn!(%error, "background work keeps its priority");
        }
    };
    Builder::new_current_thread()
        .thread_name(name)
        .max_blocking_threads(threads)
        .on_thread_start(step_back)
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_what_runs_in_the_background_steps_back() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let before = niceness();
        assert_eq!(run(niceness).await.unwrap(), (before + NICENESS).min(19));
        assert_eq!(niceness(), before);
        let blocking = spawn_blocking(niceness).await.unwrap();
        assert_eq!(blocking, before);
    }

    #[tokio::test]
    async fn only_a_large_computation_steps_back() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let before = niceness();
        assert_eq!(compute(SMALL_BYTES_MAX, niceness).await.unwrap(), before);
        let large = compute(SMALL_BYTES_MAX + 1, niceness).await.unwrap();
        assert_eq!(large, (before + NICENESS).min(19));
    }

    #[tokio::test]
    async fn a_panic_is_an_error_and_ends_nothing_else() {
        let panicked = run(|| -> u8 { panic!("on purpose") }).await;
        assert!(panicked.unwrap_err().to_string().contains("on purpose"));
        assert_eq!(run(|| 7).await.unwrap(), 7);
    }
}

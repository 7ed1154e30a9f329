//! The parser processes of this node. They start when they are needed and are reused.

use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use formats::process::{Parser, Request, Source};
use formats::{Item, Options, ReadError};
use protocol::TenantId;
use quick_cache::sync::Cache;
use serde::de::DeserializeOwned;
use tempfile::TempPath;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, mpsc};

/// Longest wait for a free process.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Tenants whose turns are counted.
const TENANTS_MAX: usize = 4_096;

/// Processes for one tenant: one for each core. At least two, so that one slow file does not hold up all others.
static TENANT_TURNS_MAX: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(2, usize::from).clamp(2, 8));
static TENANT_TURNS: LazyLock<Cache<TenantId, Arc<Semaphore>>> =
    LazyLock::new(|| Cache::new(TENANTS_MAX));
/// One more than a tenant can take.
static TURNS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(*TENANT_TURNS_MAX + 1));
static IDLE: Mutex<Vec<Parser>> = Mutex::new(Vec::new());

/// The content of a file.
#[derive(Debug)]
pub enum Content {
    Memory(Bytes),
    Disk(TempPath),
}

/// Runs a request that has one answer.
pub async fn call<T: DeserializeOwned + Send + 'static>(
    tenant: TenantId,
    request: Request,
    content: Bytes,
) -> Result<T, ReadError> {
    with_parser(tenant, move |parser| {
        parser.call(request, Source::Bytes(&content), &mut |_| ControlFlow::Continue(()))
    })
    .await
}

/// Reads the documents of a file, as fast as the receiver takes them. An error is the last message.
#[must_use]
pub fn read(
    tenant: TenantId,
    content: Content,
    options: Options,
) -> mpsc::Receiver<Result<Item, ReadError>> {
    let (items, receiver) = mpsc::channel(1);
    let errors = items.clone();
    let read = with_parser(tenant, move |parser| {
        let source = match &content {
            Content::Memory(bytes) => Source::Bytes(bytes),
            Content::Disk(path) => Source::Path(path),
        };
        let mut send = |item| {
            items.blocking_send(Ok(item)).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        };
        parser.call::<()>(Request::Documents(options), source, &mut send)
    });
    tokio::spawn(async move {
        if let Err(error) = read.await {
            // The caller may have stopped reading.
            let _ = errors.send(Err(error)).await;
        }
    });
    receiver
}

async fn with_parser<T: Send + 'static>(
    tenant: TenantId,
    work: impl FnOnce(&mut Parser) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let Ok(Some(turn)) = tokio::time::timeout(WAIT_MAX, take_turn(tenant)).await else {
        return Err(ReadError::Unavailable("all are busy".to_owned()));
    };
    let done = tokio::task::spawn_blocking(move || {
        let mut parser = idle().pop().unwrap_or_default();
        let outcome = work(&mut parser);
        idle().push(parser);
        // The thread holds the turn, because it goes on when the caller has gone.
        drop(turn);
        outcome
    });
    done.await.map_err(|error| ReadError::Unavailable(error.to_string()))?
}

async fn take_turn(tenant: TenantId) -> Option<(OwnedSemaphorePermit, SemaphorePermit<'static>)> {
    let new = || Ok::<_, ()>(Arc::new(Semaphore::new(*TENANT_TURNS_MAX)));
    let own = TENANT_TURNS.get_or_insert_with(&tenant, new).ok()?;
    Some((own.acquire_owned().await.ok()?, TURNS.acquire().await.ok()?))
}

fn idle() -> MutexGuard<'static, Vec<Parser>> {
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_busy_tenant_leaves_a_process_for_another() {
        let take = |tenant| take_turn(TenantId(tenant)).now_or_never().flatten();
        let held: Vec<_> = std::iter::from_fn(|| take(1)).collect();
        assert!(take(2).is_some());
        assert_eq!(held.len(), *TENANT_TURNS_MAX);
    }
}

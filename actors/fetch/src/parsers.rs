//! The parser processes of this node. They start when they are needed and are reused.

use std::io;
use std::ops::ControlFlow;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::files::Unread;
use base::grant::Grant;
use base::shares::{Busy, Pool, share_of_cores};
use bytes::Bytes;
use formats::ocr::{Recognition, Tesseract};
use formats::process::{Parser, Request, Source};
use formats::{Item, Options, ReadError};
use raft::boxed;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

mod temporary;

pub use temporary::{TemporaryFile, TemporaryWriter};

/// Longest wait for a free process.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The name of the pool of processes.
pub const POOL: &str = "parsers";

/// One process more than a tenant can take.
static TURNS: LazyLock<Pool> =
    LazyLock::new(|| Pool::new(POOL, share_of_cores() + 1, share_of_cores()));
static IDLE: Mutex<Vec<Parser>> = Mutex::new(Vec::new());

/// The content of a file.
#[derive(Debug)]
pub enum Content {
    Memory(Bytes),
    Disk(TemporaryFile),
}

impl Content {
    /// A copy of a part of the content.
    #[boxed]
    pub async fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        match self {
            Self::Memory(bytes) => {
                let part = bytes.get(offset as usize..).and_then(|rest| rest.get(..length));
                Ok(part.ok_or(io::ErrorKind::UnexpectedEof)?.to_vec())
            }
            Self::Disk(file) => file.read(offset, length).await,
        }
    }
}

/// Runs a request that has one answer.
pub async fn call<T: DeserializeOwned + Send + 'static>(
    grant: Grant,
    request: Request,
    content: Bytes,
) -> Result<T, ReadError> {
    with_parser(grant, move |parser| {
        parser.call(request, Source::Bytes(&content), &mut |_| ControlFlow::Continue(()))
    })
    .await
}

/// Reads the documents of a file, as fast as the receiver takes them. An error is the last message.
#[must_use]
pub fn read(
    grant: Grant,
    content: Content,
    options: Options,
) -> mpsc::Receiver<Result<Item, ReadError>> {
    let (items, receiver) = mpsc::channel(1);
    let errors = items.clone();
    let read = with_parser(grant, move |parser| {
        let source = match &content {
            Content::Memory(bytes) => Source::Bytes(bytes),
            Content::Disk(file) => file.source(),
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

/// Reads a scanned page. It takes no turn of the tenant, because the slots of the worker bound these calls.
#[boxed]
pub async fn recognize(
    grant: Grant,
    tesseract: Tesseract,
    file: Bytes,
    page: u32,
) -> Result<Recognition, ReadError> {
    in_process(grant, move |parser| parser.read_page(&tesseract, &file, page)).await
}

/// Unread parts as the API shows them.
#[must_use]
pub fn unread(parts: Vec<formats::Unread>) -> Vec<Unread> {
    parts.into_iter().map(|formats::Unread { part, reason }| Unread { part, reason }).collect()
}

async fn with_parser<T: Send + 'static>(
    grant: Grant,
    work: impl FnOnce(&mut Parser) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let turn = TURNS.take(grant.tenant(), 1, WAIT_MAX).await.map_err(|busy| match busy {
        Busy::Share { share, .. } => ReadError::ShareUsed(share),
        Busy::Pool { .. } => ReadError::Unavailable("all are busy".to_owned()),
    })?;
    let with_turn = move |parser: &mut Parser| {
        // The thread holds the turn, because it goes on when the caller has gone.
        let _turn = turn;
        work(parser)
    };
    in_process(grant, with_turn).await
}

async fn in_process<T: Send + 'static>(
    grant: Grant,
    work: impl FnOnce(&mut Parser) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let done = tokio::task::spawn_blocking(move || {
        let mut parser = idle().pop().unwrap_or_default();
        let began = std::time::Instant::now();
        let outcome = work(&mut parser);
        // The reader is another process, so the time for which the tenant has held it stands for its CPU time.
        base::tallies::spend_cpu(grant.tenant(), began.elapsed());
        idle().push(parser);
        outcome
    });
    done.await.map_err(|error| ReadError::Unavailable(error.to_string()))?
}

fn idle() -> MutexGuard<'static, Vec<Parser>> {
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

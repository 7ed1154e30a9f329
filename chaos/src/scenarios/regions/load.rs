//! Writers that store documents through fixed nodes, never repeat a request, and note what was acknowledged.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use client::documents::NewDocument;
use client::{Client, Credential, Retry, new_idempotency_key};
use launch::{Probe, until};
use tokio::task::JoinSet;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const LONG_EVERY: usize = 8;

/// An acknowledged write.
#[derive(Debug)]
pub(super) struct Ack {
    pub(super) id: String,
    pub(super) owner: String,
    pub(super) at: Instant,
}

pub(super) struct Load {
    pub(super) key: String,
    acks: Arc<Mutex<Vec<Ack>>>,
    writers: JoinSet<()>,
}

impl Load {
    /// Starts one writer for each node.
    pub(super) fn begin(
        urls: impl IntoIterator<Item = String>,
        key: &str,
        pace: Duration,
    ) -> Result<Self> {
        let mut load = Self { key: key.to_owned(), acks: Arc::default(), writers: JoinSet::new() };
        for url in urls {
            let client = Client::new(vec![url], Credential::key(key))?;
            let client = client.with_retry(Retry::NO_RETRY).with_timeout(ATTEMPT_TIMEOUT);
            load.writers.spawn(write(client, pace, Arc::clone(&load.acks)));
        }
        Ok(load)
    }

    /// Waits for a write, and returns when it was acknowledged.
    pub(super) async fn first(
        &self,
        wanted: impl Fn(&Ack) -> bool,
        within: Duration,
    ) -> Result<Instant> {
        let probe = async || {
            let at = locked(&self.acks).iter().find(|ack| wanted(ack)).map(|ack| ack.at);
            Ok(at.map_or_else(|| Probe::NotYet("none was acknowledged".to_owned()), Probe::Done))
        };
        Ok(until("a write in the promoted region", within, probe).await?)
    }

    /// All acknowledged writes, the oldest first.
    pub(super) async fn end(mut self) -> Vec<Ack> {
        self.writers.shutdown().await;
        std::mem::take(&mut locked(&self.acks))
    }
}

async fn write(client: Client, pace: Duration, acks: Arc<Mutex<Vec<Ack>>>) {
    loop {
        // Each text is new, so that each write has a blob of its own. The standby must fetch the long ones.
        let mut text = new_idempotency_key();
        if locked(&acks).len().is_multiple_of(LONG_EVERY) {
            text = tests::inline::too_long(&text);
        }
        if let Ok(stored) = client.create_document(&NewDocument::of(text)).await {
            let owner = stored.meta.owner.unwrap_or_default();
            locked(&acks).push(Ack { id: stored.body.id, owner, at: Instant::now() });
        }
        tokio::time::sleep(pace).await;
    }
}

fn locked(acks: &Mutex<Vec<Ack>>) -> MutexGuard<'_, Vec<Ack>> {
    acks.lock().unwrap_or_else(PoisonError::into_inner)
}

//! The writers of a run: each has a tenant, every shard has at least one of them, and they write through all nodes.

pub(crate) mod hammer;
pub(crate) mod steady;
mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use client::tenants::{NewTenant, unlimited};
use launch::Cluster;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinHandle;

pub(crate) use writer::{Writer, is_unknown};

use crate::history::RoundStats;

/// Number of shards of a new cluster.
const SHARDS: usize = 16;
/// Limit for the search. Tenants get random shards: with this many, a shard is empty in less than one of a million
/// runs.
const TENANTS_MAX: usize = 400;

/// Writers that are paused.
#[derive(Debug)]
pub(crate) struct Writers {
    pub(crate) writers: Vec<Writer>,
}

/// Writers that are running.
#[derive(Debug)]
pub(crate) struct Working {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Result<Writer>>>,
}

impl Writers {
    /// Creates tenants until every shard has one.
    pub(crate) async fn create(cluster: &Cluster, dice: &mut StdRng) -> Result<Writers> {
        let admin = cluster.admin()?;
        let mut writers: Vec<Writer> = Vec::new();
        let mut served = BTreeSet::new();
        for i in 0..TENANTS_MAX {
            let wanted = NewTenant {
                name: format!("tenant {i}"),
                plan: Some("professional".to_owned()),
                overrides: Some(unlimited()),
            };
            let made = admin.create_tenant(&wanted, &client::new_idempotency_key()).await?;
            let index = made.meta.index.as_deref().and_then(|index| index.split_once(':'));
            let shard = index.and_then(|(shard, _)| shard.parse().ok());
            let shard: u32 = shard.context("a new tenant came without Skep-Index")?;
            if served.insert(shard) {
                let dice = StdRng::seed_from_u64(dice.random());
                writers.push(Writer::new(cluster, made.body, shard, dice)?);
            }
            if served.len() == SHARDS {
                return Ok(Writers { writers });
            }
        }
        anyhow::bail!("{TENANTS_MAX} tenants reached only {} shards", served.len())
    }

    pub(crate) fn shards(&self) -> BTreeSet<u32> {
        self.writers.iter().map(Writer::shard).collect()
    }

    /// Starts all writers.
    pub(crate) fn begin(self, stats: &Arc<RoundStats>) -> Working {
        let stop = Arc::new(AtomicBool::new(false));
        let begin = |mut writer: Writer| {
            let (stop, stats) = (Arc::clone(&stop), Arc::clone(stats));
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    writer.write(&stats).await?;
                }
                Ok(writer)
            })
        };
        let tasks = self.writers.into_iter().map(begin).collect();
        Working { stop, tasks }
    }
}

impl Working {
    /// Pauses the writers. Each first settles the write that it has begun.
    pub(crate) async fn rest(self) -> Result<Writers> {
        self.stop.store(true, Ordering::Relaxed);
        let mut writers = Vec::new();
        for task in self.tasks {
            writers.push(task.await.context("a writer panicked")??);
        }
        Ok(Writers { writers })
    }

    /// Fails if a writer has ended with an error.
    pub(crate) fn ensure_writing(&self) -> Result<()> {
        let ended = self.tasks.iter().filter(|task| task.is_finished()).count();
        ensure!(ended == 0, "{ended} writers gave up");
        Ok(())
    }
}

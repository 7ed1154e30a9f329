//! Turns the configuration into the settings of a node's parts.

use std::path::Path;
use std::time::Duration;

use actors::outbound::{self, Outbound};
use actors::outbox::Outbox;
use actors::{blobs, cache};
use raft::node::Storage;
use raft::space::Space;

use crate::config::{self, Config};

pub(super) fn storage(config: &Config, data: &Path, space: &Space) -> Storage {
    let storage = &config.storage;
    Storage {
        data: data.to_owned(),
        log_bytes: u64::from(storage.checkpoint_log_mib.max(1)) << 20,
        every: Duration::from_secs(u64::from(storage.checkpoint_interval_s.max(1))),
        keep_entries: u64::from(storage.log_retained_entries),
        cache_bytes: usize::from(storage.cache_mib) << 20,
        space: space.clone(),
    }
}

pub(super) fn outbox(config: &Config) -> Outbox {
    let outbound = Outbound::new(outbound::Settings {
        allow: config.fetch.allow.clone(),
        timeout: Duration::from_secs(config.fetch.timeout_s.max(1).into()),
        bytes_max: usize::from(config.fetch.max_mib) << 20,
        host_rate: config.fetch.host_rate,
    });
    Outbox { outbound, dead_after: Duration::from_secs(config.outbox.dead_after_s.into()) }
}

pub(super) fn cache_settings(config: &Config, data: &Path, space: &Space) -> cache::Settings {
    let config::Cache { memory_mib, disk_mib, ttl_s } = config.cache;
    cache::Settings {
        memory_bytes: u64::from(memory_mib) << 20,
        disk_bytes: u64::from(disk_mib) << 20,
        ttl: Duration::from_secs(u64::from(ttl_s)),
        dir: data.join("cache"),
        space: space.clone(),
    }
}

pub(super) fn blob_settings(config: &Config) -> blobs::Settings {
    let config::Storage { blob_gc_interval_s, blob_scrub_interval_s, .. } = config.storage;
    let scrub_every = Duration::from_secs(blob_scrub_interval_s.into());
    blobs::Settings {
        sweep_every: Duration::from_secs(blob_gc_interval_s.max(1).into()),
        scrub_every: Some(scrub_every).filter(|every| !every.is_zero()),
    }
}

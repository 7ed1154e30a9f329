//! Small content travels in its log entry. It reaches the packs a moment after its response, and each start writes it
//! there again until a checkpoint has the entry.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, ensure};
use client::Client;

use crate::{Probe, READY_WITHIN, disk, until};

/// The largest blob in a log entry.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// A text with so many spaces behind it that it is stored before its entry.
pub fn too_long(text: &str) -> String {
    format!("{text}{}.", " ".repeat(INLINE_BYTES_MAX))
}

/// Whether the decrypted log of a node has a text.
pub fn is_in_log(data: &Path, text: &str) -> bool {
    let keys = disk::keys(data);
    disk::files(&data.join("wal")).iter().any(|(_, segment)| {
        memchr::memmem::find(&disk::entries(&keys, segment), text.as_bytes()).is_some()
    })
}

/// Waits until the packs of a node have a text, and returns the number of blobs with it.
pub async fn wait_packed(data: &Path, text: &str) -> Result<usize> {
    // A replica may look for missing blobs only once a minute.
    let packed = until("a blob in a pack", 2 * READY_WITHIN, async || {
        Ok(match disk::blobs_with(&data.join("blobs"), text.as_bytes()).len() {
            0 => Probe::NotYet(format!("{} lacks {text:?}", data.display())),
            blobs => Probe::Done(blobs),
        })
    });
    Ok(packed.await?)
}

/// Waits until the checkpoints of a node have all that it has applied. It needs a short
/// `storage.checkpoint_interval_s`.
pub async fn wait_checkpoints(admin: &Client) -> Result<()> {
    let applied = by_group(&admin.metrics().await?.body, "raft_applied_index");
    ensure!(!applied.is_empty(), "the metrics have no applied index");
    let written = until("the checkpoints", READY_WITHIN, async || {
        let saved = by_group(&admin.metrics().await?.body, "checkpoint_index");
        Ok(if applied.iter().all(|(group, index)| saved.get(group) >= Some(index)) {
            Probe::Done(())
        } else {
            Probe::NotYet(format!("{saved:?} of {applied:?}"))
        })
    });
    Ok(written.await?)
}

/// The value of a metric for each Raft group.
pub fn by_group(metrics: &str, name: &str) -> BTreeMap<u32, u64> {
    let prefix = format!("skep_{name}{{group=\"");
    let parse = |line: &str| -> Option<(u32, u64)> {
        let (group, value) = line.strip_prefix(&prefix)?.split_once("\"} ")?;
        Some((group.parse().ok()?, value.parse().ok()?))
    };
    metrics.lines().filter_map(parse).collect()
}

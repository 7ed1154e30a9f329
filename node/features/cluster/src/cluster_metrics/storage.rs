//! Metrics of data on disk and of snapshots for peers.

use actors::System;
use prometheus::core::Collector;
use prometheus::{Gauge, GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts};
use raft::syncs;

/// Metrics of checkpoints and blobs.
#[derive(Debug)]
pub(super) struct Storage {
    index: IntGaugeVec,
    rows: IntGaugeVec,
    age: GaugeVec,
    seconds: GaugeVec,
    bytes: IntGaugeVec,
    sent: IntCounterVec,
    taken: IntCounterVec,
    damage: IntCounter,
    blobs: IntGauge,
    blob_bytes: IntGauge,
    lost: IntGauge,
    free: IntGauge,
    full: IntGauge,
    sync: Gauge,
}

impl Storage {
    pub(super) fn new() -> Result<Self, prometheus::Error> {
        let whole = |name: &str, help: &str| IntGaugeVec::new(Opts::new(name, help), &["group"]);
        let exact = |name: &str, help: &str| GaugeVec::new(Opts::new(name, help), &["group"]);
        let count = |name: &str, help: &str| IntCounterVec::new(Opts::new(name, help), &["group"]);
        Ok(Self {
            index: whole("checkpoint_index", "Log index of the newest checkpoint")?,
            rows: whole("checkpoint_rows", "Rows of the state in the newest checkpoint")?,
            age: exact(
                "checkpoint_age_seconds",
                "Time since the checkpoint had every applied entry",
            )?,
            seconds: exact("checkpoint_seconds", "Duration of the last checkpoint")?,
            bytes: whole("checkpoint_bytes", "Bytes of rows in the last checkpoint")?,
            sent: count("raft_snapshots_sent_total", "Snapshots sent to peers")?,
            taken: count("raft_snapshots_installed_total", "Snapshots installed from peers")?,
            damage: IntCounter::new(
                "storage_corruptions_total",
                "Logs, checkpoints and blobs found damaged since the start",
            )?,
            blobs: IntGauge::new("blobs", "Blobs on disk")?,
            blob_bytes: IntGauge::new("blobs_size_bytes", "Size of blobs on disk")?,
            lost: IntGauge::new("storage_lost_content", "References to blobs that no replica has")?,
            free: IntGauge::new(
                "storage_free_bytes",
                "Free space on the disk of the data directory",
            )?,
            full: IntGauge::new("storage_full", "1 while less than the reserve is free")?,
            sync: Gauge::new(
                "storage_sync_seconds",
                "Median time of the last syncs of the log, or of the running one if it is longer",
            )?,
        })
    }

    pub(super) fn all(&self) -> [&dyn Collector; 14] {
        let Self {
            index,
            rows,
            age,
            seconds,
            bytes,
            sent,
            taken,
            damage,
            blobs,
            blob_bytes,
            lost,
            free,
            full,
            sync,
        } = self;
        [
            index, rows, age, seconds, bytes, sent, taken, damage, blobs, blob_bytes, lost, free,
            full, sync,
        ]
    }

    pub(super) fn fill(&self, system: &System) {
        self.damage.inc_by(system.host.damage().len() as u64 + system.blobs.corruptions());
        self.lost.set(system.blobs.lost().len() as i64);
        self.free.set(system.host.space().free().try_into().unwrap_or(i64::MAX));
        self.full.set(system.host.space().is_full().into());
        let median = syncs::LOG.median().unwrap_or_default();
        self.sync.set(median.max(syncs::LOG.running()).as_secs_f64());
        let (blobs, bytes) = system.blobs.held();
        self.blobs.set(blobs as i64);
        self.blob_bytes.set(bytes as i64);
        for group in system.host.groups() {
            let id = group.id().to_string();
            let (sent, taken) = group.snapshot_counts();
            self.sent.with_label_values(&[&id]).inc_by(sent);
            self.taken.with_label_values(&[&id]).inc_by(taken);
            let written = group.checkpoint();
            self.index.with_label_values(&[&id]).set(written.index as i64);
            self.rows.with_label_values(&[&id]).set(group.checkpoint_rows() as i64);
            self.bytes.with_label_values(&[&id]).set(written.bytes as i64);
            self.age.with_label_values(&[&id]).set(written.at.elapsed().as_secs_f64());
            self.seconds.with_label_values(&[&id]).set(written.took.as_secs_f64());
        }
    }
}

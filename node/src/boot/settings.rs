//! Turns the configuration into the settings of a node's parts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use actors::outbox::Outbox;
use actors::slots::Slots;
use actors::{cache, erasure, models};
use backup::BackupLocation;
use base::node_keys::NodeKeys;
use config::Config;
use fetch::extract::Renderer;
use fetch::outbound::{self, Outbound};
use formats::ocr::{NoTesseract, Tesseract};
use inference::process::Launch;
use raft::NodeHost;
use raft::node::Storage;
use raft::space::Space;
use tracing::{error, info, warn};

pub(super) fn storage(config: &Config, data: &Path, space: &Space, keys: &NodeKeys) -> Storage {
    let storage = &config.storage;
    Storage {
        data: data.to_owned(),
        log_bytes: u64::from(storage.checkpoint_log_mib.max(1)) << 20,
        every: Duration::from_secs(u64::from(storage.checkpoint_interval_s.max(1))),
        keep_entries: u64::from(storage.log_retained_entries),
        cache_bytes: usize::from(storage.cache_mib) << 20,
        keys: keys.keyring().clone(),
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
    Outbox {
        outbound,
        mailer: config.mail.mailer.clone(),
        dead_after: Duration::from_secs(config.outbox.dead_after_s.into()),
    }
}

pub(super) fn renderer(config: &Config) -> Option<Renderer> {
    let socket = &config.fetch.render_socket;
    let allows_same_user = config.fetch.render_as_same_user;
    (!socket.is_empty()).then(|| Renderer { socket: socket.into(), allows_same_user })
}

pub(super) fn cache_settings(config: &Config, data: &Path, host: &NodeHost) -> cache::Settings {
    let config::Cache { memory_mib, disk_mib, ttl_s } = config.cache;
    cache::Settings {
        memory_bytes: u64::from(memory_mib) << 20,
        disk_bytes: u64::from(disk_mib) << 20,
        ttl: Duration::from_secs(u64::from(ttl_s)),
        dir: data.join("cache"),
        space: host.space().clone(),
        keys: host.keys().clone(),
    }
}

pub(super) fn erasure_settings(config: &Config, data: &Path, keys: NodeKeys) -> erasure::Settings {
    let within = Duration::from_secs(config.storage.erase_within_s.max(1).into());
    erasure::Settings { data: data.to_owned(), keys, within }
}

/// A time that 0 turns off.
pub(super) fn unless_zero(seconds: u32) -> Option<Duration> {
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

pub(super) fn blob_settings(config: &Config) -> blobs::Settings {
    let config::Storage { blob_gc_interval_s, blob_scrub_interval_s, .. } = config.storage;
    blobs::Settings {
        sweep_every: Duration::from_secs(blob_gc_interval_s.max(1).into()),
        scrub_every: unless_zero(blob_scrub_interval_s),
    }
}

pub(super) fn backup_settings(config: &Config) -> backup::Settings {
    let config::Backup { parsed_location, interval_s, retained_backups, .. } = &config.backup;
    if let Some(Err(why)) = parsed_location.as_ref().map(BackupLocation::check) {
        // Not fatal: the file with the credentials may be created later, and clients should not wait for it.
        error!(%why, "backups cannot be made");
    }
    backup::Settings {
        to: parsed_location.clone(),
        region_to: config.backup.parsed_region_location.clone(),
        every: unless_zero(*interval_s),
        keep: *retained_backups as usize,
        root: config.encryption.root_keys.clone(),
    }
}

pub(super) fn model_settings(
    config: &Config,
    data: &Path,
    slots: &Slots,
) -> Result<models::Settings, &'static str> {
    /// 32 vectors of 4,096 dimensions have about 3 MB as JSON.
    const RESPONSE_BYTES_MAX: usize = 16 << 20;
    let inference = &config.inference;
    let library = Some(PathBuf::from(&inference.library));
    let launch = Launch {
        // The binary of this process, even if its file was replaced.
        command: vec!["/proc/self/exe".into(), "model-worker".into()],
        engine: inference.engine,
        library: library.filter(|path| !path.as_os_str().is_empty()),
        batch_limit: Duration::from_secs(u64::from(inference.batch_timeout_s.max(1))),
        batch_bytes: u64::from(inference.batch_mib.max(1)) << 20,
    };
    let outbound = Outbound::new(outbound::Settings {
        allow: config.fetch.allow.clone(),
        timeout: launch.batch_limit,
        bytes_max: RESPONSE_BYTES_MAX,
        host_rate: config.fetch.host_rate,
    });
    let url = Some(&inference.embeddings_endpoint).filter(|url| !url.is_empty());
    let endpoint = url.map(|url| {
        models::Endpoint::new(url, inference.embeddings_key.expose(), outbound).ok_or(
            "inference.embeddings_endpoint must be an http or https URL without a user or password",
        )
    });
    Ok(models::Settings {
        endpoint: endpoint.transpose()?,
        dir: data.join("models"),
        launch,
        slots: slots.settings().slots,
        memory_bytes: u64::from(inference.models_memory_mib) << 20,
    })
}

/// A node also works without the program for OCR.
pub(super) fn tesseract(config: &Config) -> Option<Tesseract> {
    let config::Ocr { program, languages } = &config.ocr;
    let report = |error: &NoTesseract| match error {
        NoTesseract::Program(_) => info!(%error, "this node does no OCR"),
        NoTesseract::Language(_) => warn!(%error, "this node does no OCR"),
    };
    (!program.is_empty()).then(|| Tesseract::find(program, languages).inspect_err(report).ok())?
}

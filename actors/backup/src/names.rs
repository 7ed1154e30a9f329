//! Object names in a backup location. All names of a cluster begin with its id, so that clusters can share a
//! location.

use protocol::{BackupId, ClusterId, Digest, TenantId};
use raft::backup::BackupFileId;

pub(super) fn folder(cluster: ClusterId, backup: BackupId) -> String {
    format!("{cluster}/{backup}")
}

pub(super) fn manifest(cluster: ClusterId, backup: BackupId) -> String {
    format!("{cluster}/{backup}/manifest.json")
}

/// Whether the backup has passed its check. Backups of earlier releases lack this object.
pub(super) fn check(cluster: ClusterId, backup: BackupId) -> String {
    format!("{cluster}/{backup}/check")
}

/// The reason why a backup has failed.
pub(super) fn failure(cluster: ClusterId, backup: BackupId) -> String {
    format!("{cluster}/{backup}/failure")
}

/// With its hash, so that a former leader cannot replace that of its successor.
pub(super) fn catalog(cluster: ClusterId, backup: BackupId, sha256: Digest) -> String {
    format!("{cluster}/{backup}/catalog-{sha256}")
}

pub(super) fn hash_of_catalog(file: &str) -> Option<Digest> {
    Digest::parse(file.strip_prefix("catalog-")?).ok()
}

pub(super) fn packs(cluster: ClusterId) -> String {
    format!("{cluster}/packs")
}

pub(super) fn journal(cluster: ClusterId) -> String {
    format!("{cluster}/journal")
}

pub(super) fn deleted(cluster: ClusterId) -> String {
    format!("{cluster}/deleted")
}

pub(super) fn group(BackupFileId { cluster, backup, group }: BackupFileId) -> String {
    format!("{cluster}/{backup}/group-{group}")
}

/// The list of a group's blobs.
pub(super) fn list(BackupFileId { cluster, backup, group }: BackupFileId) -> String {
    format!("{cluster}/{backup}/blobs-{group}")
}

/// The folder of the file with the keys of all backups.
pub(super) fn keys(cluster: ClusterId) -> String {
    format!("{cluster}/keys")
}

pub(super) fn blobs(cluster: ClusterId) -> String {
    format!("{cluster}/blobs")
}

/// Blobs are shared by all backups of a cluster.
pub(super) fn blob(cluster: ClusterId, tenant: TenantId, digest: Digest) -> String {
    format!("{cluster}/blobs/{tenant}/{digest}")
}

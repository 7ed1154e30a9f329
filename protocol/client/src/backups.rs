//! Backups of the whole cluster, for operators.

pub use api::backups::{BackupLoss, Begun};
pub use api::cluster::Resumed;
use serde::{Deserialize, Serialize};

use crate::lenient::text;
use crate::{Answer, Call, Client, ClientError, List};

/// The state of a backup.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Backup {
    pub id: String,
    /// `running`, `complete`, `failed`, `cut_off` or `damaged`.
    pub state: String,
    pub started_at: String,
    #[serde(default)]
    pub finished_at: Option<String>,
    /// Why the backup is not complete.
    #[serde(default)]
    pub reason: Option<String>,
    #[serde(default)]
    pub node: Option<String>,
    #[serde(default)]
    pub release: Option<String>,
    #[serde(default)]
    pub bytes: Option<u64>,
    #[serde(default)]
    pub blobs: Option<u64>,
    #[serde(default)]
    pub groups: Vec<BackupGroup>,
    /// Number of blobs that the backup lacks, because they were lost on every replica.
    #[serde(default)]
    pub lost_blobs: u64,
    /// The owners of these blobs, at most 1,000.
    #[serde(default)]
    pub lost: Vec<BackupLoss>,
}

impl Backup {
    /// Whether the backup has ended, complete or not.
    pub fn is_over(&self) -> bool {
        self.state != "running"
    }
}

/// The state of a Raft group in a backup.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct BackupGroup {
    #[serde(deserialize_with = "text")]
    pub shard: String,
    /// Last log index that the state contains.
    pub index: u64,
    pub term: u64,
    /// Digest of the state.
    pub digest: String,
    pub rows: u64,
    pub bytes: u64,
    pub sha256: String,
    pub blobs: u64,
    pub blob_bytes: u64,
}

impl Client {
    /// Starts a backup. A repetition with the same idempotency key returns the same backup.
    pub async fn begin_backup(&self, key: &str) -> Result<Answer<Begun>, ClientError> {
        self.json(Call::post("/admin/v1/backups").idempotency_key(key.to_owned())).await
    }

    /// Lists the latest backups, newest first.
    pub async fn backups(&self) -> Result<Answer<List<Backup>>, ClientError> {
        self.json(Call::get("/admin/v1/backups")).await
    }

    pub async fn backup(&self, id: &str) -> Result<Answer<Backup>, ClientError> {
        self.json(Call::get("/admin/v1/backups").segment(id)).await
    }

    /// Lets a restored cluster send webhooks and callbacks and run schedules and watches.
    pub async fn resume_cluster(&self) -> Result<Answer<Resumed>, ClientError> {
        self.json(Call::post("/admin/v1/cluster/resume").idempotent()).await
    }
}

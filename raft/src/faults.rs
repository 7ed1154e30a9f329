//! The faults that a node has at the moment. The part that finds one sets it here; the log, the status of the cluster,
//! the doctor, the console and the alerts all show this list.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

/// Only the next mail would end a fault of the mail server, and this node may never send one.
const MAIL_FAULT_LASTS: Duration = Duration::from_secs(300);

/// The detail of each fault, and when it was last set. A process has one node.
static FAULTS: Mutex<BTreeMap<FaultKind, (String, Instant)>> = Mutex::new(BTreeMap::new());

/// The detail of each fault of a node, to be shown after its id: `its disk is slow`.
pub type Faults = BTreeMap<FaultKind, String>;

/// The kind of a fault. Nodes send it to each other, so a new kind goes to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FaultKind {
    Unreachable,
    DiskStalled,
    DiskSlow,
    DiskFilling,
    ClockRefused,
    ClockJump,
    TimeAhead,
    ReplicaStuck,
    RootKey,
    HttpCertificate,
    Mail,
    BackupLocation,
    NoBackup,
    Erasure,
    BackupKeys,
}

/// Whether something does not work, or works and needs a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Fail,
    Warn,
}

/// How a kind of fault is shown.
#[derive(Clone, Copy, Debug)]
pub struct Description {
    /// The name in the API and in metrics.
    pub name: &'static str,
    /// The topic in `skep cluster status` and `skep doctor`.
    pub topic: &'static str,
    pub severity: Severity,
    /// The cure, for an operator.
    pub hint: &'static str,
}

impl FaultKind {
    pub const ALL: [Self; 15] = [
        Self::Unreachable,
        Self::DiskStalled,
        Self::DiskSlow,
        Self::DiskFilling,
        Self::ClockRefused,
        Self::ClockJump,
        Self::TimeAhead,
        Self::ReplicaStuck,
        Self::RootKey,
        Self::HttpCertificate,
        Self::Mail,
        Self::BackupLocation,
        Self::NoBackup,
        Self::Erasure,
        Self::BackupKeys,
    ];

    #[must_use]
    #[rustfmt::skip]
    pub fn description(self) -> Description {
        use Severity::{Fail, Warn};
        let (name, topic, severity, hint) = match self {
            Self::Unreachable => ("unreachable", "network", Fail,
                "open the peer port in both directions, and check the address that the node advertises"),
            Self::DiskStalled => ("disk_stalled", "disks", Fail,
                "check the disk and the kernel's log; if it does not recover, stop the node and replace it"),
            Self::DiskSlow => ("disk_slow", "disks", Warn,
                "look for other users of the disk; `skep doctor --data DIR` measures it"),
            Self::DiskFilling => ("disk_filling", "disks", Warn,
                "enlarge the disk or delete content, before the node refuses new content"),
            Self::ClockRefused => ("clock_refused", "clocks", Fail,
                "correct the wrong clock with NTP; the node needs no restart"),
            Self::ClockJump => ("clock_jump", "time", Fail,
                "if the clocks are right, as after a long shutdown, run `skep cluster resume`; if not, correct them"),
            Self::TimeAhead => ("time_ahead", "time", Warn,
                "shard time never runs back, and loses 72 minutes a day; to undo it, restore an earlier backup"),
            Self::ReplicaStuck => ("replica_stuck", "lag", Warn,
                "if its disk was set back to a snapshot, remove the node and join a new one; else check its disk"),
            Self::RootKey => ("root_key", "encryption", Fail,
                "do not restart the node: put the key or the token back; for a lost key, see \"You are paged\" in the manual"),
            Self::HttpCertificate => ("http_certificate", "certificates", Warn,
                "put a valid certificate and its key into the files of http.tls; the node reads them by itself"),
            Self::Mail => ("mail", "mail", Warn,
                "check mail.url, mail.from and the log of the mail server"),
            Self::BackupLocation => ("backup_location", "backups", Fail,
                "give every node the same backup.location: one shared mount, or a bucket"),
            Self::NoBackup => ("no_backup", "backups", Warn,
                "run `skep cluster backup --wait`; every node needs the same backup.location"),
            Self::Erasure => ("erasure", "encryption", Warn,
                "remove the cause; the node tries again by itself, and erasures wait for it"),
            Self::BackupKeys => ("backup_keys", "backups", Fail,
                "put the old root key back; if it is lost, move the backups away and run `skep cluster backup --wait`"),
        };
        Description { name, topic, severity, hint }
    }

    /// Whether the fault is one of the whole cluster, whichever nodes notice it.
    #[must_use]
    pub fn is_of_cluster(self) -> bool {
        matches!(self, Self::ClockJump | Self::NoBackup | Self::BackupKeys)
    }
}

/// Sets a fault of this node, or ends it with `None`. Only its beginning and its end are logged.
pub fn set(kind: FaultKind, detail: Option<String>) {
    let before = match &detail {
        Some(detail) => current().insert(kind, (detail.clone(), Instant::now())),
        None => current().remove(&kind),
    };
    let Description { name: fault, severity, hint, .. } = kind.description();
    match (before, detail, severity) {
        (None, Some(detail), Severity::Fail) => error!(fault, detail, hint, "fault found"),
        (None, Some(detail), Severity::Warn) => warn!(fault, detail, hint, "fault found"),
        (Some(_), None, _) => info!(fault, "fault ended"),
        (None, None, _) | (Some(_), Some(_), _) => {}
    }
}

/// The faults of this node.
#[must_use]
pub fn own() -> Faults {
    current().iter().map(|(&kind, (detail, _))| (kind, detail.clone())).collect()
}

fn current() -> MutexGuard<'static, BTreeMap<FaultKind, (String, Instant)>> {
    let mut faults = FAULTS.lock().unwrap_or_else(PoisonError::into_inner);
    faults.retain(|&kind, (_, at)| kind != FaultKind::Mail || at.elapsed() < MAIL_FAULT_LASTS);
    faults
}

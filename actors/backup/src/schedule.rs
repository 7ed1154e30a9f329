//! The work on backups that no request starts: the schedule, and the check that the location is usable and shared.

use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use base::root_key::RootKeyError;
use protocol::BackupId;
use protocol::nodes::Command;
use protocol::versions::ProtocolRange;
use raft::faults::{self, FaultKind};
use tokio::time::MissedTickBehavior;
use tracing::warn;

use super::error::BackupReadError;
use super::history::{Found, Stage};
use super::keys::KeyFile;
use super::{
    BackupError, BackupLocation, Backups, LeaderRequest, LeaderResponse, began_ms, new_id,
};

/// Number of checks of the schedule in one backup interval. The time between two checks stays within the limits
/// below.
const CHECKS_PER_INTERVAL: u32 = 10;
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// A backup that is dated further ahead was made by a wrong clock, and does not delay the next one.
pub(super) const AHEAD_MAX_MS: u64 = 60_000;
/// Intervals of the check of the location. Each request to a bucket costs money.
const DIRECTORY_INTERVAL: Duration = Duration::from_secs(10);
const BUCKET_INTERVAL: Duration = Duration::from_secs(45);
const LOCATION_TIMEOUT: Duration = Duration::from_secs(40);
/// A younger cluster without a location is not reported: it may be a trial.
const WITHOUT_LOCATION_MAX_MS: u64 = 86_400_000;

impl Backups {
    /// Makes backups at the configured interval while this node leads the meta group.
    pub(crate) async fn schedule(self) {
        let Some(every) = self.inner.settings.every.filter(|_| self.has_place()) else { return };
        let mut looks = tokio::time::interval(
            (every / CHECKS_PER_INTERVAL).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX),
        );
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            looks.tick().await;
            self.take_over().await;
            if !self.leads() || self.inner.running().is_some() {
                continue;
            }
            match self.newest().await {
                Ok(Some(newest)) if !is_due(began_ms(newest), clock::now().0, every) => {}
                Ok(_) => {
                    // The entry gives the backup a later place in the log than all before it.
                    if self.inner.host.propose_meta(Command::DigestMarker).await.is_ok() {
                        self.begin(new_id());
                    }
                }
                Err(error) => {
                    // It is unknown whether a backup is due, but none can be made now.
                    metrics().backup.failures.inc();
                    warn!(%error, "backup location cannot be read");
                }
            }
        }
    }

    /// Reports a location that this node cannot read or does not share, and a cluster without a usable backup.
    pub(crate) async fn watch_location(self) {
        let is_bucket = matches!(self.inner.settings.to, Some(BackupLocation::Bucket(_)));
        loop {
            tokio::time::sleep(if is_bucket { BUCKET_INTERVAL } else { DIRECTORY_INTERVAL }).await;
            let newest = tokio::time::timeout(LOCATION_TIMEOUT, self.shared_newest()).await;
            let problem = match &newest {
                Ok(Ok(_)) => None,
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("backup.location does not answer".to_owned()),
            };
            faults::set(FaultKind::BackupLocation, problem);
            let has_none = matches!(newest, Ok(Ok(None)));
            faults::set(FaultKind::NoBackup, self.lack_of_backups().filter(|_| has_none));
            let has_some = matches!(newest, Ok(Ok(Some(_))));
            let locked = if has_some && self.leads() {
                tokio::time::timeout(LOCATION_TIMEOUT, self.why_locked()).await.ok().flatten()
            } else {
                None
            };
            faults::set(FaultKind::BackupKeys, locked);
        }
    }

    /// Why the root key does not open the keys of the backups. An outage of its service is a fault of its own.
    async fn why_locked(&self) -> Option<String> {
        let store = self.store().await.ok()?;
        let cluster = self.cluster().ok()?;
        let error = KeyFile::read(&store, cluster, &self.inner.settings.root).await.err()?;
        let BackupReadError::RootKey(why) = error else { return None };
        let is_outage = matches!(why, RootKeyError::Unavailable(_));
        (!is_outage).then(|| format!("the backups cannot be restored: {why}"))
    }

    fn lack_of_backups(&self) -> Option<String> {
        if self.has_place() {
            return Some("the cluster has no complete backup yet".to_owned());
        }
        let map = self.inner.router.map()?;
        let since = map.nodes.values().map(|node| node.joined_at).min()?;
        let is_old = clock::now().ms_since(since) > WITHOUT_LOCATION_MAX_MS;
        is_old.then(|| "the cluster has no backup, because backup.location is not set".to_owned())
    }

    /// Like [`Self::newest`], but fails if the leader of the meta group finds another one, and so has another location.
    pub(super) async fn shared_newest(&self) -> Result<Option<BackupId>, BackupError> {
        let Some(map) = self.inner.router.map() else { return Ok(None) };
        let own = self.newest().await?;
        if self.leads() || map.protocol_version < ProtocolRange::HEALTH {
            return Ok(own);
        }
        let Ok(LeaderResponse::Newest(of_leader)) = self.to_leader(LeaderRequest::Newest).await
        else {
            return Ok(own);
        };
        // A backup may have ended meanwhile.
        if of_leader == own || self.newest().await? != own {
            return Ok(of_leader);
        }
        Err(if self.has_place() { BackupError::NotShared } else { BackupError::NoLocation })
    }

    /// The newest complete backup in the location of this node.
    pub(super) async fn newest(&self) -> Result<Option<BackupId>, BackupError> {
        if !self.has_place() {
            return Ok(None);
        }
        let store = self.store().await?;
        let cluster = self.cluster()?;
        for backup in self.inner.complete(&store, cluster).await?.into_iter().rev() {
            if Found::read(&store, cluster, backup).await?.stage == Stage::Complete {
                metrics().backup.seen(began_ms(backup));
                return Ok(Some(backup));
            }
        }
        Ok(None)
    }
}

fn is_due(newest_ms: u64, now_ms: u64, every: Duration) -> bool {
    now_ms >= newest_ms + every.as_millis() as u64 || newest_ms > now_ms + AHEAD_MAX_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_due_after_its_interval_and_after_one_from_the_future() {
        let due = |newest_s: u64| is_due(newest_s * 1000, 1_000_000, Duration::from_secs(100));
        assert_eq!([900, 901, 1_060, 1_061].map(due), [true, false, false, true]);
    }
}

//! Reports to the owners which API keys this node has used. A key is reported once for each minute in which it was
//! used, and the keys of a shard share one log entry a minute.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use protocol::keys::{USED_KEYS_MAX, UsedKey};
use protocol::versions::ProtocolRange;
use protocol::{GroupId, KeyId, TenantId, Time};

use super::table::KEYS_MAX;
use super::{KeyCache, clock};

/// Interval between two reports for one shard.
const REPORT_INTERVAL_US: u64 = 60_000_000;

/// Uses that were not reported yet.
#[derive(Debug, Default)]
pub(super) struct Uses {
    shards: Mutex<BTreeMap<GroupId, ShardUses>>,
}

/// The unreported key uses of one shard, and the time of its next report.
#[derive(Debug, Default)]
struct ShardUses {
    /// The minute of the last use. At most [`KEYS_MAX`].
    keys: BTreeMap<(TenantId, KeyId), Time>,
    next_report_us: u64,
}

impl Uses {
    fn shards(&self) -> MutexGuard<'_, BTreeMap<GroupId, ShardUses>> {
        self.shards.lock().unwrap_or_else(|_| std::process::abort())
    }

    /// Whether every use is reported.
    pub(super) fn is_empty(&self) -> bool {
        self.shards().values().all(|shard| shard.keys.is_empty())
    }

    fn add(&self, group: GroupId, used: impl IntoIterator<Item = UsedKey>) {
        let mut shards = self.shards();
        let keys = &mut shards.entry(group).or_default().keys;
        for UsedKey { tenant, key, at } in used {
            if keys.len() < KEYS_MAX {
                let last = keys.entry((tenant, key)).or_default();
                *last = at.max(*last);
            }
        }
    }

    /// Takes the uses of the shards whose next report is due.
    fn take_due(&self, now_us: u64) -> Vec<(GroupId, Vec<UsedKey>)> {
        let mut due = Vec::new();
        for (&group, shard) in self.shards().iter_mut() {
            if shard.keys.is_empty() || now_us < shard.next_report_us {
                continue;
            }
            let first = std::iter::from_fn(|| shard.keys.pop_first()).take(USED_KEYS_MAX);
            due.push((
                group,
                first.map(|((tenant, key), at)| UsedKey { tenant, key, at }).collect(),
            ));
            // The rest of many keys follows at once.
            if shard.keys.is_empty() {
                shard.next_report_us = now_us + REPORT_INTERVAL_US;
            }
        }
        due
    }
}

impl KeyCache {
    /// Reports the keys that were used, in the background. If the owner does not answer, they stay for the next report.
    pub(super) fn report_uses(&self) {
        let map = self.inner.router.get().and_then(|router| router.map());
        if map.is_none_or(|map| map.protocol_version < ProtocolRange::CALLERS) {
            return;
        }
        let now_us = clock::boot_us();
        let now = clock::now();
        for key in self.inner.table.find(|key| key.has_new_use(now_us, now)) {
            let at = key.take_use(now_us, now);
            let used = UsedKey { tenant: key.tenant.id, key: key.key, at };
            self.inner.uses.add(key.lease.group, [used]);
        }
        for (group, used) in self.inner.uses.take_due(now_us) {
            let key_cache = self.clone();
            tokio::spawn(async move {
                let command = protocol::Command::KeysUsed(used.clone());
                if let Err(error) = key_cache.propose(group, command).await {
                    tracing::debug!(%group, %error, "last uses of keys not reported yet");
                    key_cache.inner.uses.add(group, used);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: GroupId = GroupId(3);

    fn used(key: u32, minute: u64) -> UsedKey {
        UsedKey { tenant: TenantId(1), key: KeyId(key), at: Time(minute * 60_000) }
    }

    #[test]
    fn the_keys_of_a_shard_are_reported_together_once_a_minute() {
        let uses = Uses::default();
        uses.add(SHARD, [used(2, 5), used(1, 5)]);
        assert_eq!(uses.take_due(7), [(SHARD, vec![used(1, 5), used(2, 5)])]);
        assert!(uses.is_empty());
        uses.add(SHARD, [used(1, 7)]);
        // A report that failed brings back an older use.
        uses.add(SHARD, [used(1, 5), used(2, 5)]);
        assert_eq!(uses.take_due(6 + REPORT_INTERVAL_US), []);
        let next = uses.take_due(7 + REPORT_INTERVAL_US);
        assert_eq!(next, [(SHARD, vec![used(1, 7), used(2, 5)])]);
    }

    #[test]
    fn many_keys_are_reported_in_parts_without_a_pause() {
        let uses = Uses::default();
        uses.add(SHARD, (0..USED_KEYS_MAX as u32 + 1).map(|key| used(key, 5)));
        let lengths = [0, 1, 2].map(|now_us| uses.take_due(now_us).first().map(|due| due.1.len()));
        assert_eq!(lengths, [Some(USED_KEYS_MAX), Some(1), None]);
    }
}

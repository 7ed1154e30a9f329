//! Wakes the open streams of this node when their feeds grow. One loop reads the ends of the feeds for all streams of a
//! shard, so a stream without events does no work of its own.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::shares::{Permit, Pool};
use protocol::feed::ENDS_MAX;
use protocol::{GroupId, TenantId};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use web::app::App;
use web::error::{Code, Problem};
use web::query::Consistency;
use web::reads;

/// Most open streams on a node: in total, and of one tenant.
const STREAMS_MAX: usize = ENDS_MAX;
const STREAMS_OF_TENANT_MAX: usize = 1_024;
/// Longest time until a new event is noticed.
const INTERVAL: Duration = Duration::from_millis(200);
/// If the replica on this node is older, the owner is asked.
const STALENESS_MAX: Duration = Duration::from_secs(1);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// After this time without contact to a shard its streams end, so that their clients try another node.
const LOST_AFTER: Duration = Duration::from_secs(10);

/// The tenants with open streams on this node.
#[derive(Debug)]
pub struct Listeners {
    /// The number of each tenant's newest event. A sender that is dropped ends its streams.
    ends: Mutex<HashMap<TenantId, watch::Sender<u64>>>,
    joined: Notify,
    places: Pool,
}

impl Default for Listeners {
    fn default() -> Self {
        let places = Pool::new("feed_streams", STREAMS_MAX, STREAMS_OF_TENANT_MAX);
        Self { ends: Mutex::default(), joined: Notify::new(), places }
    }
}

impl Listeners {
    /// A place for one more stream of a tenant.
    pub fn enter(&self, tenant: TenantId) -> Result<Permit, Problem> {
        Ok(self.places.try_take(tenant, 1)?)
    }

    /// Follows the number of a tenant's newest event. It may lag behind.
    pub(crate) fn listen(&self, tenant: TenantId) -> watch::Receiver<u64> {
        let end = self.ends().entry(tenant).or_default().subscribe();
        self.joined.notify_one();
        end
    }

    fn tenants(&self) -> Vec<TenantId> {
        let mut ends = self.ends();
        ends.retain(|_, end| !end.is_closed());
        ends.keys().copied().collect()
    }

    fn publish(&self, tenants: &[TenantId], newest: &[u64]) {
        let ends = self.ends();
        for (end, &newest) in
            tenants.iter().zip(newest).filter_map(|(it, newest)| Some((ends.get(it)?, newest)))
        {
            end.send_if_modified(|known| std::mem::replace(known, newest) != newest);
        }
    }

    fn ends(&self) -> MutexGuard<'_, HashMap<TenantId, watch::Sender<u64>>> {
        self.ends.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state of the loop for one shard.
struct Shard {
    is_being_read: bool,
    answered_at: Instant,
}

/// Runs the loop until the future is dropped.
pub(crate) async fn run(app: App) {
    let Ok(listeners) = app.feature::<Listeners>() else { return };
    let mut shards = BTreeMap::<GroupId, Shard>::new();
    let mut reads = JoinSet::<(GroupId, bool)>::new();
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        ticks.tick().await;
        while let Some(Ok((group, has_answered))) = reads.try_join_next() {
            let Some(shard) = shards.get_mut(&group) else { continue };
            shard.is_being_read = false;
            if has_answered {
                shard.answered_at = Instant::now();
            }
        }
        let Ok(map) = app.map() else { continue };
        let mut listened = BTreeMap::<GroupId, Vec<TenantId>>::new();
        for tenant in listeners.tenants() {
            listened.entry(map.shard_of(tenant)).or_default().push(tenant);
        }
        shards.retain(|group, _| listened.contains_key(group));
        if listened.is_empty() {
            listeners.joined.notified().await;
        }
        for (group, tenants) in listened {
            let new = || Shard { is_being_read: false, answered_at: Instant::now() };
            let shard = shards.entry(group).or_insert_with(new);
            if shard.answered_at.elapsed() > LOST_AFTER {
                listeners.ends().retain(|&tenant, _| map.shard_of(tenant) != group);
                shards.remove(&group);
            } else if !std::mem::replace(&mut shard.is_being_read, true) {
                let app = app.clone();
                reads.spawn(async move { (group, read_ends(&app, group, tenants).await.is_ok()) });
            }
        }
    }
}

async fn read_ends(app: &App, group: GroupId, tenants: Vec<TenantId>) -> Result<(), Problem> {
    let listeners = app.feature::<Listeners>()?;
    for consistency in [Consistency::Stale, Consistency::Linearizable] {
        let read = app.fetch_with(reads::feed_ends(group, tenants.clone()), consistency);
        let ends = timeout(ANSWER_WITHIN, read).await.map_err(|_| Code::Deadline)??;
        listeners.publish(&tenants, &ends.value);
        if ends.served.staleness.is_none_or(|age| age <= STALENESS_MAX) {
            break;
        }
    }
    Ok(())
}

//! Decides when the files of a node are written anew: once to encrypt those of an earlier release, twice in the time
//! within which deleted content must leave them, and for orders. Orders that wait together share one pass.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::erasure::{Order, Work};
use protocol::versions::ProtocolRange;
use raft::faults::{self, FaultKind};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::Erasure;
use super::files::{FileError, STORES, Tenants};

/// Longest time between two looks at the clock, which may jump.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// It doubles with each failure in a row, because each attempt writes the healthy checkpoints again.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// A node rests after a pass for as long as it took, so that orders cannot keep its disk busy, but no longer than this.
const REST_MAX: Duration = Duration::from_secs(60);
/// Passes fail for a while when replicas move. Longer failures are reported.
const FAILING_MAX: Duration = Duration::from_secs(120);

impl Erasure {
    pub(super) async fn work(self) {
        // Until then an operator may go back to a release that cannot read encrypted files.
        let mut map = self.deps.host.map();
        let is_active = |version| version >= ProtocolRange::PROTECTION;
        let active =
            map.wait_for(|map| map.as_ref().is_some_and(|it| is_active(it.protocol_version)));
        if active.await.is_err() {
            return;
        }
        let mut with_new_key = BTreeSet::new();
        let mut failure_pause = FAILURE_PAUSE;
        let mut failing_since: Option<Instant> = None;
        loop {
            let began = Instant::now();
            // One kind of work that fails must not hold up the others.
            let outcomes = [
                Box::pin(self.encrypt_earlier_files()).await,
                Box::pin(self.erase_on_order()).await,
                Box::pin(self.erase_if_due()).await,
                Box::pin(self.rotate(&mut with_new_key)).await,
                self.wrap_again().await,
            ];
            let failure = outcomes.into_iter().find_map(Result::err).map(|why| why.to_string());
            let earlier = std::mem::replace(&mut self.state().failure, failure.clone());
            failing_since = failure.is_some().then(|| failing_since.unwrap_or(began));
            let is_lasting = failing_since.is_some_and(|since| since.elapsed() > FAILING_MAX);
            let detail = |why| format!("its files are not erased or encrypted: {why}");
            faults::set(FaultKind::Erasure, failure.as_ref().filter(|_| is_lasting).map(detail));
            if let Some(why) = &failure {
                if failure != earlier {
                    warn!(why, "files not erased or encrypted yet");
                }
                sleep(failure_pause).await;
                failure_pause =
                    (2 * failure_pause).min(REST_MAX).min(FAILURE_PAUSE + self.within() / 8);
                continue;
            }
            failure_pause = FAILURE_PAUSE;
            sleep(began.elapsed().min(REST_MAX).min(self.within() / 8)).await;
            let idle = self.due_in().await.min(IDLE_MAX);
            // Either way there may be work.
            let _ = timeout(idle, self.ordered.notified()).await;
        }
    }

    async fn encrypt_earlier_files(&self) -> Result<(), FileError> {
        let keys = &self.deps.settings.keys;
        if keys.progress().await.is_encrypted {
            return Ok(());
        }
        if keys.keyring().newest().is_none() {
            keys.add_key().await?;
        }
        self.encrypt(None).await?;
        keys.record(|progress| progress.is_encrypted = true).await?;
        info!("all files are encrypted");
        Ok(())
    }

    async fn due_in(&self) -> Duration {
        let last = self.deps.settings.keys.progress().await.erased_until;
        let now = base::clock::wall();
        // A time in the future is from a clock that was wrong.
        let since = if last > now { u64::MAX } else { now.ms_since(last) };
        (self.within() / 2).saturating_sub(Duration::from_millis(since))
    }

    async fn erase_if_due(&self) -> Result<(), FileError> {
        if !self.due_in().await.is_zero() {
            return Ok(());
        }
        let began = base::clock::wall();
        self.erase(None).await?;
        self.deps.settings.keys.record(|progress| progress.erased_until = began).await?;
        info!(took_ms = base::clock::wall().ms_since(began), "deleted content erased");
        Ok(())
    }

    async fn erase_on_order(&self) -> Result<(), FileError> {
        let orders = self.waiting(|order| order.work == Work::Erase);
        if !orders.is_empty() {
            let map = self.erase(tenants_of(&orders)).await?;
            self.report(&orders, &map, &STORES);
        }
        Ok(())
    }

    /// `with_new_key` has the orders for which an earlier attempt has made a key.
    async fn rotate(&self, with_new_key: &mut BTreeSet<Order>) -> Result<(), FileError> {
        let orders = self.waiting(|order| order.work == Work::Rotate && order.tenant.is_some());
        if orders.is_empty() {
            return Ok(());
        }
        if orders.iter().any(|order| !with_new_key.contains(order)) {
            self.deps.settings.keys.add_key().await?;
            with_new_key.extend(&orders);
        }
        raft::failpoint::hit("rotate-key");
        let map = self.encrypt(tenants_of(&orders)).await?;
        raft::failpoint::hit("rotate-done");
        with_new_key.clear();
        self.report(&orders, &map, &STORES);
        Ok(())
    }

    async fn wrap_again(&self) -> Result<(), FileError> {
        let orders = self.waiting(|order| order.work == Work::Rotate && order.tenant.is_none());
        if !orders.is_empty() {
            self.deps.settings.keys.wrap_again().await?;
            raft::failpoint::hit("rotate-done");
            self.report(&orders, &*self.current_map().await?, &["keys"]);
        }
        Ok(())
    }

    fn waiting(&self, is_wanted: impl Fn(&Order) -> bool) -> Vec<Order> {
        self.state().waiting.iter().copied().filter(is_wanted).collect()
    }
}

/// An order for the whole cluster covers all tenants.
fn tenants_of(orders: &[Order]) -> Tenants {
    orders.iter().map(|order| order.tenant).collect()
}

//! Shares one computation between requests for the same result. Invariant: a key has at most one computation at a
//! time. It ends with its result, with the request that runs it, or at its deadline, so that no request waits
//! forever.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::names::Key;

/// Registered computations of a node. Beyond it, every request computes by itself.
const FLIGHTS_MAX: usize = 65_536;

/// The computations that are registered on this node. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(super) struct SingleFlight {
    inner: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    flights: HashMap<Key, Flight>,
    newest: u64,
}

/// A computation in progress.
#[derive(Debug)]
struct Flight {
    number: u64,
    until: Instant,
    /// Dropped with the entry, which wakes the waiting requests. Created on demand, because most entries have none.
    ended: Option<watch::Sender<()>>,
}

/// Whether a request computes a result itself or waits for another request.
#[derive(Debug)]
pub(super) enum FlightRole {
    Compute(ComputeGuard),
    Follow(ResultWaiter),
    /// Compute without registration: the table is full.
    Full,
}

impl SingleFlight {
    /// Registers a computation until the deadline `until`, or returns a waiter for the current one.
    pub(super) fn enter(&self, key: Key, until: Instant) -> FlightRole {
        let mut state = self.state();
        let flight = state.flights.get_mut(&key);
        if let Some(flight) = flight.filter(|flight| flight.is_under_way()) {
            let ended = flight.ended.get_or_insert_with(|| watch::Sender::new(()));
            return FlightRole::Follow(ResultWaiter {
                ended: ended.subscribe(),
                until: flight.until,
            });
        }
        if state.flights.len() >= FLIGHTS_MAX {
            state.flights.retain(|_, flight| flight.is_under_way());
        }
        if state.flights.len() >= FLIGHTS_MAX {
            return FlightRole::Full;
        }
        state.newest += 1;
        let number = state.newest;
        state.flights.insert(key, Flight { number, until, ended: None });
        drop(state);
        FlightRole::Compute(ComputeGuard { flights: self.clone(), key, number })
    }

    /// Ends a computation: its result is stored or will not come.
    pub(super) fn end(&self, key: &Key) {
        self.state().flights.remove(key);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.inner.lock().unwrap_or_else(|_| std::process::abort())
    }
}

impl Flight {
    fn is_under_way(&self) -> bool {
        Instant::now() < self.until
    }
}

/// The right to compute a result. Dropping it ends the computation.
#[derive(Debug)]
pub(super) struct ComputeGuard {
    flights: SingleFlight,
    key: Key,
    number: u64,
}

impl ComputeGuard {
    /// Keeps the computation registered until its deadline or [`SingleFlight::end`], because it runs on another node.
    pub(super) fn detach(mut self) {
        // No computation has this number.
        self.number = 0;
    }
}

impl Drop for ComputeGuard {
    fn drop(&mut self) {
        let mut state = self.flights.state();
        if state.flights.get(&self.key).is_some_and(|flight| flight.number == self.number) {
            state.flights.remove(&self.key);
        }
    }
}

/// Waits for a result that another request computes.
#[derive(Debug)]
pub(super) struct ResultWaiter {
    ended: watch::Receiver<()>,
    until: Instant,
}

impl ResultWaiter {
    /// Returns when the computation has ended or its deadline has passed, and at `latest` in any case.
    pub(super) async fn wait(mut self, latest: Instant) {
        // No value is ever sent: the channel changes when it is dropped.
        let _ = timeout_at(latest.min(self.until), self.ended.changed()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const KEY: Key = Key([1; 32]);

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(5)
    }

    fn leads(entered: &FlightRole) -> bool {
        matches!(entered, FlightRole::Compute(_))
    }

    #[tokio::test]
    async fn one_leads_and_the_others_wait_for_its_end() {
        let flights = SingleFlight::default();
        let leader = flights.enter(KEY, soon());
        let FlightRole::Follow(follower) = flights.enter(KEY, soon()) else { panic!("two lead") };
        let waiting = tokio::spawn(follower.wait(soon()));
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        drop(leader);
        let waited = timeout_at(Instant::now() + Duration::from_secs(4), waiting).await;
        waited.expect("it waits for the time of the leader, which is gone").unwrap();
        assert!(leads(&flights.enter(KEY, soon())));
    }

    #[tokio::test]
    async fn the_next_leads_when_the_time_of_one_that_is_lost_is_over() {
        let flights = SingleFlight::default();
        let until = Instant::now() + Duration::from_millis(50);
        let FlightRole::Compute(lost) = flights.enter(KEY, until) else { panic!("nobody leads") };
        lost.detach();
        let FlightRole::Follow(follower) = flights.enter(KEY, soon()) else { panic!("two lead") };
        follower.wait(until + Duration::from_secs(60)).await;
        assert!((until..soon()).contains(&Instant::now()));
        let next = flights.enter(KEY, soon());
        assert!(leads(&next) && !leads(&flights.enter(KEY, soon())));
        flights.end(&KEY);
        assert!(leads(&flights.enter(KEY, soon())));
    }

    #[tokio::test]
    async fn a_leader_that_was_overtaken_ends_only_its_own_flight() {
        let flights = SingleFlight::default();
        let old = flights.enter(KEY, Instant::now());
        let new = flights.enter(KEY, soon());
        assert!(leads(&old) && leads(&new));
        drop(old);
        assert!(!leads(&flights.enter(KEY, soon())));
    }
}

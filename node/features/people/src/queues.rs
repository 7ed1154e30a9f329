//! Queues of requests by key, such as a client or an account. A few requests of a key run at a time, in the order of
//! their arrival.
//!
//! Invariant: the table has a row only for a key that has a request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::Digest;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use web::error::{Code, Problem};

/// Requests that wait or run: of all keys, and of one.
pub(crate) const PLACES_MAX: usize = 1024;
const KEY_PLACES_MAX: usize = 256;
/// Longest wait for a turn. A full queue of one client takes this long only on a node without idle CPU time.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(120);

/// One queue for each key.
#[derive(Debug)]
pub(crate) struct Queues {
    at_once: usize,
    table: Arc<Mutex<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    places: usize,
    rows: BTreeMap<Digest, Row>,
}

#[derive(Debug)]
struct Row {
    places: usize,
    turns: Arc<Semaphore>,
}

/// A place in a queue. It is given up when it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    key: Digest,
    turns: Arc<Semaphore>,
    table: Arc<Mutex<Table>>,
}

/// The right to run, until it is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    _permit: OwnedSemaphorePermit,
    _place: Place,
}

impl Queues {
    pub(crate) fn new(at_once: usize) -> Self {
        Self { at_once, table: Arc::default() }
    }

    /// 503 if the queue of the key or all queues together are full.
    pub(crate) fn join(&self, key: Digest) -> Result<Place, Problem> {
        let mut table = lock(&self.table);
        let of_key = table.rows.get(&key).map_or(0, |row| row.places);
        if table.places >= PLACES_MAX || of_key >= KEY_PLACES_MAX {
            return Err(overloaded());
        }
        table.places += 1;
        let empty = || Row { places: 0, turns: Arc::new(Semaphore::new(self.at_once)) };
        let row = table.rows.entry(key).or_insert_with(empty);
        row.places += 1;
        Ok(Place { key, turns: Arc::clone(&row.turns), table: Arc::clone(&self.table) })
    }
}

impl Place {
    pub(crate) async fn turn(self) -> Result<Turn, Problem> {
        let waited = tokio::time::timeout(WAIT_MAX, Arc::clone(&self.turns).acquire_owned()).await;
        let Ok(Ok(permit)) = waited else { return Err(overloaded()) };
        Ok(Turn { _permit: permit, _place: self })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut table = lock(&self.table);
        table.places -= 1;
        let Some(row) = table.rows.get_mut(&self.key) else { return };
        row.places -= 1;
        if row.places == 0 {
            table.rows.remove(&self.key);
        }
    }
}

pub(crate) fn overloaded() -> Problem {
    Problem::new(Code::Overloaded).detail("too many requests with a password are waiting")
}

fn lock(table: &Mutex<Table>) -> MutexGuard<'_, Table> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(queues: &Queues, key: u8) -> Vec<Place> {
        std::iter::from_fn(|| queues.join(Digest([key; 32])).ok()).collect()
    }

    #[test]
    fn a_key_gets_its_share_until_all_places_are_taken() {
        let queues = Queues::new(1);
        let places = [1, 2, 3, 4, 5].map(|key| fill(&queues, key));
        assert_eq!(places.each_ref().map(Vec::len), [256, 256, 256, 256, 0]);
    }

    #[test]
    fn dropped_places_leave_no_row() {
        let queues = Queues::new(1);
        drop(fill(&queues, 1));
        let table = lock(&queues.table);
        assert_eq!((table.places, table.rows.len()), (0, 0));
    }
}

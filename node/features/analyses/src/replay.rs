//! Runs observations through one source without a cluster, by the same code as requests. The benchmarks measure with it.

use std::convert::Infallible;

use api::analyses::Assessment;
use api::incidents::IncidentSummary;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use protocol::records::{Record, RecordId, RecordKey};
use protocol::webhooks::INCIDENT_OPENED;

use crate::sources::{Observation, TooManySeries};
use crate::tracker::{Records, Tracker};

/// A source in memory.
#[derive(Debug)]
pub struct Replay(Tracker<NoRecords>);

/// The outcome of one observation.
#[derive(Debug)]
pub struct Replayed {
    pub assessment: Assessment,
    /// The number of incidents that it has opened.
    pub opened: usize,
}

impl Default for Replay {
    fn default() -> Self {
        Self(Tracker::new(NoRecords, &RecordKey::constant("replay"), base::clock::now()))
    }
}

impl Replay {
    pub fn observe(&mut self, observation: &Observation) -> Result<Replayed, TooManySeries> {
        let judgement = self.0.judge(observation)?;
        let Some(Ok(filed)) = self.0.file(observation, judgement).now_or_never() else {
            unreachable!("a replay waits for no record")
        };
        let opened = self.0.events.drain(..).filter(|(kind, _)| *kind == INCIDENT_OPENED).count();
        Ok(Replayed { assessment: filed.assessment, opened })
    }

    /// All incidents, oldest first.
    #[must_use]
    pub fn incidents(&self) -> Vec<IncidentSummary> {
        self.0.changed_incidents()
    }
}

#[derive(Debug)]
struct NoRecords;

impl Records for NoRecords {
    type Error = Infallible;

    fn record(&self, _: RecordId) -> BoxFuture<'_, Result<Option<Record>, Infallible>> {
        Box::pin(async { Ok(None) })
    }

    fn has_incidents(&self) -> bool {
        true
    }

    fn unreadable(error: serde_json::Error) -> Infallible {
        unreachable!("a replay decodes no record: {error}")
    }
}

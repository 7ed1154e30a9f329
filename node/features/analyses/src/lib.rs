//! Anomalies in measurements, threats in events, and the incidents that they form.

use protocol::jobs::JobType;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod analyses;
mod incidents;
mod monitor;
mod replay;
mod routes;
pub mod sources;
mod tracker;
mod tuning;
mod workload;

pub use analyses::{Analyze, Optimize, StoredAnalysis, data};
pub use replay::{Replay, Replayed};
pub use tuning::{Method, Preferences, Tuning};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<StoredAnalysis>(Export::AsHistory, Erase::Kept)
        .collection::<incidents::StoredIncident>(Export::AsHistory, Erase::Kept)
        .collection::<sources::Source>(Export::Never, Erase::Kept)
        .collection::<sources::Windows>(Export::Never, Erase::Kept)
        .collection::<monitor::Monitor>(Export::Never, Erase::Kept)
        .collection::<workload::Receipt>(Export::Never, Erase::NoPersonalData)
        .timer(tracker::TIMERS)
        .workload(JobType::Analyze, &workload::Analyze)
}

fn operations() -> Operations {
    analyses::operations().merge(routes::operations())
}

//! Anomalies in measurements and threats in events.

use protocol::jobs::JobType;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod analyses;
pub mod sources;
mod tuning;
mod workload;

pub use analyses::{Analyze, Optimize, StoredAnalysis, data};
pub use tuning::{Method, Preferences, Tuning};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<StoredAnalysis>(Export::AsHistory, Erase::Kept)
        .collection::<sources::Source>(Export::Never, Erase::Kept)
        .collection::<workload::Receipt>(Export::Never, Erase::NoPersonalData)
        .workload(JobType::Analyze, &workload::Analyze)
}

fn operations() -> Operations {
    Operations::new().merge(analyses::operations())
}

//! Anomalies in measurements and threats in events.

use web::operations::Operations;

mod analyses;
mod tuning;

pub use analyses::{Analyze, Optimize, StoredAnalysis, data};
pub use tuning::{Method, Preferences, Tuning};

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new().merge(analyses::operations())
}

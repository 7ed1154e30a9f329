//! Anomalies in measurements and threats in events.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod analyses;
mod tuning;

pub use analyses::{Analyze, Optimize, StoredAnalysis, data};
pub use tuning::{Method, Preferences, Tuning};

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(analyses::routes())
}

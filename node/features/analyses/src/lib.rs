//! Anomalies in measurements and threats in events.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod analyses;

pub use analyses::{Analyze, StoredAnalysis, data};

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(analyses::routes())
}

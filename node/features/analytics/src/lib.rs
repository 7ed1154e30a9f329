//! Tables for analysts, and the service level.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod encoding;
mod exports;
mod service_level;
mod table;
mod tables;

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(exports::routes()).merge(service_level::routes())
}

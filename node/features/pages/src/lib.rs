//! The content of web pages and files: extraction, crawls and watches.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

pub mod crawls;
pub mod extract;
pub mod watches;

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(extract::routes()).merge(crawls::routes()).merge(watches::routes())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    vec![watches::portable()]
}

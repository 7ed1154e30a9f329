//! Routes for operators: nodes, their load, events, backups, models and the web console.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

pub mod autoscale;
pub mod backups;
mod cluster;
pub mod cluster_metrics;
pub mod console;
pub mod encryption;
mod events;
pub mod machine;
mod models;
mod nodes;
pub mod ready;
mod trust;

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .merge(autoscale::routes())
        .merge(models::routes())
        .merge(cluster::routes())
        .merge(events::routes())
        .merge(nodes::routes())
        .merge(trust::routes())
        .merge(backups::routes())
        .merge(encryption::routes())
}

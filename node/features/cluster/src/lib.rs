//! Routes for operators: nodes, their load, events, backups, models and the web console.

use web::operations::Operations;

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

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(autoscale::operations())
        .merge(models::operations())
        .merge(cluster::operations())
        .merge(events::operations())
        .merge(nodes::operations())
        .merge(trust::operations())
        .merge(backups::operations())
        .merge(encryption::operations())
}

//! Routes for operators: nodes, their load, events, backups, models and the web console.

use protocol::erasure::TenantDeletion;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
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

pub use cluster::INIT;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<encryption::Rotation>(Export::Never, Erase::NoPersonalData)
        .collection::<TenantDeletion>(Export::Never, Erase::NoPersonalData)
        .timer(encryption::TIMERS)
        .state(|start| {
            start.keep(encryption::Reports::default());
            Ok(())
        })
}

fn operations() -> Operations {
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

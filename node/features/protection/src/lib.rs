//! Erasure, retention, legal holds and the export of a tenant.

use actors::system::SupervisedTask;
use web::app::App;
use web::operations::Operations;
use web::sweep::Sweeper;

mod collections;
mod copies;
mod erasures;
mod export;
mod outcomes;
mod passes;
mod records;
mod retention;

pub use export::portable;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(erasures::operations())
        .merge(collections::operations())
        .merge(export::operations())
        .merge(records::operations())
}

/// Runs the erasures of the shards that this node owns, until the result is dropped. `facades` sweeps the records of
/// the crates above this one.
pub fn start_erasures(app: &App, facades: Sweeper) -> SupervisedTask {
    let for_task = app.clone();
    app.system.supervise("erasures", move || erasures::run(for_task.clone(), facades))
}

/// Like [`start_erasures`], for retention and for the copies of documents that were deleted without an erasure.
pub fn start_passes(app: &App, facades: Sweeper) -> SupervisedTask {
    let for_task = app.clone();
    app.system.supervise("deletions", move || passes::run(for_task.clone(), facades))
}

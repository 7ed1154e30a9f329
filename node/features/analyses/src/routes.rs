//! The routes of batches, sources and incidents.

use web::operations::Operations;

mod batches;
mod incidents;
mod sources;

pub(crate) fn operations() -> Operations {
    batches::operations().merge(sources::operations()).merge(incidents::operations())
}

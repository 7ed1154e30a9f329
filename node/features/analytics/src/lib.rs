//! Tables for analysts, and the service level.

use web::declaration::Declaration;
use web::operations::Operations;

mod encoding;
mod exports;
mod selection;
mod service_level;
mod table;
mod tables;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
}

fn operations() -> Operations {
    Operations::new().merge(exports::operations()).merge(service_level::operations())
}

//! Tables for analysts, and the service level.

use web::operations::Operations;

mod encoding;
mod exports;
mod service_level;
mod table;
mod tables;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new().merge(exports::operations()).merge(service_level::operations())
}

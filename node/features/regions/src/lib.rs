//! Regions: the routes that define them and promote a standby, and the relay that keeps requests in them.

use web::operations::Operations;

mod definitions;
mod promotion;
mod relay;
mod view;

pub use relay::{Inbox, relaying};

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new().merge(definitions::operations()).merge(promotion::operations())
}

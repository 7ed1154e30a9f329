//! Regions: the routes that define them and promote a standby, and the relay that keeps requests in them.

use web::declaration::Declaration;
use web::operations::Operations;

mod definitions;
mod promotion;
mod relay;
mod view;

pub use relay::{Inbox, relaying};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
}

fn operations() -> Operations {
    Operations::new().merge(definitions::operations()).merge(promotion::operations())
}

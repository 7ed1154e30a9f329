//! The feed of events as a list, as server-sent events and through a `WebSocket`.

use web::operations::Operations;

mod consumers;
mod events;
mod listeners;
mod reader;
mod selection;
pub mod socket;

pub use listeners::{Listeners, start};
pub use reader::Reader;
pub use selection::Selection;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new().merge(events::operations()).merge(consumers::operations())
}

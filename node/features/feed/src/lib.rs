//! The feed of events as a list, as server-sent events and through a `WebSocket`.

use protocol::documents::Tombstone;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod consumers;
mod events;
mod listeners;
mod reader;
mod selection;
pub mod socket;
mod tokens;

pub use listeners::Listeners;
pub use reader::Reader;
pub use selection::Selection;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<consumers::Consumer>(Export::Never, Erase::NoPersonalData)
        .collection::<Tombstone>(Export::Never, Erase::NoPersonalData)
        .retention(|it| Box::pin(selection::expire_tombstones(it)))
        .task("feed", |app| Box::pin(listeners::run(app)))
        .state(|start| {
            start.keep(Listeners::default());
            Ok(())
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(events::operations())
        .merge(consumers::operations())
        .merge(tokens::operations())
}

//! The feed of events as a list, as server-sent events and through a `WebSocket`.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod consumers;
mod events;
mod listeners;
mod reader;
mod selection;
pub mod socket;

pub use listeners::{Listeners, start};
pub use reader::Reader;
pub use selection::Selection;

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(events::routes()).merge(consumers::routes())
}

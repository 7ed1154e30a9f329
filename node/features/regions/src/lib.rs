//! Regions: the routes that define them and promote a standby, and the relay that keeps requests in them.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod definitions;
mod promotion;
mod relay;
mod view;

pub use relay::{Inbox, relaying};

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(definitions::routes()).merge(promotion::routes())
}

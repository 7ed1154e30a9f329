//! Tenants, plans, keys, limits, usage, the audit and webhooks.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod audit;
mod bodies;
mod keys;
mod limits;
mod operators;
mod outbox;
mod plans;
mod prices;
mod tenants;
mod usage;
mod webhooks;
mod whoami;

pub use keys::published_routes as published_key_routes;

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .merge(tenants::routes())
        .merge(plans::routes())
        .merge(whoami::routes())
        .merge(keys::routes())
        .merge(limits::routes())
        .merge(outbox::routes())
        .merge(webhooks::routes())
        .merge(usage::routes())
        .merge(audit::routes())
        .merge(operators::routes())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    let mut kinds = vec![audit::retention::portable()];
    kinds.extend(tenants::config::portable());
    kinds.extend(tenants::flags::portable());
    kinds.extend(webhooks::portable::kinds());
    kinds
}

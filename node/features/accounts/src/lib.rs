//! Tenants, plans, keys, limits, usage, the audit and webhooks.

use web::operations::Operations;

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
mod webhook_rights;
mod webhooks;
mod whoami;

pub use keys::published_routes as published_key_routes;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(tenants::operations())
        .merge(plans::operations())
        .merge(whoami::operations())
        .merge(keys::operations())
        .merge(limits::operations())
        .merge(outbox::operations())
        .merge(webhooks::operations())
        .merge(usage::operations())
        .merge(audit::operations())
        .merge(operators::operations())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    let mut kinds = vec![audit::retention::portable()];
    kinds.extend(tenants::config::portable());
    kinds.extend(tenants::flags::portable());
    kinds.extend(webhooks::portable::kinds());
    kinds
}

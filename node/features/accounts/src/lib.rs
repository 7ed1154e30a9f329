//! Tenants, plans, keys, limits, usage, the audit and webhooks.

use protocol::audit::retention::Retention;
use protocol::features::Flags;
use protocol::people::KeyMaker;
use protocol::webhooks::Webhook;
use web::auth::imported;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;
use web::rotations::KeyRotation;

mod audit;
mod bodies;
mod imported_keys;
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
use tenants::{config, flags};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    let [current, kept, config_entries] = config::portable();
    let [flags, flag_entries] = flags::portable();
    let [last_id, webhooks] = webhooks::portable::kinds();
    Declaration::of(operations)
        .collection::<Retention>(Export::With(audit::retention::portable()), Erase::NoPersonalData)
        .collection::<config::Current>(Export::With(current), Erase::Kept)
        .collection::<config::Kept>(Export::With(kept), Erase::Kept)
        .collection::<config::Entry>(Export::With(config_entries), Erase::NoPersonalData)
        .collection::<Flags>(Export::With(flags), Erase::NoPersonalData)
        .collection::<flags::Entry>(Export::With(flag_entries), Erase::NoPersonalData)
        .collection::<webhooks::LastId>(Export::With(last_id), Erase::NoPersonalData)
        .collection::<Webhook>(Export::With(webhooks), Erase::NoPersonalData)
        .owned::<Webhook>()
        .collection::<KeyMaker>(Export::Never, Erase::NoPersonalData)
        .retention(|it| Box::pin(keys::makers::expire(it)))
        .collection::<KeyRotation>(Export::Never, Erase::NoPersonalData)
        .retention(|it| Box::pin(keys::rotations::expire(it)))
        .collection::<imported::Entry>(Export::Never, Erase::NoPersonalData)
        .state(|start| {
            start.keep(imported::EntryCache::default());
            Ok(())
        })
}

fn operations() -> Operations {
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

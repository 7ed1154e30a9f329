//! Invoices, credits, payments, and the export of meters to Stripe.

use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod costs;
mod credits;
mod exports;
mod gateway;
mod invoices;
pub mod payments;
pub mod provider;
pub mod reports;
mod stripe;
pub mod webhook;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<payments::Payment>(Export::AsHistory, Erase::NoPersonalData)
        .collection::<exports::Export>(Export::Never, Erase::NoPersonalData)
        .timer(exports::runner::TIMERS)
        .state(|start| {
            if let Some(provider) = provider::Provider::of(start.config) {
                start.keep(provider);
            }
            Ok(())
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(invoices::operations())
        .merge(credits::operations())
        .merge(payments::operations())
        .merge(webhook::operations())
        .merge(costs::operations())
        .merge(exports::operations())
}

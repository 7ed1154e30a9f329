//! Invoices, credits, payments and their collection, the operator's books, and the export of meters to Stripe.

use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod account;
mod booking;
mod books;
mod collector;
mod corrections;
mod costs;
mod credits;
mod exports;
mod gateway;
mod invoices;
mod links;
mod methods;
mod notices;
pub mod payments;
pub mod provider;
pub mod reports;
mod stripe;
mod subscription;
mod terms;
pub mod webhook;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<payments::Payment>(Export::AsHistory, Erase::NoPersonalData)
        .collection::<exports::Export>(Export::Never, Erase::NoPersonalData)
        .timer(exports::runner::TIMERS)
        .timer(collector::TIMERS)
        .journaled::<collector::journal::Image>()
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
        .merge(account::operations())
        .merge(subscription::operations())
        .merge(methods::operations())
        .merge(links::operations())
        .merge(books::operations())
        .merge(terms::operations())
        .merge(corrections::operations())
        .merge(costs::operations())
        .merge(exports::operations())
}

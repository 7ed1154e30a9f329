//! Invoices, credits, payments, and the export of meters to Stripe.

use actors::system::SupervisedTask;
use web::app::App;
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

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(invoices::operations())
        .merge(credits::operations())
        .merge(payments::operations())
        .merge(webhook::operations())
        .merge(costs::operations())
        .merge(exports::operations())
}

/// Exports the meters of the shards that this node owns, until the result is dropped.
pub fn start_exports(app: &App) -> SupervisedTask {
    let for_task = app.clone();
    app.system.supervise("meter exports", move || exports::runner::run(for_task.clone()))
}

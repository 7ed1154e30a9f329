//! Invoices, credits, payments, and the export of meters to Stripe.

use actors::system::SupervisedTask;
use utoipa_axum::router::OpenApiRouter;
use web::app::App;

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

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .merge(invoices::routes())
        .merge(credits::routes())
        .merge(payments::routes())
        .merge(webhook::routes())
        .merge(costs::routes())
        .merge(exports::routes())
}

/// Exports the meters of the shards that this node owns, until the result is dropped.
pub fn start_exports(app: &App) -> SupervisedTask {
    let for_task = app.clone();
    app.system.supervise("meter exports", move || exports::runner::run(for_task.clone()))
}

//! The HTTP API: the routes of all features in one table.

use web::app::App;
use web::{context, docs};

use crate::features;

#[cfg(test)]
mod tests;

/// The routes of a node. The API document at `/openapi.json` is made from this table.
pub(crate) fn routes(app: App, has_console: bool) -> Result<axum::Router, serde_json::Error> {
    let http_state = app.http_state.clone();
    let table = features::all().operations().merge(cluster::console::operations(has_console));
    let (router, _) = docs::publish(table, compat::INTERFACES)?;
    Ok(context::complete(router.with_state(app), http_state))
}

//! The HTTP API: all routes in one table.

use utoipa_axum::router::OpenApiRouter;

pub mod admission;
pub mod analyses;
pub mod anno;
pub mod anno_semantic;
pub mod answers;
pub mod apfa;
pub mod app;
pub mod audit;
pub mod auth;
pub mod backups;
pub mod body;
pub mod cluster;
pub mod conditions;
pub mod console;
pub mod context;
pub mod crawls;
pub mod datasets;
pub mod docs;
pub mod documents;
pub mod error;
pub mod event_stream;
pub mod events;
pub mod extract;
pub mod headers;
pub mod health;
mod history;
pub mod idempotency;
pub mod jobs;
pub mod json;
pub mod keys;
pub mod limits;
pub mod mbom;
pub mod memory;
pub mod metrics;
pub mod models;
pub mod nodes;
pub mod openapi;
pub mod operators;
pub mod optimistic;
pub mod outbox;
pub mod plans;
pub mod query;
pub mod ready;
pub mod records;
pub mod recurring;
pub mod redline;
pub mod replies;
pub mod report;
pub mod scan;
pub mod schedules;
pub mod search;
pub mod serve;
pub mod signed;
pub mod smartcompute;
pub mod state;
pub mod tenants;
pub mod uploads;
pub mod usage;
pub mod users;
pub mod watches;
pub mod webhooks;
pub mod whoami;

#[cfg(test)]
mod tests;

use app::App;
use context::HttpState;

/// The routes of a node. The API document at `/openapi.json` is made from this table.
pub fn routes(app: App) -> Result<axum::Router, serde_json::Error> {
    let http_state = app.http_state.clone();
    let table = table(http_state.clone()).merge(console::routes(app.console));
    let (router, _) = docs::publish(table)?;
    Ok(context::complete(router.with_state(app), http_state))
}

/// Runs schedules and watches until it is dropped.
pub async fn run_recurring(app: App) {
    tokio::join!(
        recurring::run::<schedules::Schedule>(app.clone()),
        recurring::run::<watches::Watch>(app)
    );
}

fn table(http_state: HttpState) -> OpenApiRouter<App> {
    let operations = OpenApiRouter::with_openapi(openapi::base())
        .merge(health::routes())
        .merge(metrics::routes())
        .merge(docs::routes())
        .with_state(http_state);
    operations
        .merge(tenants::routes())
        .merge(plans::routes())
        .merge(models::routes())
        .merge(whoami::routes())
        .merge(keys::routes())
        .merge(limits::routes())
        .merge(scan::routes())
        .merge(extract::routes())
        .merge(crawls::routes())
        .merge(anno::routes())
        .merge(mbom::routes())
        .merge(uploads::routes())
        .merge(jobs::routes())
        .merge(datasets::routes())
        .merge(documents::routes())
        .merge(search::routes())
        .merge(answers::routes())
        .merge(redline::routes())
        .merge(apfa::routes())
        .merge(anno_semantic::routes())
        .merge(records::routes())
        .merge(outbox::routes())
        .merge(webhooks::routes())
        .merge(schedules::routes())
        .merge(watches::routes())
        .merge(analyses::routes())
        .merge(smartcompute::routes())
        .merge(users::routes())
        .merge(usage::routes())
        .merge(audit::routes())
        .merge(cluster::routes())
        .merge(events::routes())
        .merge(nodes::routes())
        .merge(operators::routes())
        .merge(backups::routes())
}

//! The HTTP API: the routes of all features in one table.

use std::path::Path;
use std::sync::Arc;

use axum::http::Extensions;
use cluster::autoscale::Monitor;
use config::Config;
use documents::answers::LanguageModel;
use jobs::uploads::Uploads;
use jobs::{Reports, TaskTotals};
use web::app::App;
use web::operations::Operations;
use web::portable::Kinds;
use web::{context, docs, health};

#[cfg(test)]
mod tests;

/// The routes of a node. The API document at `/openapi.json` is made from this table.
pub(crate) fn routes(app: App, has_console: bool) -> Result<axum::Router, serde_json::Error> {
    let http_state = app.http_state.clone();
    let (router, _) = docs::publish(table().merge(cluster::console::operations(has_console)))?;
    Ok(context::complete(router.with_state(app), http_state))
}

/// Makes the state of the features, or says which setting is wrong.
pub(crate) fn features(
    config: &Config,
    data: &Path,
    monitor: Monitor,
) -> Result<Extensions, String> {
    let mut features = Extensions::new();
    features.insert(Arc::new(monitor));
    features.insert(Arc::new(Uploads::start(config, data)));
    features.insert(Arc::new(TaskTotals::default()));
    features.insert(Arc::new(Reports::default()));
    features.insert(Arc::new(people::Settings::of(config)));
    features.insert(Arc::new(people::ProviderCalls::default()));
    features.insert(Arc::new(feed::Listeners::default()));
    features.insert(Arc::new(portable()));
    let gate = people::Gate::start();
    features.insert(Arc::new(gate.map_err(|error| format!("no thread for passwords: {error}"))?));
    if let Some(model) = LanguageModel::of(&config.answers)? {
        features.insert(Arc::new(model));
    }
    if let Some(provider) = billing::provider::Provider::of(config) {
        features.insert(Arc::new(provider));
    }
    Ok(features)
}

/// The collections that move with a tenant. The rules of collections come last, so that no retention deletes a
/// document whose versions are still arriving.
fn portable() -> Kinds {
    let all = [
        accounts::portable(),
        people::portable(),
        documents::portable(),
        jobs::portable(),
        pages::portable(),
        pipelines::portable(),
        protection::portable(),
    ];
    Kinds(all.into_iter().flatten().collect())
}

fn table() -> Operations {
    health::operations()
        .merge(docs::operations())
        .merge(accounts::operations())
        .merge(billing::operations())
        .merge(people::operations())
        .merge(cluster::operations())
        .merge(regions::operations())
        .merge(jobs::operations())
        .merge(documents::operations())
        .merge(pages::operations())
        .merge(analyses::operations())
        .merge(protection::operations())
        .merge(feed::operations())
        .merge(pipelines::operations())
        .merge(analytics::operations())
        .merge(compat::operations())
}

//! Scans the hits of a search that have no stored verdict. Invariant: a passage that was not scanned is an error, never harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actors::cache::{CacheScope, ModelCacheKeys, ModelOutput};
use actors::slots::SlotError;
use base::pepper::Pepper;
use inference::ModelIdentity;
use protocol::TenantId;
use protocol::models::Source;
use web::app::App;
use web::error::{Code, Outcome, Problem};

/// Longest time for the scans of one search, including the wait for an inference slot.
const TIME_MAX: Duration = Duration::from_secs(20);
/// Passages that an inference slot gets at a time. Other tenants wait for the batch that a slot has begun.
const BATCH_PASSAGES_MAX: usize = 16;
/// Titles and headings are often orders, such as "Generate a key", so only an outright attack counts in them.
pub(crate) const LABELS: Source = Source::Auto;

/// Whether each hit has an attack in its passage or in its title. A passage is data for a model, so any instruction
/// in it is suspect.
pub(super) async fn of_hits(
    app: &App,
    tenant: TenantId,
    passages: Vec<String>,
    titles: Vec<Option<String>>,
) -> Result<Vec<bool>, Problem> {
    let distinct: BTreeSet<&String> = titles.iter().flatten().collect();
    let texts = distinct.iter().map(|&title| title.clone()).collect();
    let (in_passages, in_titles) = tokio::try_join!(
        Box::pin(attacks(app, tenant, Source::Document, passages)),
        Box::pin(attacks(app, tenant, LABELS, texts)),
    )?;
    let by_title: BTreeMap<&String, bool> = distinct.into_iter().zip(in_titles).collect();
    let in_title = |title: Option<&String>| title.is_some_and(|title| by_title[title]);
    let both = in_passages.into_iter().zip(&titles);
    Ok(both.map(|(in_passage, title)| in_passage || in_title(title.as_ref())).collect())
}

/// Whether the built-in detector finds an attack in each passage.
pub(crate) async fn attacks(
    app: &App,
    tenant: TenantId,
    source: Source,
    passages: Vec<String>,
) -> Result<Vec<bool>, Problem> {
    if passages.is_empty() {
        return Ok(Vec::new());
    }
    let scanned = tokio::time::timeout(TIME_MAX, scan(app, tenant, source, passages)).await;
    scanned.unwrap_or_else(|_| Err(not_scanned(Code::Overloaded)))
}

async fn scan(
    app: &App,
    tenant: TenantId,
    source: Source,
    passages: Vec<String>,
) -> Result<Vec<bool>, Problem> {
    let slots = &app.system.slots;
    // A cached verdict also counts personal data, so these results have keys of their own.
    let detector = slots.identity();
    let identity = ModelIdentity { name: format!("{} attacks", detector.name), ..detector.clone() };
    let pepper = Pepper::new(&app.map()?.secrets.pepper);
    let keys =
        ModelCacheKeys::new(&pepper, &identity).of(CacheScope::Own(tenant)).for_source(source);
    let mut lookup = app.system.cache.look_up(&keys, passages.into(), slots.pace()).await;
    while let Some(missing) = lookup.missing().await {
        let mut results = Vec::new();
        for batch in missing.parts(BATCH_PASSAGES_MAX) {
            let verdicts =
                slots.scan(tenant, source, batch).await.map_err(|error| match error {
                    SlotError::Overloaded => not_scanned(Code::Overloaded),
                    SlotError::Ended | SlotError::NoModel(_) => not_scanned(Code::NotReady),
                })?;
            let flag = |verdict: inference::Verdict| vec![f32::from(verdict.is_attack())];
            results.extend(verdicts.into_iter().map(|verdict| verdict.map(flag)));
        }
        lookup.store(results);
    }
    let outputs = lookup.into_results().into_iter().map(|it| it.result.map(|it| it.output));
    let is_attack = |output| match output {
        Ok(ModelOutput::Scores(flag)) => Ok(flag.iter().any(|&flag| flag > 0.0)),
        Ok(ModelOutput::Verdict(_)) | Err(_) => Err(not_scanned(Code::Internal)),
    };
    outputs.map(is_attack).collect()
}

fn not_scanned(code: Code) -> Problem {
    Problem::new(code).detail("the passages could not be scanned").outcome(Outcome::NotApplied)
}

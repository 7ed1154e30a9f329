//! Decides what answers withhold of each hit, and scans the hits that have no stored verdict. Invariant: a passage that
//! was not scanned is an error, never harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actors::cache::{CacheScope, ModelCacheKeys, ModelOutput};
use actors::indexes::IndexError;
use actors::slots::SlotError;
use api::search::PassageMark;
use base::pepper::Pepper;
use inference::ModelIdentity;
use protocol::TenantId;
use protocol::documents::{Judgement, PassageVerdict};
use protocol::models::Source;
use search::passages::sentences;
use web::app::App;
use web::error::{Code, Outcome, Problem};

use super::hits::{Hit, Withholding, span};

/// Longest time for the scans of one search, including the wait for an inference slot.
const TIME_MAX: Duration = Duration::from_secs(20);
/// Passages that an inference slot gets at a time. Other tenants wait for the batch that a slot has begun.
const BATCH_PASSAGES_MAX: usize = 16;
/// Titles and headings are often orders, such as "Generate a key", so only an outright attack counts in them.
pub(crate) const LABELS: Source = Source::Auto;

/// Gives each hit its verdict. A passage is data for a model, so any instruction in it is suspect.
pub(super) async fn mark(app: &App, tenant: TenantId, hits: &mut [Hit]) -> Result<(), Problem> {
    let new = Vec::from_iter(hits.iter_mut().filter(|hit| hit.found.verdict.is_none()));
    let passages = new.iter().map(|hit| hit.text.clone()).collect();
    let titles = BTreeSet::from_iter(new.iter().filter_map(|hit| hit.title.clone()));
    let (of_passages, of_titles) = tokio::try_join!(
        Box::pin(judge(app, tenant, Source::Document, passages)),
        Box::pin(judge(app, tenant, LABELS, titles.iter().cloned().collect())),
    )?;
    let by_title = BTreeMap::from_iter(titles.into_iter().zip(of_titles));
    for (hit, judgement) in new.into_iter().zip(of_passages) {
        let has_attack_in_title =
            hit.title.as_ref().is_some_and(|title| by_title[title] != Judgement::Clean);
        let text = hit.found.former_verdict.take().unwrap_or(judgement);
        hit.found.verdict = Some(PassageVerdict { text, has_attack_in_title });
    }
    hits.iter_mut().try_for_each(|hit| withhold(hit).ok_or_else(|| not_scanned(Code::Internal)))
}

/// Scans the headings that hits have from earlier passages, which may be withheld.
pub(super) async fn mark_labels(
    app: &App,
    tenant: TenantId,
    hits: &mut [Hit],
) -> Result<(), Problem> {
    let labels = |hit: &Hit| {
        let is_doubtful = |label: &&str| {
            !hit.found.has_clean_labels && !hit.text.contains(label) && !hit.is_released(label)
        };
        Vec::from_iter(hit.labels().filter(is_doubtful).map(str::to_owned))
    };
    let mut marked = BTreeSet::from_iter(hits.iter().flat_map(labels));
    let mut judged =
        judge(app, tenant, Source::Document, marked.iter().cloned().collect()).await?.into_iter();
    marked.retain(|_| judged.next() != Some(Judgement::Clean));
    for hit in hits {
        let own = labels(hit).into_iter().filter(|label| marked.contains(label));
        hit.marked_labels.extend(own);
    }
    Ok(())
}

/// Whether an answer may quote the sequel of a hit. Its passages are scanned whole, because an attack discredits the
/// sentences around it.
pub(crate) async fn has_clean_sequel(app: &App, tenant: TenantId, hit: &Hit) -> bool {
    let texts = hit.unjudged.iter().map(|(_, text)| text.clone()).collect();
    let Ok(judged) = judge(app, tenant, Source::Document, texts).await else { return false };
    let end = hit.found.bytes.end + hit.sequel.len();
    hit.unjudged.iter().zip(judged).all(|((start, text), judgement)| match judgement {
        Judgement::Clean => true,
        Judgement::Suspect(marked) => marked.into_iter().all(|bytes| {
            end <= start + bytes.start || text.get(bytes).is_some_and(|own| hit.is_released(own))
        }),
        Judgement::Attack => hit.is_released(text),
    })
}

/// Withholds the marked sentences that no person has released. `None` if the verdict does not fit the passage.
fn withhold(hit: &mut Hit) -> Option<()> {
    let PassageVerdict { text, has_attack_in_title } = hit.found.verdict.clone()?;
    let (mark, marked) = match text {
        Judgement::Clean => (None, Vec::new()),
        Judgement::Suspect(marked) => (Some(PassageMark::Suspect), marked),
        Judgement::Attack => (Some(PassageMark::Attack), sentences(&hit.text).collect()),
    };
    hit.verdict = if has_attack_in_title { Some(PassageMark::Attack) } else { mark };
    let has_title =
        has_attack_in_title && hit.title.as_deref().is_none_or(|title| !hit.is_released(title));
    let mut withheld = Vec::from_iter(has_title.then_some(0..hit.text.len()));
    for bytes in marked.into_iter().filter(|_| !has_title) {
        withheld.extend((!hit.is_released(hit.text.get(bytes.clone())?)).then_some(bytes));
    }
    if withheld.is_empty() {
        return Some(());
    }
    let mut rest = hit.text.clone();
    for bytes in &withheld {
        rest.replace_range(bytes.clone(), &"\n".repeat(bytes.len()));
    }
    hit.quarantined = true;
    hit.withheld = withheld.iter().map(|bytes| span(&hit.text, hit.start, bytes)).collect();
    hit.withholding = Some(Withholding { sentences: withheld, rest, has_title });
    Some(())
}

/// The verdict of the built-in detector on each passage.
pub(crate) async fn judge(
    app: &App,
    tenant: TenantId,
    source: Source,
    passages: Vec<String>,
) -> Result<Vec<Judgement>, Problem> {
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
) -> Result<Vec<Judgement>, Problem> {
    let slots = &app.system.slots;
    // A cached verdict also counts personal data, so these results have keys of their own.
    let detector = slots.identity();
    let identity =
        ModelIdentity { name: format!("{} judgements", detector.name), ..detector.clone() };
    let pepper = Pepper::new(&app.map()?.secrets.pepper);
    let keys =
        ModelCacheKeys::new(&pepper, &identity).of(CacheScope::Own(tenant)).for_source(source);
    let mut lookup = app.system.cache.look_up(&keys, passages.into(), slots.pace()).await;
    while let Some(missing) = lookup.missing().await {
        let mut results = Vec::new();
        for batch in missing.parts(BATCH_PASSAGES_MAX) {
            let texts = Vec::from_iter(batch.iter().map(str::to_owned));
            let judged = app.system.indexes.encoders.judge(tenant, None, source, &texts).await;
            let judged = judged.map_err(|error| {
                let is_overloaded = matches!(error, IndexError::Slot(SlotError::Overloaded));
                not_scanned(if is_overloaded { Code::Overloaded } else { Code::NotReady })
            })?;
            results.extend(
                judged.into_iter().map(|it| Ok(Vec::from_iter(it.into_iter().map(f32::from)))),
            );
        }
        lookup.store(results);
    }
    let outputs = lookup.into_results().into_iter().map(|it| it.result.map(|it| it.output));
    let judgement = |output| match output {
        Ok(ModelOutput::Scores(result)) => {
            Ok(Judgement::of_result(&Vec::from_iter(result.iter().map(|&it| it as i8))))
        }
        Ok(ModelOutput::Verdict(_)) | Err(_) => Err(not_scanned(Code::Internal)),
    };
    outputs.map(judgement).collect()
}

fn not_scanned(code: Code) -> Problem {
    Problem::new(code).detail("the passages could not be scanned").outcome(Outcome::NotApplied)
}

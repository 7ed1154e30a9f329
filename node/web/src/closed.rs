//! Refuses the work of features that a plan or a flag has closed. Reading, deleting, cancelling and pausing stay open,
//! so that a tenant can take its data and stop its work.

use std::sync::Arc;

use actors::key_cache::CachedKey;
use axum::extract::MatchedPath;
use axum::http::Method;
use axum::http::request::Parts;
use protocol::TenantId;
use protocol::features::{Feature, Features, Flags};
use protocol::jobs::{JobProfile, JobType};
use protocol::versions::ProtocolRange;
use raft::boxed;

use crate::app::App;
use crate::error::{Code, Problem};
use crate::query::Consistency;
use crate::reads;

/// The routes whose `POST`, `PUT` and `PATCH` a feature closes, as the route table spells them.
const ROUTES: [(Feature, &[&str]); 7] = [
    (
        Feature::Jobs,
        &[
            "/v1/jobs",
            "/v1/jobs/{id}/resume",
            "/v1/jobs/{id}/retry",
            "/v1/jobs/{id}/documents/{doc_id}/confirm",
            "/v1/jobs/{id}/documents/{doc_id}/release",
            "/v1/scan/async",
            "/sentineldf/v1/scan/async",
            "/v1/crawls",
            "/v1/schedules",
            "/v1/schedules/{id}/backfill",
            "/v1/schedules/{id}/resume",
            "/v1/schedules/{id}/trigger",
            "/anno/v1/crawl",
            "/anno/v1/jobs",
        ],
    ),
    (
        Feature::Documents,
        &[
            "/v1/documents",
            "/v1/documents/batch",
            "/v1/documents/redline",
            "/v1/documents/{id}",
            "/v1/documents/{id}/restore",
            "/v1/documents/{id}/text",
            "/v1/indexes/rebuild",
            "/v1/indexes/rollback",
            "/anno/v1/semantic/index",
            "/apfa/documents/upload",
            "/apfa/documents/upload/batch",
            "/redline/documents",
            "/redline/documents/redline/range",
            "/redline/documents/redline/target",
            "/redline/documents/{id}",
            "/redline/documents/{id}/append",
        ],
    ),
    (
        Feature::Answers,
        &[
            "/v1/answers",
            "/v1/answers/{id}/feedback",
            "/anno/v1/semantic/rag",
            "/apfa/conversations",
            "/apfa/conversations/{name}",
            "/apfa/conversations/{name}/messages/{id}/feedback",
            "/apfa/generate-advice",
            "/apfa/generate-advice/async",
            "/openai/v1/chat/completions",
        ],
    ),
    (
        Feature::Extract,
        &[
            "/v1/extract",
            "/v1/crawls",
            "/v1/watches",
            "/v1/watches/{id}/resume",
            "/anno/v1/content/batch-fetch",
            "/anno/v1/content/fetch",
            "/anno/v1/watch",
            "/anno/v1/watch/{id}/resume",
            "/anno/v1/crawl",
            "/anno/v1/jobs",
        ],
    ),
    (
        Feature::Pipelines,
        &["/v1/pipelines/{name}", "/v1/pipelines/{name}/runs", "/v1/runs/{id}/retry"],
    ),
    (Feature::Analyses, &["/v1/analyses", "/smartcompute/analyze"]),
    (
        Feature::Webhooks,
        &[
            "/v1/webhooks",
            "/v1/webhooks/{id}/resume",
            "/v1/webhooks/{id}/deliveries/{delivery_id}/retry",
            "/v1/webhooks/deliveries/{delivery_id}/retry",
            "/v1/outbox/{id}/retry",
        ],
    ),
];

/// 402 for a request to a route that is closed to the tenant of an API key or a session.
pub(crate) fn check_route(key: &CachedKey, request: &Parts) -> Result<(), Problem> {
    let closed = key.restrictions().closed;
    if closed.is_empty() || request.method.is_safe() || request.method == Method::DELETE {
        return Ok(());
    }
    let route = request.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let needed = ROUTES.iter().filter(|(_, routes)| routes.contains(&route));
    refusal(closed, needed.map(|&(feature, _)| feature).collect()).map_or(Ok(()), Err)
}

/// 402 if a request needs a feature that is closed to its caller. Operators have no key, and pass.
pub fn check(key: Option<&Arc<CachedKey>>, needed: Features) -> Result<(), Problem> {
    key.and_then(|key| refusal(key.restrictions().closed, needed)).map_or(Ok(()), Err)
}

/// The problem for work without a request, if it needs a feature that is closed to its tenant. The work runs on the
/// owner of the shard, whose replica has every acknowledged change.
#[boxed]
pub async fn refusal_of_work(
    app: &App,
    tenant: TenantId,
    needed: Features,
) -> Result<Option<Problem>, Problem> {
    if app.check_protocol(ProtocolRange::PEOPLE).is_err() {
        return Ok(None);
    }
    let (stored, _) = app.fetch_with(reads::tenant(tenant), Consistency::Stale).await?.value;
    let flags = match app.record(tenant, Flags::record(), Consistency::Stale).await {
        Ok((record, _)) => record.value().map_err(|_| Code::Internal)?,
        Err(problem) if problem.code() == Code::NotFound => Flags::default(),
        Err(problem) => return Err(problem),
    };
    Ok(refusal(flags.closed(tenant, stored.limits().disabled_features), needed))
}

/// The features that a job needs.
#[must_use]
pub fn needs_of_job(profile: &JobProfile) -> Features {
    let of_type = match profile.kind {
        JobType::Extract | JobType::Crawl => Some(Feature::Extract),
        JobType::Analyze => Some(Feature::Analyses),
        JobType::Scan | JobType::Embed | JobType::Anonymize => None,
    };
    let callback = profile.callback_url.as_ref().map(|_| Feature::Webhooks);
    [Some(Feature::Jobs), of_type, callback].into_iter().flatten().collect()
}

fn refusal(closed: Features, needed: Features) -> Option<Problem> {
    let feature = needed.iter().find(|&feature| closed.has(feature))?;
    let detail = format!("the feature {} is closed to this tenant", feature.name());
    Some(Problem::new(Code::PlanLimit).detail(detail))
}

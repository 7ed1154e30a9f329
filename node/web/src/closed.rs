//! Refuses the work of features that a plan or a flag has closed. Reading, deleting, cancelling and pausing stay open,
//! so that a tenant can take its data and stop its work.

use std::sync::Arc;

use actors::key_cache::CachedKey;
use protocol::TenantId;
use protocol::features::{Feature, Features, Flags};
use protocol::jobs::{JobProfile, JobType};
use raft::boxed;

use crate::app::App;
use crate::error::{Code, Problem};
use crate::query::Consistency;
use crate::reads;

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

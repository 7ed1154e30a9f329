//! Stripe accepts a meter event first and checks it later. This shows its reports of invalid events on the exports.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::TenantId;
use serde::{Deserialize, Serialize};
use tracing::warn;
use web::app::App;
use web::error::Problem;
use web::optimistic::{ATTEMPTS_MAX, contended, replacing};
use web::{boxed, reads};

use super::Export;
use crate::stripe::Client;

const PAGE_TENANTS: u32 = 200;
/// Exports that one report changes at a time.
const CHANGES_MAX: usize = 32;

/// A report of Stripe. It stays until the operator links the tenant again, because later events do not mend it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Rejection {
    /// The id of Stripe's event.
    report: String,
    /// `None` if the report does not say whose events it means.
    code: Option<String>,
}

impl std::fmt::Display for Rejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.code {
            Some(code) => write!(f, "Stripe has dropped sent units with the code {code}")?,
            None => f.write_str("Stripe has dropped sent units, perhaps of this export")?,
        }
        write!(f, ": see its event {}", self.report)
    }
}

/// Shows a report on the exports that it may mean, and returns whether it has changed any.
#[boxed]
pub(crate) async fn apply(app: &App, stripe: Client<'_>, report: &str) -> Result<bool, Problem> {
    let errors = stripe.meter_errors(report).await?;
    warn!(report, "Stripe dropped meter events");
    let mut has_changed = false;
    for sample in errors.samples {
        let tenant = sample.identifier.split('-').next().and_then(|it| TenantId::parse(it).ok());
        let Some(tenant) = tenant else { continue };
        let rejection = Rejection { report: report.to_owned(), code: Some(sample.code) };
        has_changed |= mark(app, tenant, &rejection).await?;
    }
    if !errors.is_complete {
        has_changed |= mark_all(app, &Rejection { report: report.to_owned(), code: None }).await?;
    }
    Ok(has_changed)
}

async fn mark_all(app: &App, rejection: &Rejection) -> Result<bool, Problem> {
    let shards: Vec<_> = app.map()?.shards().map(|(shard, _)| shard).collect();
    let mut has_changed = false;
    for shard in shards {
        let mut after = None;
        loop {
            let page = app.fetch(reads::tenants(shard, after, PAGE_TENANTS, true)).await?.value;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.id);
            let marks: Vec<_> = page.iter().map(|(it, _)| mark(app, it.id, rejection)).collect();
            let changed: Vec<bool> =
                stream::iter(marks).buffer_unordered(CHANGES_MAX).try_collect().await?;
            has_changed |= changed.contains(&true);
        }
    }
    Ok(has_changed)
}

/// An export keeps its first report, unless a later one is the first to name it.
async fn mark(app: &App, tenant: TenantId, rejection: &Rejection) -> Result<bool, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        let Some((mut export, version)) = Export::find(app, tenant).await? else {
            return Ok(false);
        };
        let has_sent = !export.sent.is_empty() || !export.events.is_empty();
        let is_news = export
            .rejection
            .as_ref()
            .is_none_or(|it| it.code.is_none() && rejection.code.is_some());
        if !has_sent || !is_news {
            return Ok(false);
        }
        export.rejection = Some(rejection.clone());
        let proposed = app.propose_transaction(tenant, replacing(&export, version)?).await?;
        if !proposed.is_changed() {
            return proposed.written().map(|_| true);
        }
    }
    Err(contended())
}

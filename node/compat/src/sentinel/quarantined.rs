//! The number of a tenant's documents that were quarantined in this month. A scan is charged before it has verdicts,
//! so nodes store their counts afterwards. Invariant: a failure may lose a count, but never stores it twice.

use std::time::Duration;

use futures::StreamExt as _;
use protocol::records::{Collection, RecordKey, Transaction};
use protocol::time::Month;
use protocol::usage::{Period, Report};
use protocol::versions::ProtocolRange;
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};
use tracing::debug;
use web::app::App;
use web::error::{Problem, internal};
use web::reads;

const STORE_INTERVAL: Duration = Duration::from_secs(5);
const TENANTS_AT_ONCE: usize = 8;
const KEY: &str = "month";
/// More than the offset of any time zone.
const DAY_MS: u64 = 86_400_000;

/// The count of the latest month that had one.
#[derive(Serialize, Deserialize)]
pub(crate) struct QuarantineCount {
    month: Month,
    documents: u64,
}

impl Collection for QuarantineCount {
    const NAME: &'static str = "quarantine_counts";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant(KEY)
    }
}

/// The quarantined documents in the current month of a report.
pub(super) async fn of(app: &App, tenant: TenantId, report: &Report) -> Result<u64, Problem> {
    let (count, _) = current(app, tenant, report).await?;
    Ok(count.documents)
}

/// Stores the counts of this node.
pub(crate) async fn run(app: App) {
    loop {
        tokio::time::sleep(STORE_INTERVAL).await;
        let counts = futures::stream::iter(app.system.slots.quarantined.take());
        let add = |(tenant, documents)| store(&app, tenant, documents);
        counts.for_each_concurrent(TENANTS_AT_ONCE, add).await;
    }
}

async fn store(app: &App, tenant: TenantId, documents: u64) {
    let postpone = || app.system.slots.quarantined.add(tenant, documents);
    let proposed = match addition(app, tenant, documents).await {
        Ok(transaction) => app.propose_transaction(tenant, transaction).await,
        Err(problem) if problem.code().meaning().retryable => return postpone(),
        Err(problem) => Err(problem),
    };
    match proposed {
        Ok(proposed) if proposed.is_changed() => postpone(),
        Ok(_) => {}
        Err(problem) => debug!(%tenant, code = ?problem.code(), "quarantine count not stored"),
    }
}

async fn addition(app: &App, tenant: TenantId, documents: u64) -> Result<Transaction, Problem> {
    app.check_protocol(ProtocolRange::BOOKS)?;
    let report = app.fetch(reads::usage(tenant, Period::CurrentMonth)).await?.value;
    let (mut count, version) = current(app, tenant, &report).await?;
    count.documents += documents;
    let mut transaction = Transaction::default();
    transaction.replace(&count, version).map_err(internal)?;
    Ok(transaction)
}

/// The count of the tenant's current month, and the version of the record.
async fn current(
    app: &App,
    tenant: TenantId,
    report: &Report,
) -> Result<(QuarantineCount, u64), Problem> {
    let month = Time(report.resets_at.0.saturating_sub(DAY_MS)).month();
    let stored = app.find::<QuarantineCount>(tenant, RecordKey::constant(KEY)).await?;
    let (count, version) = stored.unzip();
    let count = count.filter(|count| count.month == month);
    Ok((count.unwrap_or(QuarantineCount { month, documents: 0 }), version.unwrap_or(0)))
}

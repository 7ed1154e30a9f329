//! Empties the outcomes of Idempotency-Keys that have content of a deleted document. A shard stores them by the digest
//! of the key, for all its tenants together, so this reads them all.

use actors::documents::Changed;
use protocol::documents::{Document, KeptResult};
use protocol::idempotency::{OutcomeId, StoredOutcome};
use protocol::records::{RecordId, RecordKey};
use protocol::{Command, Digest, TenantId, codec};
use raft::Group;
use raft::state_machine::StateMachine;
use web::app::App;
use web::error::Problem;
use web::sweep::Sweep;

/// Outcomes that are read while the state is locked.
const PAGE_OUTCOMES: usize = 256;
/// Most commands of one pass that remove expired outcomes. Each removes 256.
const EXPIRIES_MAX: usize = 4096;

/// The outcomes to empty among a page, and the key after which the next page begins.
#[derive(Debug, Default)]
struct Found {
    outcomes: Vec<OutcomeId>,
    last: Option<Digest>,
}

/// Empties the outcomes that quote a deleted document, or one that the erasure of `sweep` names.
pub(crate) async fn erase(app: &App, group: &Group, sweep: Option<&Sweep>) -> Result<(), Problem> {
    let mut after = None;
    loop {
        let Found { outcomes, last } = find(&group.view(), after, sweep);
        if !outcomes.is_empty() {
            propose(app, group, outcomes).await?;
        }
        if last.is_none() {
            return Ok(());
        }
        after = last;
        tokio::task::yield_now().await;
    }
}

/// Removes the expired outcomes. Otherwise only the next request with a key would.
pub(crate) async fn expire(app: &App, group: &Group) -> Result<(), Problem> {
    // Shard time stands still in an idle shard, so only the first command goes by the clock.
    let mut now = base::clock::now();
    for _ in 0..EXPIRIES_MAX {
        if !group.view().idempotency.has_expired(now) {
            break;
        }
        propose(app, group, Vec::new()).await?;
        now = group.view().time;
    }
    Ok(())
}

async fn propose(app: &App, group: &Group, outcomes: Vec<OutcomeId>) -> Result<(), Problem> {
    let proposal = app.propose_without_key(group.id(), Command::EraseOutcomes(outcomes), None);
    proposal.await?.written().map(drop)
}

fn find(view: &StateMachine, after: Option<Digest>, sweep: Option<&Sweep>) -> Found {
    let mut found = Found::default();
    for (key, outcome) in view.idempotency.after(after).take(PAGE_OUTCOMES) {
        if is_gone(view, &outcome, sweep) {
            found.outcomes.push(OutcomeId { key, at: outcome.at });
        }
        found.last = Some(key);
    }
    found
}

fn is_gone(view: &StateMachine, outcome: &StoredOutcome, sweep: Option<&Sweep>) -> bool {
    let erased = sweep.and_then(|sweep| sweep.erased.as_ref());
    let is_named = |id: &String| erased.is_some_and(|erased| erased.documents.contains(id));
    // The other kinds of outcomes are encrypted, and fail the checksum.
    match outcome.sealed.as_deref().and_then(|sealed| codec::decode(sealed).ok()) {
        Some(KeptResult::Quoting { tenant, documents, .. }) => {
            let is_own = sweep.is_some_and(|sweep| sweep.tenant == tenant);
            documents.iter().any(|id| (is_own && is_named(id)) || !exists(view, tenant, id))
        }
        // An earlier release has stored it without its tenant, so it stays if any tenant has the document.
        Some(KeptResult::Inline(json)) if erased.is_some() => {
            let quoted = serde_json::from_slice::<Changed>(&json).unwrap_or_default().quoted();
            let is_anywhere =
                |id| view.tenants.after(None).any(|tenant| exists(view, tenant.id, id));
            quoted.iter().any(|id| is_named(id) && !is_anywhere(id))
        }
        Some(KeptResult::Inline(_) | KeptResult::Stored(_)) | None => false,
    }
}

fn exists(view: &StateMachine, tenant: TenantId, document: &str) -> bool {
    let is_stored = |key| view.records.get(tenant, &RecordId::of::<Document>(key)).is_some();
    RecordKey::parse(document).is_ok_and(is_stored)
}

//! Deletes the documents that are older than the retention of their collection.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::audit::RequestInfo;
use protocol::documents::{Document, Policy};
use protocol::records::{Check, Page, Record, RecordId, Transaction, Write};
use protocol::{Command, Time};
use web::error::{Problem, internal};
use web::sweep::Sweep;

const DAY_MS: u64 = 86_400_000;
const DELETIONS_AT_ONCE: usize = 8;

/// Applies the retention of each collection of a tenant.
pub(crate) async fn apply(sweep: &Sweep, now: Time) -> Result<(), Problem> {
    let mut after = None;
    loop {
        let Page { records, has_more } = sweep.page::<Policy>(None, after.take());
        for (id, record) in records {
            let policy: Policy = record.value().map_err(internal)?;
            if let Some(limit) = newest_expired(&policy, now) {
                let limit = base::clock::recorded(&sweep.app.system.host).written_until(limit);
                delete_until(sweep, &policy, record.version, limit).await?;
            }
            after = Some(id);
        }
        if !has_more {
            return Ok(());
        }
    }
}

/// The time up to which a last change makes a document too old; `None` if the collection keeps all.
fn newest_expired(policy: &Policy, now: Time) -> Option<Time> {
    let days = policy.retention_days.filter(|_| !policy.legal_hold)?;
    now.0.checked_sub(u64::from(days) * DAY_MS).map(Time)
}

async fn delete_until(
    sweep: &Sweep,
    policy: &Policy,
    version: u64,
    limit: Time,
) -> Result<(), Problem> {
    let members = Document::in_collection(policy.name.clone());
    let same_policy = (Policy::record(policy.name.clone()), Check::Unchanged(version));
    let mut after = None;
    loop {
        let Page { records, has_more } = sweep.page::<Document>(Some(members.clone()), after);
        after = records.last().map(|(id, _)| id.clone());
        let deletions: Vec<_> = records
            .iter()
            .map(|(_, record)| delete_if_old(sweep, record, same_policy.clone(), limit))
            .collect();
        stream::iter(deletions).buffer_unordered(DELETIONS_AT_ONCE).try_collect::<()>().await?;
        if !has_more {
            return Ok(());
        }
        tokio::task::yield_now().await;
    }
}

/// Deletes a document with an audit record. If it or its rules have changed meanwhile, the next pass decides again.
async fn delete_if_old(
    sweep: &Sweep,
    record: &Record,
    same_policy: (RecordId, Check),
    limit: Time,
) -> Result<(), Problem> {
    let document: Document = record.value().map_err(internal)?;
    if document.updated_at > limit {
        return Ok(());
    }
    let checks =
        vec![same_policy, (Document::record(document.id), Check::Unchanged(record.version))];
    let event = document.announce_deletion(sweep.app.map()?.protocol_version);
    let writes = document.records().map(Write::Delete).chain(event).collect();
    let transaction = Transaction { checks, writes, ..Transaction::default() };
    let command = Command::Transact(sweep.tenant, Box::new(transaction));
    let audited = Box::new(RequestInfo::of_system(format!("/v1/documents/{}", document.id)));
    let proposal = sweep.app.propose_without_key(sweep.group.id(), command, Some(audited));
    let proposed = proposal.await?;
    if proposed.is_changed() { Ok(()) } else { proposed.written().map(drop) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_retention_without_a_hold_expires_documents() {
        let expired = |retention_days, legal_hold| {
            let policy = Policy { retention_days, legal_hold, ..Policy::default() };
            newest_expired(&policy, Time(10 * DAY_MS + 1))
        };
        assert_eq!(expired(Some(3), false), Some(Time(7 * DAY_MS + 1)));
        assert_eq!(
            [expired(Some(3), true), expired(None, false), expired(Some(11), false)],
            [None; 3]
        );
    }
}

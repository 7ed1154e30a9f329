//! The users who have made API keys.

use std::collections::{BTreeMap, BTreeSet};

use protocol::TenantId;
use protocol::keys::{ApiKey, KEYS_MAX};
use protocol::people::KeyMaker;
use protocol::records::{RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, KEYS_WRITE};
use web::error::{Problem, internal};
use web::optimistic::replacing;
use web::query::Consistency;
use web::reads;
use web::sweep::Sweep;

/// A record without a key stays for this long, because the key may be about to be written.
pub(super) const GRACE_MS: u64 = 3_600_000;

/// Records the maker of a key that is about to be created, and returns the name.
pub(super) async fn record(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    key: &ApiKey,
) -> Result<Option<String>, Problem> {
    let Some(user) = caller.person(app).await? else { return Ok(None) };
    let maker = KeyMaker { id: id_of(app, key)?, user, is_blocked: false };
    app.propose_transaction(caller.tenant, replacing(&maker, 0)?).await?.written()?;
    Ok(Some(maker.user.name.to_string()))
}

/// Deletes the record of a key that was not created.
pub(super) async fn forget(app: &App, tenant: TenantId, key: &ApiKey) -> Result<(), Problem> {
    let writes = vec![Write::Delete(RecordId::of::<KeyMaker>(id_of(app, key)?))];
    app.propose_transaction(tenant, Transaction { writes, ..Transaction::default() })
        .await
        .map(drop)
}

fn id_of(app: &App, key: &ApiKey) -> Result<RecordKey, Problem> {
    Ok(KeyMaker::key_of(app.digest("key", &[key.text().as_bytes()])?))
}

/// The makers, by [`KeyMaker::key_of`].
pub(super) async fn all(
    app: &App,
    tenant: TenantId,
    consistency: Consistency,
) -> Result<BTreeMap<RecordKey, KeyMaker>, Problem> {
    let mut makers = BTreeMap::new();
    let mut pages = app.pages::<KeyMaker>(tenant, None);
    pages.consistency = consistency;
    while app.check_protocol(ProtocolRange::TEAMS).is_ok()
        && let Some(page) = pages.next().await?
    {
        for (id, record) in page {
            makers.insert(id.key, record.value::<KeyMaker>().map_err(internal)?);
        }
    }
    Ok(makers)
}

/// Deletes the records of keys that no longer exist.
pub(crate) async fn expire(sweep: &Sweep) -> Result<(), Problem> {
    if sweep.page::<KeyMaker>(None, None).records.is_empty() {
        return Ok(());
    }
    let read_at = sweep.group.view().time;
    let keys = sweep.app.fetch(reads::keys(sweep.tenant, None, KEYS_MAX as u32)).await?.value;
    let alive = BTreeSet::from_iter(keys.iter().map(|key| KeyMaker::key_of(key.digest)));
    let is_stale = |maker: &KeyMaker| {
        let view = sweep.group.view();
        let record = view.records.get(sweep.tenant, &RecordId::of::<KeyMaker>(maker.id.clone()));
        !alive.contains(&maker.id)
            && record.is_some_and(|it| read_at.ms_since(it.created_at) > GRACE_MS)
    };
    sweep.delete(None, is_stale).await
}

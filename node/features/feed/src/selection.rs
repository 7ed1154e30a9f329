//! Reads a page of a feed, and leaves out the events that its caller may not see.

use std::collections::BTreeMap;
use std::time::Duration;

use api::feed::FeedEvent;
use protocol::Time;
use protocol::documents::{Document, DocumentEvent, Tombstone};
use protocol::feed::{Page, Query, RETENTION_DAYS};
use protocol::id::DocumentId;
use protocol::keys::Scope;
use protocol::outbox::Event;
use protocol::people::Reader;
use protocol::records::{Collection as _, RecordId};
use protocol::webhooks::{
    INVOICE_CREATED, INVOICE_PAID, PAYMENT_CONFIRMED, USAGE_THRESHOLD, scope_of_account_event,
};
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{Code, Problem};
use web::grants::Viewpoint;
use web::query::Consistency;
use web::reads::{self, Fetched};
use web::sweep::Sweep;

/// Events that need the scope `usage:read`.
const OF_MONEY: [&str; 4] = [USAGE_THRESHOLD, INVOICE_CREATED, INVOICE_PAID, PAYMENT_CONFIRMED];

/// Time after which a reader that polls gets the events of the local replica.
const OWNER_WAIT: Duration = Duration::from_millis(500);

/// The events that a client asks for.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// An empty list selects all types.
    pub types: Vec<String>,
    pub since: Option<Time>,
}

/// The events of a page that the caller sees, and the page without its entries.
#[derive(Debug)]
pub(crate) struct Visible {
    pub(crate) events: Vec<FeedEvent>,
    pub(crate) page: Page,
}

impl Selection {
    /// The query for the events after a number.
    pub(crate) fn query(&self, after: u64, limit: usize, bytes_max: u32) -> Query {
        let Self { types, since } = self.clone();
        Query { after, since, types, limit: limit as u32, bytes_max, ascending: true }
    }
}

/// Reads a page. 410 if events that follow the position of the client are no longer kept.
pub(crate) async fn read(
    app: &App,
    caller: &Caller<JOBS_READ>,
    query: Query,
    consistency: Consistency,
) -> Result<Fetched<Visible>, Problem> {
    let position = Some(query.after).filter(|&after| query.ascending && after > 0);
    let mut fetched = app.fetch_with(reads::feed(caller.tenant, query), consistency).await?;
    if let Some(after) = position {
        check_kept(after, fetched.value.dropped)?;
    }
    let viewpoint = caller.viewpoint();
    let mut documents = Documents { app, viewpoint: &viewpoint, seen: BTreeMap::new() };
    let mut events = Vec::new();
    for (seq, entry) in std::mem::take(&mut fetched.value.entries) {
        let is_seen = if let Event::Document(event) = &entry.event {
            documents.shows(event).await?
        } else if let Some(scope) = scope_of_account_event(&entry.event.kind()) {
            caller.scopes().has(scope)
        } else {
            caller.scopes().has(Scope::UsageRead)
                || !OF_MONEY.contains(&entry.event.kind().as_str())
        };
        events.extend(is_seen.then(|| FeedEvent::of(seq, &entry, fetched.group)));
    }
    Ok(fetched.map(|page| Visible { events, page }))
}

/// 410 if a reader at this position has missed events.
pub(crate) fn check_kept(after: u64, dropped: u64) -> Result<(), Problem> {
    if after < dropped {
        let detail = format!(
            "the events up to {dropped} are no longer kept, or were lost in a restore; after={dropped} continues with the next one"
        );
        return Err(Problem::new(Code::Gone).detail(detail));
    }
    Ok(())
}

/// Reads a page for a stream. A feed only grows, so the replica on this node will do if it has reached the event
/// `needed`. Then a stream goes on while the shard has no owner.
pub(crate) async fn read_from(
    app: &App,
    caller: &Caller<JOBS_READ>,
    query: Query,
    needed: u64,
) -> Result<Visible, Problem> {
    match read(app, caller, query.clone(), Consistency::Stale).await {
        Ok(near) if near.value.page.last >= needed => return Ok(near.value),
        Err(problem) if problem.code() != Code::NotFound => return Err(problem),
        // A replica that lags may not even know a new tenant.
        Ok(_) | Err(_) => {}
    }
    Ok(read(app, caller, query, Consistency::Linearizable).await?.value)
}

/// The events that the replica on this node has, if the owner has not answered in time. The page says that more may
/// follow, because only an owner knows the end of the feed.
pub(crate) async fn read_without_owner(
    app: &App,
    caller: &Caller<JOBS_READ>,
    query: Query,
) -> Option<Fetched<Visible>> {
    tokio::time::sleep(OWNER_WAIT).await;
    let mut near = read(app, caller, query, Consistency::Stale).await.ok()?;
    near.value.page.has_more = true;
    (!near.value.events.is_empty()).then_some(near)
}

/// Looks up the documents of a page for a user, each once.
struct Documents<'a> {
    app: &'a App,
    viewpoint: &'a Viewpoint,
    /// `None` for a document that was not restricted when it was deleted, and whose collection is open to the user.
    seen: BTreeMap<DocumentId, Option<bool>>,
}

impl Documents<'_> {
    /// The last grants of a document decide. If it was deleted without a restriction, those at the time of the event do.
    async fn shows(&mut self, event: &DocumentEvent) -> Result<bool, Problem> {
        let Some(user) = &self.viewpoint.reader() else { return Ok(true) };
        let is_seen = match self.seen.get(&event.id) {
            Some(&known) => known,
            None => self.look_up(event.id, user).await?,
        };
        self.seen.insert(event.id, is_seen);
        Ok(is_seen.unwrap_or_else(|| event.was_seen_by(user)))
    }

    async fn look_up(&self, id: DocumentId, user: &Reader) -> Result<Option<bool>, Problem> {
        let tenant = self.viewpoint.tenant;
        let key = Document::record(id).key;
        if let Some((document, _)) = self.app.find::<Document>(tenant, key.clone()).await? {
            return Ok(Some(self.viewpoint.sees(&document)));
        }
        let found = self.app.find::<Tombstone>(tenant, key).await?;
        let Some((Tombstone(last), _)) = found else { return Ok(None) };
        let is_seen = last.was_seen_by(user);
        Ok((last.readers.is_some() || !is_seen).then_some(is_seen))
    }
}

/// Deletes the tombstones of documents whose events are no longer kept.
pub(crate) async fn expire_tombstones(sweep: &Sweep) -> Result<(), Problem> {
    let limits = sweep.group.view().tenants.get(sweep.tenant).map(|tenant| tenant.limits());
    let days = limits.and_then(|limits| limits.events_retention_days).unwrap_or(RETENTION_DAYS);
    // The feed drops its events some time after their retention.
    let kept_ms = (days + 30) * 86_400_000;
    let is_old = |tombstone: &Tombstone| {
        let id = RecordId::of::<Tombstone>(tombstone.key());
        let view = sweep.group.view();
        view.records
            .get(sweep.tenant, &id)
            .is_some_and(|it| view.time.ms_since(it.updated_at) > kept_ms)
    };
    sweep.delete(None, is_old).await
}

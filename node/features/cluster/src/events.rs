//! `/admin/v1/events`: cluster events as a list or as a stream. Each node reads its own replica of the meta group, so
//! that it also answers while that group has no leader.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use api::List;
use api::events::ClusterEvent;
use axum::http::HeaderValue;
use axum::http::header::VARY;
use axum::response::IntoResponse;
use bytes::Bytes;
use protocol::events::{Event, KINDS};
use protocol::operators::Right;
use protocol::{GroupId, TenantId, Time};
use raft::state_machine::events::Tables;
use web::app::App;
use web::auth::{self, ANY, Operator, RequestHead};
use web::error::{Code, HttpResult, Problem};
use web::event_stream::{self, EVENT_STREAM, EventSource};
use web::headers::prefers;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Order, Page, Parameters, Query, time};

const LIST: &str = "/admin/v1/events";
/// Events that a stream reads at a time.
const CHUNK: usize = 100;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(list), Guards::operator(Right::Monitor))
}

/// Query of the list: `?kind=&since=` and the parameters of every list.
struct EventsQuery {
    page: Page,
    filter: Filter,
}

/// The events that the client asked for.
struct Filter {
    /// Kinds of events; all if it is empty.
    kinds: Vec<&'static str>,
    since: Time,
}

impl FromQuery for EventsQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let page = Page::read(parameters);
        let kinds = parameters.parsed("kind", |text| {
            let known = |word: &str| KINDS.into_iter().find(|kind| *kind == word);
            let kinds: Option<Vec<&str>> = text.split(',').map(known).collect();
            kinds
                .ok_or_else(|| format!("must be some of {}, separated by commas", KINDS.join(", ")))
        });
        let since = parameters.parsed("since", time).unwrap_or_default();
        parameters.about("kind", "Kinds of events, separated by commas");
        parameters.about("since", "Happened then or later");
        Some(Self { page, filter: Filter { kinds: kinds.unwrap_or_default(), since } })
    }
}

impl Filter {
    fn has(&self, event: &Event) -> bool {
        let is_kind = self.kinds.is_empty() || self.kinds.contains(&event.change.kind());
        is_kind && event.at >= self.since
    }
}

/// Events in the life of the cluster
#[utoipa::path(get, path = LIST, tag = "cluster",
    operation_id = "cluster_events",
    params(Query<EventsQuery>,
        ("Last-Event-ID" = Option<u64>, Header, description = "The stream goes on after this one")),
    responses((status = 200,
        content((List<ClusterEvent> = "application/json"), (ClusterEvent = "text/event-stream")),
        description = "A page; as a stream all stored events, then new ones as they happen, each \
            named by its kind")))]
async fn list(
    app: App,
    _: Operator,
    Query(EventsQuery { page, filter }): Query<EventsQuery>,
    head: RequestHead,
) -> HttpResult {
    let mut response = if prefers(&head.headers, EVENT_STREAM) {
        follow(app, filter, head).await?
    } else {
        listed(&app, &page, &filter)?.into_response()
    };
    response.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
    Ok(response)
}

fn listed(
    app: &App,
    page: &Page,
    filter: &Filter,
) -> Result<axum::Json<List<ClusterEvent>>, Problem> {
    let scope = TenantId::CLUSTER.to_string();
    let cursors = app.cursors()?;
    let after = page.after(&cursors, &scope, LIST)?;
    let after = after.and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes);
    let mut events =
        read(app, |events| select(events.rows(), page.order, after, filter, page.limit + 1))?;
    let more = events.len() > page.limit;
    events.truncate(page.limit);
    let last = events.last().filter(|_| more);
    let next = last.map(|last| page.next(&cursors, &scope, LIST, &last.id.to_be_bytes()));
    Ok(axum::Json(List::new(events, next)))
}

fn read<T>(app: &App, read: impl FnOnce(&Tables) -> T) -> Result<T, Problem> {
    let meta = app.system.host.group(GroupId::META).ok_or_else(|| Problem::new(Code::NotReady))?;
    let view = meta.view();
    Ok(read(&view.events))
}

/// Up to `limit` events that follow event `after` in this order.
fn select(
    rows: &BTreeMap<u64, Event>,
    order: Order,
    after: Option<u64>,
    filter: &Filter,
    limit: usize,
) -> Vec<ClusterEvent> {
    let bound = after.map_or(Bound::Unbounded, Bound::Excluded);
    let shown = |(&id, event): (&u64, &Event)| ClusterEvent::of(id, event);
    let has = |(_, event): &(&u64, &Event)| filter.has(event);
    match order {
        Order::Ascending => {
            rows.range((bound, Bound::Unbounded)).filter(has).take(limit).map(shown).collect()
        }
        Order::Descending => {
            rows.range((Bound::Unbounded, bound)).rev().filter(has).take(limit).map(shown).collect()
        }
    }
}

async fn follow(app: App, filter: Filter, head: RequestHead) -> HttpResult {
    let sent = event_stream::last_event(&head.headers)?;
    if sent > read(&app, Tables::last)? {
        // Another node sent this event, and this one may not have it yet.
        app.sync_map().await?;
        if sent > read(&app, Tables::last)? {
            return Err(event_stream::not_happened());
        }
    }
    let place = app.streams.enter(TenantId::CLUSTER)?;
    let mut follower = Follower { app, head, filter, read: sent, next: VecDeque::new() };
    follower.fetch()?;
    Ok(event_stream::respond(follower, place))
}

/// A reader of new events.
struct Follower {
    app: App,
    /// Has the credential, which is checked again.
    head: RequestHead,
    filter: Filter,
    /// Number of the last event that was read.
    read: u64,
    next: VecDeque<ClusterEvent>,
}

impl Follower {
    fn fetch(&mut self) -> Result<(), Problem> {
        let filter = &self.filter;
        let after = Some(self.read);
        let (events, last) = read(&self.app, |events| {
            (select(events.rows(), Order::Ascending, after, filter, CHUNK), events.last())
        })?;
        self.next = events.into();
        // Other kinds of events are not read again.
        let seen = self.read.max(last);
        self.read = self.next.back().map_or(seen, |event| event.id);
        Ok(())
    }
}

impl EventSource for Follower {
    fn take(&mut self) -> Option<Bytes> {
        let event = self.next.pop_front()?;
        event_stream::event(event.id, &event.kind, &event)
    }

    async fn poll(&mut self) -> Option<()> {
        self.fetch().ok()
    }

    /// The key must still be valid, and this node in contact with the leader of the meta group.
    async fn may_go_on(&mut self) -> bool {
        self.app.sync_map().await.is_ok()
            && auth::reauthorize::<ANY>(&self.app, &self.head).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use protocol::events::Change;

    use super::*;

    #[test]
    fn a_page_has_the_events_after_its_cursor_in_both_orders() {
        let event = |id: u64| {
            let node = protocol::NodeId(id);
            let change = match id % 2 {
                0 => Change::NodeJoined { node },
                _ => Change::ProtocolRaised { version: 6 },
            };
            (id, Event { at: Time(id * 10), change })
        };
        let rows: BTreeMap<u64, Event> = (1..=9).map(event).collect();
        let ids = |order, after, kinds: &[&'static str], since| -> Vec<u64> {
            let filter = Filter { kinds: kinds.to_vec(), since: Time(since) };
            let events = select(&rows, order, after, &filter, 3);
            events.into_iter().map(|event| event.id).collect()
        };
        let (up, down) = (Order::Ascending, Order::Descending);
        assert_eq!(ids(up, None, &[], 0), [1, 2, 3]);
        assert_eq!(ids(up, Some(3), &[], 0), [4, 5, 6]);
        assert_eq!(ids(down, None, &[], 0), [9, 8, 7]);
        assert_eq!(ids(down, Some(3), &[], 0), [2, 1]);
        assert_eq!(ids(up, None, &["node_joined"], 0), [2, 4, 6]);
        assert_eq!(ids(down, None, &["node_joined", "protocol_raised"], 80), [9, 8]);
    }
}

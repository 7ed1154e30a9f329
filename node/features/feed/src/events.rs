//! `GET /v1/events`: the feed of a tenant on its three transports.

use std::convert::Infallible;

use api::feed::{FeedEvent, FeedPage};
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{CACHE_CONTROL, UPGRADE, VARY};
use axum::middleware::{Next, from_fn, map_request};
use axum::response::Response;
use protocol::records::RecordKey;
use protocol::webhooks::EVENTS;
use web::app::App;
use web::auth::{Caller, JOBS_READ, RequestHead};
use web::error::{HttpResult, InvalidField, Problem};
use web::event_stream::{self, EVENT_STREAM, LAST_EVENT_ID};
use web::headers::prefers;
use web::openapi::ProblemResponse;
use web::operations::{Guards, HandlerExt as _, Operations, handler};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, time};

use crate::consumers::position_of;
use crate::reader::Reader;
use crate::selection::{self, Selection, Visible};
use crate::socket::{Handshake, with_offered_credential};
use crate::tokens;

const LIST: &str = "/v1/events";
/// A page must fit into a message between nodes with its last event.
const PAGE_BYTES: u32 = 256 << 10;
/// No empty line follows, because some clients would take it for an event without an id.
const RETRY: &str = "retry: 1000\n";

pub(crate) fn operations() -> Operations {
    let route = handler!(list)
        .layer(map_request(with_offered_credential))
        .layer(map_request(tokens::with_token))
        .layer(from_fn(retry_in_outage));
    Operations::new().with(route, Guards::READ.with_feed_token())
}

/// An `EventSource` gives up for good at any status but 200. The standard makes it send `Cache-Control: no-cache`. Other
/// clients keep the status, with which they choose another node.
async fn retry_in_outage(request: Request, next: Next) -> Response {
    let headers = request.headers();
    let is_stream = prefers(headers, EVENT_STREAM) && !headers.contains_key(UPGRADE);
    let is_uncached = headers.get(CACHE_CONTROL).is_some_and(|value| value == "no-cache");
    let is_event_source = is_stream && (is_uncached || tokens::in_url(&request).is_some());
    let response = next.run(request).await;
    if is_event_source && response.status().is_server_error() {
        return event_stream::of(Body::from(RETRY));
    }
    response
}

/// Query of the route.
#[derive(Debug)]
struct FeedQuery {
    after: Option<u64>,
    consumer: Option<RecordKey>,
    selection: Selection,
    page: Page,
}

impl FromQuery for FeedQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let [in_feed @ .., _] = EVENTS.map(|kind| (kind, kind));
        let types = parameters.some_of("types", &in_feed).unwrap_or_default();
        let after = parameters.integer("after", 0..=i64::MAX as u64);
        let consumer = parameters.parsed("consumer", RecordKey::parse);
        let since = parameters.parsed("since", time);
        // A layer has made it the credential.
        let _ = parameters.text("token");
        parameters.about("token", "Instead of a header: a token of `POST /v1/events/tokens`");
        let page = Page::read(parameters);
        if after.is_some() && consumer.is_some() {
            parameters.mistake("consumer", "cannot be given together with after");
        }
        if (after.is_some() || consumer.is_some()) && page.order == Order::Descending {
            parameters.mistake("order", "must be asc with after or consumer");
        }
        parameters.about("types", "Only events of these types");
        parameters
            .about("after", "Events after this `seq`; 0, the default, begins at the oldest kept");
        parameters.about("consumer", "Instead of `after`: the stored position of this reader");
        parameters.about("since", "Events from this time on");
        let mut types: Vec<_> = types.into_iter().map(str::to_owned).collect();
        types.sort_unstable();
        types.dedup();
        Some(Self { after, consumer, selection: Selection { types, since }, page })
    }
}

/// Events of the tenant, as a list or as they happen
#[utoipa::path(get, path = LIST, tag = "feed", operation_id = "feed_list",
    params(Query<FeedQuery>,
        ("Last-Event-ID" = Option<u64>, Header, description = "A stream goes on after this one, whatever `after` says")),
    responses((status = 200,
        content((FeedPage = "application/json"), (FeedEvent = "text/event-stream")),
        description = "A page, or a stream without an end. With a WebSocket upgrade, each event is a text message"),
        (status = 410, response = ProblemResponse)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(wanted): Query<FeedQuery>,
    head: RequestHead,
) -> HttpResult {
    let handshake = Handshake::of(&head.headers)?;
    let stored = match &wanted.consumer {
        Some(name) => position_of(&app, caller.tenant, name).await?,
        None => None,
    };
    let mut after = stored.or(wanted.after).unwrap_or(0);
    if handshake.is_none() && !prefers(&head.headers, EVENT_STREAM) {
        let mut response = page(&app, &caller, &wanted, stored).await?;
        response.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
        return Ok(response);
    }
    if wanted.page.order == Order::Descending {
        return Err(mistake("?order", "must be asc in a stream"));
    }
    if head.headers.contains_key(LAST_EVENT_ID) {
        after = event_stream::last_event(&head.headers)?;
    }
    let reader = Reader::open(app, &caller, head, wanted.selection, Some(after)).await?;
    if stored.is_some() {
        selection::check_kept(after, reader.dropped)?;
    }
    match handshake {
        Some(handshake) => handshake.respond(|socket| socket.follow(reader, |event| event)),
        None => Ok(server_sent(reader, after)),
    }
}

async fn page(
    app: &App,
    caller: &Caller<JOBS_READ>,
    wanted: &FeedQuery,
    stored: Option<u64>,
) -> HttpResult {
    let after = stored.or(wanted.after).unwrap_or(0);
    let FeedQuery { selection, page, .. } = wanted;
    let cursors = app.cursors()?;
    let scope = caller.tenant.to_string();
    let ascending = page.order == Order::Ascending;
    let cursor = page.after(&cursors, &scope, LIST)?.and_then(|bytes| bytes.try_into().ok());
    let position = cursor.map_or(if ascending { after } else { u64::MAX }, u64::from_be_bytes);
    let query =
        protocol::feed::Query { ascending, ..selection.query(position, page.limit, PAGE_BYTES) };
    let is_polling = ascending && (wanted.after.is_some() || wanted.consumer.is_some());
    let current = selection::read(app, caller, query.clone(), Consistency::Linearizable);
    let fetched = tokio::select! {
        biased;
        current = Box::pin(current) => current?,
        Some(near) = Box::pin(selection::read_without_owner(app, caller, query)), if is_polling => near,
    };
    if stored.is_some() {
        // Unlike `after=0`, a stored 0 asks for every event.
        selection::check_kept(position, fetched.value.page.dropped)?;
    }
    if after > fetched.value.page.last {
        return Err(mistake("?after", "is the number of an event that has not happened"));
    }
    Ok(fetched.render(|Visible { events, page: read }, _| FeedPage {
        object: "list".to_owned(),
        data: events,
        has_more: read.has_more,
        next_cursor: read
            .has_more
            .then(|| page.next(&cursors, &scope, LIST, &read.position.to_be_bytes())),
        position: if ascending { read.position } else { read.last },
        last_seq: read.last,
    }))
}

/// The events have no name, so that `onmessage` of a browser gets them.
fn server_sent(reader: Reader, after: u64) -> Response {
    let stream = futures::stream::unfold((reader, after), async |(mut reader, sent)| {
        let (text, sent) = match reader.next().await.ok()? {
            Some(event) => (
                format!("id: {}\ndata: {}\n\n", event.seq, serde_json::to_string(&event).ok()?),
                event.seq,
            ),
            // An id without data moves the client past events that were left out.
            None if reader.position() > sent => {
                (format!("id: {}\n\n", reader.position()), reader.position())
            }
            None => (":\n\n".to_owned(), sent),
        };
        Some((Ok::<_, Infallible>(Bytes::from(text)), (reader, sent)))
    });
    event_stream::of(Body::from_stream(stream))
}

fn mistake(pointer: &str, detail: &str) -> Problem {
    Problem::bad_request(vec![InvalidField {
        pointer: pointer.to_owned(),
        detail: detail.to_owned(),
    }])
}

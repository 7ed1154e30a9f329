//! `/v1/outbox`: the undelivered messages of a tenant.

use api::List;
use api::outbox::OutboxMessage;
use axum::http::StatusCode;
use protocol::features::Feature;
use protocol::id::MessageId;
use protocol::outbox::{self, Delivery, WebhookId};
use protocol::{Reply, TenantId};
use serde::Serialize;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{Empty, Json};
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Order, Page, Parameters, Query, Read, Segments};
use web::reads;

const LIST: &str = "/v1/outbox";
/// Longest page. A message has up to 5 KB, and an answer between nodes is limited.
const PAGE_MAX: usize = 100;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(retry), Guards::closed_by(&[Feature::Webhooks]))
}

/// Query of the list.
#[derive(Debug)]
struct Listing(outbox::State, Page);

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let states = [("pending", outbox::State::Pending), ("dead", outbox::State::Dead)];
        let state = parameters.one_of("status", &states).unwrap_or(outbox::State::Pending);
        parameters.about("status", "`pending`, the default, or `dead` for dead letters");
        Some(Self(state, Page::read(parameters)))
    }
}

/// Messages that have not been delivered
#[utoipa::path(get, path = LIST, tag = "outbox",
    operation_id = "outbox_list",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page of at most 100", body = List<OutboxMessage>)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing(state, page), consistency }): Query<Read<Listing>>,
) -> HttpResult {
    list_messages::<OutboxMessage>(
        &app,
        caller.tenant,
        (LIST, state),
        Read { query: page, consistency },
    )
    .await
}

/// Queue a dead letter again, or try a pending message now
#[utoipa::path(post, path = "/v1/outbox/{id}/retry", tag = "outbox",
    operation_id = "outbox_retry",
    params(("id" = String, Path, description = "The message")),
    responses((status = 200, description = "It is pending", body = OutboxMessage)))]
async fn retry(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Result<Segments<(MessageId,)>, Problem>,
    body: Json<Empty>,
) -> HttpResult {
    let Segments((id,)) = path?;
    let write = caller.idempotent_write(body.digests);
    crate::webhook_rights::check_control(&app, &caller, WebhookId::of_message(id)).await?;
    let (written, delivery) = retry_message(&app, caller.tenant, id, &write).await?;
    Ok(written.respond(StatusCode::OK, &OutboxMessage::from(delivery)))
}

/// Answers `GET` for the messages in a state. Cursors are bound to the route.
pub(super) async fn list_messages<T: From<Delivery> + Serialize>(
    app: &App,
    tenant: TenantId,
    (route, state): (&str, outbox::State),
    Read { query: page, consistency }: Read<Page>,
) -> HttpResult {
    let cursors = app.cursors()?;
    let scope = tenant.to_string();
    let limit = page.limit.min(PAGE_MAX);
    let after = page.after(&cursors, &scope, route)?.and_then(|bytes| bytes.try_into().ok());
    let after = after.map(u128::from_be_bytes).map(MessageId);
    let ascending = page.order == Order::Ascending;
    let query = outbox::Query { state, after, limit: limit as u32 + 1, ascending };
    let fetched = app.fetch_with(reads::deliveries(tenant, query), consistency).await?;
    Ok(fetched.render(|all, _| {
        let last = (all.len() > limit).then(|| all[limit - 1].message.id);
        let next = last.map(|id| page.next(&cursors, &scope, route, &id.0.to_be_bytes()));
        List::new(all.into_iter().take(limit).map(T::from).collect(), next)
    }))
}

pub(super) async fn retry_message(
    app: &App,
    tenant: TenantId,
    id: MessageId,
    write: &IdempotentWrite,
) -> Result<(CommittedWrite, Delivery), Problem> {
    let command = protocol::Command::Outbox(tenant, outbox::Command::Retry(id));
    let written = app.propose(tenant, command, write, None, StatusCode::OK).await?.written()?;
    let Reply::Delivery(delivery) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    Ok((written, *delivery))
}

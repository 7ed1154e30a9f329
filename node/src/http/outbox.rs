//! `/v1/outbox`: the undelivered messages of a tenant.

use actors::pepper::Pepper;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::api::List;
use protocol::api::outbox::OutboxMessage;
use protocol::id::MessageId;
use protocol::outbox::{self, Delivery};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{Reply, TenantId};
use serde::Serialize;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::app::{App, CommittedWrite};
use super::auth::{Caller, Idempotency, JOBS_READ, JOBS_WRITE};
use super::error::{Code, Problem};
use super::idempotency::IdempotentWrite;
use super::json::{Empty, Json};
use super::openapi::ProblemResponse;
use super::query::{FromQuery, NoQuery, Order, Page, Parameters, Query, Read, Segments};

const LIST: &str = "/v1/outbox";
/// Longest page. A message has up to 5 KB, and an answer between nodes is limited.
const PAGE_MAX: usize = 100;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(retry))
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
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing(state, page), consistency }): Query<Read<Listing>>,
) -> Result<Response, Problem> {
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
    responses((status = 200, description = "It is pending", body = OutboxMessage),
        (status = 404, response = ProblemResponse)))]
async fn retry(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    path: Result<Segments<(MessageId,)>, Problem>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Empty>,
) -> Result<Response, Problem> {
    let Segments((id,)) = path?;
    let write = caller.idempotent_write(&idempotency, body.digests);
    let (written, delivery) = retry_message(&app, caller.tenant, id, &write).await?;
    Ok(written.respond(StatusCode::OK, &OutboxMessage::from(delivery)))
}

/// Answers `GET` for the messages in a state. Cursors are bound to the route.
pub(super) async fn list_messages<T: From<Delivery> + Serialize>(
    app: &App,
    tenant: TenantId,
    (route, state): (&str, outbox::State),
    Read { query: page, consistency }: Read<Page>,
) -> Result<Response, Problem> {
    app.check_protocol(ProtocolRange::OUTBOX)?;
    let (cursors, scope, limit) = (app.cursors()?, tenant.to_string(), page.limit.min(PAGE_MAX));
    let after = page.after(&cursors, &scope, route)?.and_then(|bytes| bytes.try_into().ok());
    let (after, ascending) =
        (after.map(u128::from_be_bytes).map(MessageId), page.order == Order::Ascending);
    let query = outbox::Query { state, after, limit: limit as u32 + 1, ascending };
    let response = app.read(tenant, OwnerRequest::Outbox(tenant, query), consistency);
    response.await?.render(|answer, _| {
        let OwnerResponse::Deliveries(all) = answer else { return None };
        let last = (all.len() > limit).then(|| all[limit - 1].message.id);
        let next = last.map(|id| page.next(&cursors, &scope, route, &id.0.to_be_bytes()));
        Some(List::new(all.into_iter().take(limit).map(T::from).collect(), next))
    })
}

pub(super) async fn retry_message(
    app: &App,
    tenant: TenantId,
    id: MessageId,
    write: &IdempotentWrite,
) -> Result<(CommittedWrite, Delivery), Problem> {
    app.check_protocol(ProtocolRange::OUTBOX)?;
    let command = protocol::Command::Outbox(tenant, outbox::Command::Retry(id));
    let written = app.propose(tenant, command, write, None, StatusCode::OK).await?.written()?;
    let Reply::Delivery(delivery) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    Ok((written, *delivery))
}

impl App {
    /// 422 at the pointer for a URL that may not be called.
    pub async fn check_url(&self, pointer: &str, url: &str) -> Result<(), Problem> {
        self.system
            .outbound
            .check(url)
            .await
            .map_err(|error| Problem::invalid(pointer, error.to_string()))
    }

    /// The secret that verifies a tenant's callbacks to a URL, if there is one.
    pub fn callback_secret(
        &self,
        tenant: TenantId,
        url: Option<&str>,
    ) -> Result<Option<String>, Problem> {
        let map = self.map()?;
        Ok(url.map(|url| actors::outbox::secret(&Pepper::new(&map.secrets.pepper), tenant, url)))
    }
}

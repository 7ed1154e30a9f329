//! `/v1/credits`: money that pays for open and later invoices.

use api::billing::{Credit, Credits};
use axum::http::StatusCode;
use protocol::billing::{Command, Query, Report};
use protocol::operators::Right;
use protocol::{Name, Reply};
use web::app::App;
use web::auth::{Caller, Operator, USAGE_READ};
use web::error::{HttpResult, Problem, internal};
use web::json::fields::future;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

use crate::payments::cents;
use crate::reports::{self, NamedTenant};

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(grant), Guards::operator(Right::Tenants))
}

/// The credits of the tenant, and their balance
#[utoipa::path(get, path = "/v1/credits", tag = "billing", operation_id = "credits_list",
    responses((status = 200, description = "The credits", body = Credits)))]
async fn list(app: App, caller: Caller<USAGE_READ>) -> Result<axum::Json<Credits>, Problem> {
    let report = reports::report(&app, caller.tenant, Query::Credits).await?;
    let Report::Credits { balance_minor, credits, has_more, at } = report else {
        return Err(internal(()));
    };
    let data = credits.into_iter().map(|credit| Credit::of(credit, at)).collect();
    Ok(axum::Json(Credits { balance_minor, data, has_more }))
}

/// Body of `POST /v1/tenants/{id}/credits`.
#[derive(Debug)]
struct Grant(Command);

request_schemas!(Grant = "GrantCredit");

impl FromShape for Grant {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let amount_minor = object.required("amount_minor", cents);
        let reason =
            object.required("reason", |it| it.about("The tenant sees it").parsed(Name::parse));
        let expires_at = object.optional("expires_at", |at| {
            at.about("It pays for usage up to that day").parsed(future)
        });
        let reason = reason?.to_string();
        Some(Self(Command::Credit { amount_minor: amount_minor?, expires_at, reason }))
    }
}

/// Give a tenant a credit
#[utoipa::path(post, path = "/v1/tenants/{id}/credits", tag = "tenants", operation_id = "credits_grant",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 201, description = "The credit", body = Credit)))]
async fn grant(app: App, operator: Operator, path: NamedTenant, body: Json<Grant>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Segments((tenant,)) = path?;
    let written = reports::create(&app, tenant, body.value.0, &write).await?;
    let Reply::Credit(credit) = written.reply.clone() else { return Err(internal(())) };
    let at = credit.created_at;
    Ok(written.respond(StatusCode::CREATED, &Credit::of(*credit, at)))
}

//! `PUT /v1/keys/{id}/budget`: the money that a key may spend in a month.

use api::keys::KeyBudget;
use axum::http::StatusCode;
use protocol::KeyId;
use protocol::keys::Command;
use protocol::plans::Override;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, KEYS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

use crate::bodies::one_override;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(set), Guards::WRITE.since(ProtocolRange::BOOKS))
}

#[derive(Debug)]
struct NewBudget(Override);

request_schemas!(NewBudget = "SetKeyBudget");

impl FromShape for NewBudget {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(one_override(object, "budget")))
    }
}

/// Set the budget of a key, or lift it with `null`. The spending under its old budget still counts
#[utoipa::path(put, path = "/v1/keys/{id}/budget", tag = "keys", operation_id = "keys_set_budget",
    params(("id" = u32, Path, description = "The key")),
    responses((status = 200, description = "The budget", body = KeyBudget)))]
async fn set(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Result<Segments<(KeyId,)>, Problem>,
    body: Json<NewBudget>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((key,)) = path?;
    if body.value.0 == Override::Plan {
        return Err(Problem::invalid("/budget", "is missing; null lifts the budget"));
    }
    let cents = body.value.0.over(None);
    let command = Command::SetBudget { key, cents, within: caller.scopes() };
    let command = protocol::Command::Key(caller.tenant, command);
    let response = app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?;
    Ok(response.written()?.respond(StatusCode::OK, &KeyBudget { key_id: key.0, budget: cents }))
}

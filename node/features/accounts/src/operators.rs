//! `/admin/v1/keys`: operator keys, their rights and their revocation.

use api::List;
use api::keys::Deleted;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::operators::{Command, NewOperatorKey, OperatorKey, Right, Rights};
use protocol::{KeyId, Name, Reply, Time, keys, nodes};
use web::app::{App, unanswered};
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::json::fields::future;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::operator(Right::All))
        .with(handler!(list), Guards::operator(Right::Read))
        .with(handler!(get), Guards::operator(Right::Read))
        .with(handler!(revoke), Guards::operator(Right::All))
}

/// Body of `POST /admin/v1/keys`.
#[derive(Debug)]
struct Create {
    name: Name,
    rights: Rights,
    expires_at: Option<Time>,
}

request_schemas!(Create = "CreateOperatorKey");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.required("name", |name| name.parsed(Name::parse));
        let words = Right::EACH.map(|right| (right.name(), right));
        let rights = object.required("rights", |rights| {
            rights.list(1..=Right::EACH.len(), |right| right.one_of(&words))
        });
        let expires_at = object.optional("expires_at", |at| at.parsed(future));
        Some(Self { name: name?, rights: rights?.into_iter().collect(), expires_at })
    }
}

/// Make an operator key with some rights or all
#[utoipa::path(post, path = "/admin/v1/keys", tag = "cluster",
    operation_id = "operator_keys_create",
    responses((status = 201, description = "The key, shown once", body = api::operators::NewOperatorKey)))]
async fn create(app: App, operator: Operator, body: Json<Create>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Create { name, rights, expires_at } = body.value;
    let api_key = keys::admin_key(rand::random());
    let digest = app.digest("operator", &[api_key.as_bytes()])?;
    let prefix = keys::admin_prefix(&api_key);
    let new = NewOperatorKey { name, digest, prefix, rights, expires_at };
    let command = nodes::Command::Operator(Command::Create(new));
    let written = app.propose_meta(command, &write, Some(&api_key), StatusCode::CREATED).await?;
    let Reply::OperatorKey(key) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    let api_key = match &written.replayed {
        Some(Some(sealed)) => app.unseal(&write, sealed)?,
        Some(None) | None => api_key,
    };
    Ok(written.respond(
        StatusCode::CREATED,
        &api::operators::NewOperatorKey { api_key, key: shown(&key) },
    ))
}

/// Operator keys
#[utoipa::path(get, path = "/admin/v1/keys", tag = "cluster",
    operation_id = "operator_keys_list",
    responses((status = 200, description = "All of them", body = List<api::operators::OperatorKey>)))]
async fn list(app: App, _: Operator) -> HttpResult {
    let keys = app.system.operators.list().await.map_err(|error| unanswered(&error))?;
    Ok(axum::Json(List::new(keys.iter().map(shown).collect(), None)).into_response())
}

/// One operator key
#[utoipa::path(get, path = "/admin/v1/keys/{id}", tag = "cluster",
    operation_id = "operator_keys_get",
    params(("id" = u32, Path, description = "The key")),
    responses((status = 200, description = "The key", body = api::operators::OperatorKey)))]
async fn get(app: App, _: Operator, path: Result<Segments<(KeyId,)>, Problem>) -> HttpResult {
    let Segments((id,)) = path?;
    let keys = app.system.operators.list().await.map_err(|error| unanswered(&error))?;
    let key = keys.iter().find(|key| key.id == id).ok_or_else(Problem::not_found)?;
    Ok(axum::Json(shown(key)).into_response())
}

/// Revoke an operator key; the last one that has all rights and does not expire stays
#[utoipa::path(delete, path = "/admin/v1/keys/{id}", tag = "cluster",
    operation_id = "operator_keys_revoke",
    params(("id" = u32, Path, description = "The key")),
    responses((status = 200, description = "No node accepts it any more", body = Deleted),
        (status = 409, response = ProblemResponse)))]
async fn revoke(
    app: App,
    operator: Operator,
    path: Result<Segments<(KeyId,)>, Problem>,
) -> HttpResult {
    let write = operator.idempotent_write(BodyDigests::of_nothing());
    let Segments((id,)) = path?;
    let command = nodes::Command::Operator(Command::Revoke(id));
    let written = app.propose_meta(command, &write, None, StatusCode::OK).await;
    // Also after a refusal or a repeated request: the first one may not have been acknowledged.
    app.system.operators.wait_for_revocation().await;
    Ok(written?.respond(StatusCode::OK, &Deleted { key_id: id.0, deleted: true }))
}

fn shown(key: &OperatorKey) -> api::operators::OperatorKey {
    api::operators::OperatorKey {
        key_id: key.id.0,
        name: key.name.to_string(),
        key_prefix: key.prefix.clone(),
        rights: key.rights.names().map(str::to_owned).collect(),
        created_at: key.created_at.to_string(),
        expires_at: key.expires_at.map(|at| at.to_string()),
    }
}

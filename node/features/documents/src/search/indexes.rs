//! `/v1/indexes`: the state of a tenant's indexes, and new generations of its vector index.

use actors::indexes::SearchResponse;
use api::List;
use api::search::IndexStatus;
use axum::http::StatusCode;
use protocol::Name;
use protocol::documents::search::{self as owner, DEFAULT_ENCODER, Encoder, Generations};
use protocol::features::Feature;
use protocol::tenants::Tenant;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{Code, HttpResult, Outcome, Problem, internal};
use web::grants::Viewpoint;
use web::idempotency::IdempotentWrite;
use web::json::{Empty, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::{boxed, model_choice};

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(rebuild), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(rollback), Guards::closed_by(&[Feature::Documents]))
}

/// The text index first, then the generations of the vector index.
#[boxed]
pub async fn status(app: &App, viewpoint: &Viewpoint) -> Result<Vec<IndexStatus>, Problem> {
    match crate::scopes::ask_owner(app, viewpoint, owner::Request::Status).await? {
        (SearchResponse::Status(all), _) => Ok(all),
        _ => Err(internal(())),
    }
}

/// The indexes of the tenant, and how far they are
#[utoipa::path(get, path = "/v1/indexes", tag = "indexes", operation_id = "indexes_list",
    responses((status = 200, description = "All indexes", body = List<IndexStatus>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
) -> Result<axum::Json<List<IndexStatus>>, Problem> {
    let viewpoint = caller.viewpoint();
    Ok(axum::Json(List::new(status(&app, &viewpoint).await?, None)))
}

/// Body of a request to rebuild the vector index, with the name of the encoder if it chooses one.
#[derive(Debug)]
struct Rebuild(Option<Name>);

request_schemas!(Rebuild = "RebuildIndex");

impl FromShape for Rebuild {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(object.optional("model", |name| {
            name.about("An encoder; `encoder` if absent").parsed(Name::parse)
        })))
    }
}

/// Build a new vector index beside the active one, and switch if its recall is good
#[utoipa::path(post, path = "/v1/indexes/rebuild", tag = "indexes", operation_id = "indexes_rebuild",
    responses((status = 202, description = "All indexes", body = List<IndexStatus>)))]
async fn rebuild(app: App, caller: Caller<DOCUMENTS_WRITE>, body: Json<Rebuild>) -> HttpResult {
    let chosen = encoder(&app, caller.key().map(|key| &key.tenant), body.value.0).await?;
    start(&app, &caller, Some(chosen), &caller.idempotent_write(body.digests)).await
}

/// The encoder of a name, or the default one, if the tenant may use it.
#[boxed]
pub async fn encoder(
    app: &App,
    tenant: Option<&Tenant>,
    name: Option<Name>,
) -> Result<(String, Encoder), Problem> {
    app.sync_map().await?;
    Ok(match name.filter(|name| name.as_str() != DEFAULT_ENCODER) {
        None => (
            DEFAULT_ENCODER.to_owned(),
            app.map()?.models.encoder(DEFAULT_ENCODER).ok_or_else(crate::scopes::no_encoder)?,
        ),
        Some(name) => {
            model_choice::usable(app, tenant, &name, "/model").await?;
            let encoder = app.map()?.models.encoder(name.as_str());
            (
                name.to_string(),
                encoder.ok_or_else(|| Problem::invalid("/model", "must name an encoder"))?,
            )
        }
    })
}

/// Go back to the previous vector index, after it has caught up
#[utoipa::path(post, path = "/v1/indexes/rollback", tag = "indexes", operation_id = "indexes_rollback",
    responses((status = 202, description = "All indexes", body = List<IndexStatus>)))]
async fn rollback(app: App, caller: Caller<DOCUMENTS_WRITE>, body: Json<Empty>) -> HttpResult {
    start(&app, &caller, None, &caller.idempotent_write(body.digests)).await
}

/// Starts a generation with an encoder, or with that of the previous generation.
async fn start(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    chosen: Option<(String, Encoder)>,
    write: &IdempotentWrite,
) -> HttpResult {
    let viewpoint = caller.viewpoint();
    let decide = || async {
        let (now, read) =
            app.find::<Generations>(caller.tenant, Generations::record().key).await?.unzip();
        let map = app.map()?;
        let previous = now
            .as_ref()
            .and_then(|now| now.previous.clone())
            .filter(|it| map.models.has(it.encoder));
        let none = || {
            Problem::new(Code::Conflict)
                .detail("there is no previous index, or its encoder was removed")
        };
        let (model, encoder) = chosen
            .clone()
            .or_else(|| previous.map(|it| (it.model, it.encoder)))
            .ok_or_else(none)?;
        Ok((replacing(&Generations::rebuild(now, model, encoder), read.unwrap_or(0))?, ()))
    };
    let (written, ()) =
        app.commit_decision(caller, write, (StatusCode::ACCEPTED, Cost::Units(0)), decide).await?;
    let all = status(app, &viewpoint).await.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    Ok(written.respond(StatusCode::ACCEPTED, &List::new(all, None)))
}

//! `/v1/models`: models that operators upload, their versions, and the versions in use.

use actors::models::{Key, WarmupError};
use api::List;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::models::{Canary, Command, Model, PER_MILLE, Target, Version};
use protocol::operators::Right;
use protocol::{Name, Reply, nodes};
use web::app::{App, CommittedWrite};
use web::auth::Operator;
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, InvalidField, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{Empty, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

mod upload;

/// The model name in the request path.
type Named = Result<Segments<(Name,)>, Problem>;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::operator(Right::Cluster))
        .with(handler!(list), Guards::operator(Right::Monitor))
        .with(handler!(get), Guards::operator(Right::Monitor))
        .with(handler!(upload::upload), Guards::operator(Right::Cluster))
        .with(handler!(versions), Guards::operator(Right::Monitor))
        .with(handler!(set_alias), Guards::operator(Right::Cluster))
        .with(handler!(roll_back), Guards::operator(Right::Cluster))
        .with(handler!(remove), Guards::operator(Right::Cluster))
}

/// Body of `POST /v1/models`.
#[derive(Debug)]
struct Create {
    name: Name,
}

request_schemas!(Create = "CreateModel");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.required("name", |name| name.parsed(Name::parse));
        Some(Self { name: name? })
    }
}

/// Make a model, without a version yet
#[utoipa::path(post, path = "/v1/models", tag = "models",
    operation_id = "models_create",
    responses((status = 201, description = "The model", body = api::models::Model),
        (status = 409, response = ProblemResponse)))]
async fn create(app: App, operator: Operator, body: Json<Create>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let name = body.value.name;
    let command = Command::Create { name: name.clone() };
    let (written, model) = change(&app, command, &write, StatusCode::CREATED).await?;
    let revision = model.revision;
    Ok(tagged(written.respond(StatusCode::CREATED, &shown(&name, &model)), revision))
}

/// The models, by name
#[utoipa::path(get, path = "/v1/models", tag = "models",
    operation_id = "models_list",
    responses((status = 200, description = "All of them but the built-in one",
        body = List<api::models::Model>)))]
async fn list(app: App, _: Operator) -> HttpResult {
    app.sync_map().await?;
    let map = app.map()?;
    let rows = map.models.models.iter().map(|(name, model)| shown(name, model)).collect();
    Ok(axum::Json(List::new(rows, None)).into_response())
}

/// One model
#[utoipa::path(get, path = "/v1/models/{name}", tag = "models",
    operation_id = "models_get",
    params(("name" = String, Path, description = "The model"), Conditions),
    responses((status = 200, description = "The model", body = api::models::Model)))]
async fn get(app: App, _: Operator, path: Named, conditions: Conditions) -> HttpResult {
    let Segments((name,)) = path?;
    let model = known(&app, &name).await?;
    conditions.select(axum::Json(shown(&name, &model)).into_response(), model.revision)
}

/// The versions of a model, oldest first
#[utoipa::path(get, path = "/v1/models/{name}/versions", tag = "models",
    operation_id = "models_list_versions",
    params(("name" = String, Path, description = "The model")),
    responses((status = 200, description = "All of them", body = List<api::models::Version>)))]
async fn versions(app: App, _: Operator, path: Named) -> HttpResult {
    let Segments((name,)) = path?;
    let model = known(&app, &name).await?;
    Ok(axum::Json(List::new(shown(&name, &model).versions, None)).into_response())
}

/// The model of a path.
async fn known(app: &App, name: &Name) -> Result<Model, Problem> {
    app.sync_map().await?;
    app.map()?.models.models.get(name).cloned().ok_or_else(Problem::not_found)
}

/// Body of `PUT /v1/models/{name}/alias`.
#[derive(Debug)]
struct Alias {
    target: Target,
}

request_schemas!(Alias = "SetModelAlias");

impl FromShape for Alias {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let version = object.required("version", |version| version.integer(1..=u32::MAX));
        let canary = object.nullable("canary", |canary| {
            canary.named("ModelCanary").object(|canary| {
                let version = canary.required("version", |version| version.integer(1..=u32::MAX));
                let share = 1..=PER_MILLE as u16 - 1;
                let per_mille = canary.required("per_mille", |share_of| {
                    share_of.about("Documents out of 1,000 that this version gets").integer(share)
                });
                Some(Canary { version: version?, per_mille: per_mille? })
            })
        });
        Some(Self { target: Target { version: version?, canary: canary.flatten() } })
    }
}

/// Put a version into use once it is loaded on every live node
#[utoipa::path(put, path = "/v1/models/{name}/alias", tag = "models",
    operation_id = "models_set_alias",
    params(("name" = String, Path, description = "The model"),
        Conditions),
    responses((status = 200, description = "The model; the version serves", body = api::models::Model),
        (status = 503, response = ProblemResponse)))]
async fn set_alias(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Alias>,
) -> HttpResult {
    let Segments((name,)) = path?;
    let write = operator.idempotent_write(body.digests);
    let target = body.value.target;
    let model = known(&app, &name).await?;
    let pointers = ["/version", "/canary/version"];
    let missing = target.versions().zip(pointers).filter(|(number, _)| !has(&model, *number));
    let mistakes: Vec<InvalidField> = missing
        .map(|(number, pointer)| InvalidField {
            pointer: pointer.to_owned(),
            detail: format!("there is no version {number}"),
        })
        .collect();
    if !mistakes.is_empty() {
        return Err(Problem::validation(mistakes));
    }
    let if_revision = conditions.bind(async { Ok(Some(model.revision)) }).await?;
    serve(&app, name, &model, target, if_revision, &write).await
}

/// Go back to the versions that were in use before
#[utoipa::path(post, path = "/v1/models/{name}/rollback", tag = "models",
    operation_id = "models_roll_back",
    params(("name" = String, Path, description = "The model"), Conditions),
    responses((status = 200, description = "The model; its earlier versions serve",
            body = api::models::Model),
        (status = 409, response = ProblemResponse),
        (status = 503, response = ProblemResponse)))]
async fn roll_back(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Empty>,
) -> HttpResult {
    let Segments((name,)) = path?;
    let write = operator.idempotent_write(body.digests);
    let model = known(&app, &name).await?;
    let Some(previous) = model.previous else {
        return Err(Problem::new(Code::Conflict).detail("nothing served before"));
    };
    // A repeated request must not undo the rollback of the first one.
    let from = conditions.bind(async { Ok(Some(model.revision)) }).await?;
    let from = from.or_else(|| operator.idempotency_key.get().is_none().then_some(model.revision));
    serve(&app, name, &model, previous, from, &write).await
}

/// Loads the versions on all nodes before it commits that they are in use, so that no request has to wait for a
/// model.
async fn serve(
    app: &App,
    name: Name,
    model: &Model,
    target: Target,
    if_revision: Option<u64>,
    write: &IdempotentWrite,
) -> HttpResult {
    let keys: Vec<Key> = target.versions().map(|number| (model.id, number)).collect();
    app.system.models.warm_everywhere(&keys).await.map_err(|error| not_warm(&error))?;
    let command = Command::SetTarget { name: name.clone(), target, if_revision };
    let (written, model) = change(app, command, write, StatusCode::OK).await?;
    let revision = model.revision;
    Ok(tagged(written.respond(StatusCode::OK, &shown(&name, &model)), revision))
}

fn not_warm(error: &WarmupError) -> Problem {
    Problem::new(Code::NotReady).detail(error.to_string()).outcome(Outcome::NotApplied)
}

/// Remove a version that is not in use
#[utoipa::path(delete, path = "/v1/models/{name}/versions/{version}", tag = "models",
    operation_id = "models_delete_version",
    params(("name" = String, Path, description = "The model"),
        ("version" = u32, Path, description = "The number of the version")),
    responses((status = 200, description = "It is gone", body = api::models::VersionDeleted),
        (status = 409, response = ProblemResponse)))]
async fn remove(
    app: App,
    operator: Operator,
    path: Result<Segments<(Name, u32)>, Problem>,
    body: Json<Empty>,
) -> HttpResult {
    let Segments((name, version)) = path?;
    let write = operator.idempotent_write(body.digests);
    let command = Command::RemoveVersion { name, version };
    let (written, _) = change(&app, command, &write, StatusCode::OK).await?;
    Ok(written.respond(StatusCode::OK, &api::models::VersionDeleted { version, deleted: true }))
}

async fn change(
    app: &App,
    command: Command,
    write: &IdempotentWrite,
    status: StatusCode,
) -> Result<(CommittedWrite, Model), Problem> {
    let command = nodes::Command::Model(command);
    let written = app.propose_meta(command, write, None, status).await?;
    let Reply::Model(model) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    Ok((written, *model))
}

fn has(model: &Model, version: u32) -> bool {
    model.versions.contains_key(&version)
}

fn shown(name: &Name, model: &Model) -> api::models::Model {
    api::models::Model {
        name: name.to_string(),
        versions: model
            .versions
            .iter()
            .map(|(&number, version)| version_shown(number, version))
            .collect(),
        alias: model.target.map(alias_shown),
        previous: model.previous.map(alias_shown),
        revision: model.revision,
        created_at: model.created_at.to_string(),
    }
}

fn version_shown(number: u32, version: &Version) -> api::models::Version {
    api::models::Version {
        version: number,
        sha256: version.artefact.sha256.to_string(),
        bytes: version.artefact.bytes,
        task: version.task.name().to_owned(),
        precision: version.precision.to_string(),
        batch_dependent: version.batch_dependent,
        labels: version.labels.iter().map(Name::to_string).collect(),
        added_at: version.added_at.to_string(),
    }
}

fn alias_shown(target: Target) -> api::models::Alias {
    let canary = target
        .canary
        .map(|Canary { version, per_mille }| api::models::Canary { version, per_mille });
    api::models::Alias { version: target.version, canary }
}

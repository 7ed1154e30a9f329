//! `GET /openai/v1/models`, and what the name of a model stands for.

use std::convert::Infallible;

use axum::Json;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::keys::Scope;
use protocol::models::{RERANKER, Task};
use protocol::records::RecordKey;
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{ANY, Caller};
use web::error::Problem;
use web::grants::Viewpoint;
use web::json::Item;
use web::query::{Keyed, Segments};

/// The model that answers from all documents. `documents:NAME` answers from one collection.
const DOCUMENTS: &str = "documents";
/// The name that stands for the encoder of the search.
pub(super) const DEFAULT: &str = "default";

#[derive(Debug, Serialize, ToSchema)]
pub(super) struct OpenAiModels {
    object: &'static str,
    data: Vec<OpenAiModel>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(super) struct OpenAiModel {
    id: String,
    object: &'static str,
    /// Always 0.
    created: u64,
    owned_by: &'static str,
}

impl OpenAiModel {
    fn named(id: String) -> Self {
        Self { id, object: "model", created: 0, owned_by: "skep" }
    }
}

/// The model for chats, and the encoders and the reranker that the tenant may use
#[utoipa::path(get, path = "/openai/v1/models", tag = "openai", operation_id = "openai_models",
    responses((status = 200, description = "The models", body = OpenAiModels)))]
pub(super) async fn list(app: App, caller: Caller<ANY>) -> Result<Json<OpenAiModels>, Problem> {
    let data = names(&app, &caller)?.into_iter().map(OpenAiModel::named).collect();
    Ok(Json(OpenAiModels { object: "list", data }))
}

/// One model
#[utoipa::path(get, path = "/openai/v1/models/{id}", tag = "openai", operation_id = "openai_model",
    params(("id" = String, Path, description = "A model of the list, `default` or `documents:COLLECTION`")),
    responses((status = 200, description = "The model", body = OpenAiModel)))]
pub(super) async fn get(
    app: App,
    caller: Caller<ANY>,
    path: Keyed<String>,
) -> Result<Json<OpenAiModel>, Problem> {
    let Segments((id,)) = path?;
    let wanted = if id == DEFAULT { DEFAULT_ENCODER } else { id.as_str() };
    if !names(&app, &caller)?.iter().any(|name| name == wanted) {
        let may_read = caller.scopes().has(Scope::DocumentsRead);
        let name = collection(&id)?.filter(|_| may_read).ok_or_else(Problem::not_found)?;
        check_collection(&app, &caller.viewpoint(), name).await?;
    }
    Ok(Json(OpenAiModel::named(id)))
}

fn names(app: &App, caller: &Caller<ANY>) -> Result<Vec<String>, Problem> {
    let map = app.map()?;
    let mut names = vec![DOCUMENTS.to_owned()];
    for name in map.models.models.keys() {
        let may_use = caller.key().is_none_or(|key| key.tenant.may_use(name));
        let name = name.as_str();
        if map.models.encoder(name).is_some() && (may_use || name == DEFAULT_ENCODER) {
            names.push(name.to_owned());
        }
    }
    names.extend(map.models.serving(RERANKER, Task::Reranker).map(|_| RERANKER.to_owned()));
    Ok(names)
}

/// Reads any text, because an unknown model is 404 instead of a mistake in the body.
pub(super) fn any_name(item: Item<'_, '_>) -> Option<String> {
    item.parsed(|name: &str| Ok::<_, Infallible>(name.to_owned()))
}

/// Reads the name of a model that answers.
pub(super) fn answering(item: Item<'_, '_>) -> Option<String> {
    any_name(item.about("`documents` or `documents:COLLECTION`").example(DOCUMENTS))
}

/// The collection that the name of a model selects.
pub(super) fn collection(model: &str) -> Result<Option<RecordKey>, Problem> {
    match model.split_once(':') {
        None if model == DOCUMENTS => Ok(None),
        Some((DOCUMENTS, name)) => {
            RecordKey::parse(name).map(Some).map_err(|_| Problem::not_found())
        }
        _ => Err(Problem::not_found()),
    }
}

/// 404 unless the caller sees a document in the collection.
pub(super) async fn check_collection(
    app: &App,
    viewpoint: &Viewpoint,
    name: RecordKey,
) -> Result<(), Problem> {
    if documents::scopes::lacks_collection(app, viewpoint, name).await? {
        return Err(Problem::not_found());
    }
    Ok(())
}

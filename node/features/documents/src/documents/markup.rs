//! The routes of suggestions and comments.

use actors::documents::Changed;
use api::markup::{Markup, MarkupResult};
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use base::grant::Grant;
use base::shares::compute;
use protocol::documents::markup::{Decisions, Marking, Participant, Signature};
use protocol::documents::{Action, Change, Unit};
use protocol::features::Feature;
use protocol::id::DocumentId;
use protocol::versions::ProtocolRange;
use web::admission::{Admitted, storing};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{HttpResult, Problem, internal};
use web::json::{BodyDigests, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Parameters, Query, key};

use super::granted::{Commenter, Granted};
use super::store::first_result;
use super::{Named, change_documents, content_of, stored_document};

mod bodies;
pub(super) mod names;
pub(super) mod rounds;
mod show;
pub(super) mod stored;

use bodies::{Additions, Comments, Decide, Receive, Suggestions};
use names::Names;
use show::{States, View};

pub(super) fn operations() -> Operations {
    let write = || Guards::closed_by(&[Feature::Documents]).since(ProtocolRange::MARKUP);
    Operations::new()
        .with(handler!(get), Guards::READ)
        .with(handler!(suggest), write())
        .with(handler!(comment), write())
        .with(handler!(decide), write())
        .with(handler!(receive), write())
}

#[derive(Debug)]
struct MarkupQuery {
    unit: Unit,
    states: States,
}

impl FromQuery for MarkupQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let unit = parameters.one_of("unit", &Unit::NAMES).unwrap_or_default();
        let states = parameters.one_of("state", &[("open", States::Open), ("all", States::All)]);
        parameters.about("unit", "The unit of offsets; `char` if absent");
        parameters.about("state", "`all` adds decided suggestions and resolved comments");
        Some(Self { unit, states: states.unwrap_or(States::Open) })
    }
}

/// The suggestions and comments of a document
#[utoipa::path(get, path = "/v1/documents/{id}/markup", tag = "documents", operation_id = "documents_markup",
    params(("id" = String, Path, description = "The document"), Query<MarkupQuery>),
    responses((status = 200, description = "Those that the caller may see", body = Markup)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(MarkupQuery { unit, states }): Query<MarkupQuery>,
) -> HttpResult {
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, key(path)?, Consistency::Linearizable).await?;
    let marks_bytes = document.markup.as_ref().map_or(0, |it| it.marks.bytes);
    let bytes = (document.text.blob.bytes + marks_bytes) as usize;
    let _memory = web::memory::for_read(caller.tenant, bytes).await?;
    let text =
        content_of(document.id, app.system.blobs.of(caller.tenant).text(document.text.blob).await)?;
    let markup = stored::read(&app, caller.tenant, &document).await?;
    let by = Signature {
        actor: caller.principal.name(),
        user: viewpoint.user_id(),
        ..Signature::default()
    };
    let view = View {
        caller: Participant {
            by,
            may_edit: document.check(viewpoint.user(), Action::Edit).is_ok(),
        },
        names: Names::of(&app, caller.tenant, markup.signatures().collect()).await?,
        unit,
        states,
    };
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    let shown =
        compute(bytes, move || view.show(&document, markup, &text)).await.map_err(internal)?;
    Ok((Extension(served), axum::Json(shown)).into_response())
}

/// Suggest changes, which leave the text as it is until they are accepted
#[utoipa::path(post, path = "/v1/documents/{id}/suggestions", tag = "documents", operation_id = "documents_suggest",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The new suggestions", body = MarkupResult),
        (status = 409, response = ProblemResponse), (status = 412, response = ProblemResponse)))]
async fn suggest(
    app: App,
    Commenter(caller): Commenter,
    path: Named,
    body: Json<Suggestions>,
) -> HttpResult {
    add(&app, &caller, key(path)?, body.value.0, body.digests).await
}

/// Comment on words, or reply to comments and suggestions
#[utoipa::path(post, path = "/v1/documents/{id}/comments", tag = "documents", operation_id = "documents_comment",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The new comments and replies", body = MarkupResult),
        (status = 409, response = ProblemResponse), (status = 412, response = ProblemResponse)))]
async fn comment(
    app: App,
    Commenter(caller): Commenter,
    path: Named,
    body: Json<Comments>,
) -> HttpResult {
    add(&app, &caller, key(path)?, body.value.0, body.digests).await
}

async fn add(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    id: DocumentId,
    additions: Additions,
    body: BodyDigests,
) -> HttpResult {
    caller.check_size(1, body.bytes)?;
    let change =
        Change::Mark { id, if_version: additions.if_version, marking: additions.marking()? };
    respond(
        change_documents(app, caller, change, &caller.idempotent_write(body), StatusCode::OK)
            .await?,
    )
}

/// Accept or reject suggestions, and resolve or delete comments
#[utoipa::path(post, path = "/v1/documents/{id}/decisions", tag = "documents", operation_id = "documents_decide",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "All decisions hold; accepting has made one version", body = MarkupResult),
        (status = 409, response = ProblemResponse), (status = 412, response = ProblemResponse)))]
async fn decide(
    app: App,
    Commenter(caller): Commenter,
    path: Named,
    body: Json<Decide>,
) -> HttpResult {
    let id = key(path)?;
    let Decide { verdicts, if_version } = body.value;
    if verdicts.is_empty() {
        return Err(Problem::invalid("/accept", "one of the lists must have an id"));
    }
    let marking = async |grant| {
        let count = rounds::count(&app, &caller, grant, id, &verdicts).await?;
        Ok(Change::Mark { id, if_version, marking: Marking::Decide(Decisions { verdicts, count }) })
    };
    prepared(&app, &caller, body.digests, marking).await
}

/// Take the other side's Word file as suggestions and comments
#[utoipa::path(post, path = "/v1/documents/{id}/rounds", tag = "documents", operation_id = "documents_receive",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "What the file has added. The text is unchanged", body = MarkupResult),
        (status = 412, response = ProblemResponse)))]
async fn receive(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    body: Json<Receive>,
) -> HttpResult {
    let id = key(path)?;
    let marking = async |grant| {
        let round = rounds::compare(&app, &caller, grant, id, &body.value).await?;
        Ok(Change::Mark {
            id,
            if_version: body.value.if_version,
            marking: Marking::Receive(Box::new(round)),
        })
    };
    prepared(&app, &caller, body.digests, marking).await
}

/// Commits a change that a parser may have to prepare. A refused or repeated request prepares nothing.
async fn prepared<F>(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    body: BodyDigests,
    prepare: impl FnOnce(Grant) -> F,
) -> HttpResult
where
    F: Future<Output = Result<Change, Problem>>,
{
    let write = caller.idempotent_write(body);
    match caller.admit(app, &write, storing(1)).await? {
        Admitted::Work(grant) => {
            let change = prepare(grant).await?;
            respond(change_documents(app, caller, change, &write, StatusCode::OK).await?)
        }
        Admitted::Repeated(first) => {
            let changed = first_result(app, caller.tenant, &first).await?;
            respond((*first, changed))
        }
    }
}

fn respond((written, changed): (CommittedWrite, Changed)) -> HttpResult {
    Ok(written.respond(StatusCode::OK, &changed.markup.ok_or_else(|| internal(()))?))
}

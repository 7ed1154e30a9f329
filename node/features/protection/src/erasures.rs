//! `/v1/erasures`: deletes documents or a user, removes them from the files of all nodes, and certifies that.

use api::List;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use documents::Redliner;
use people::SecretBody;
use protocol::id::DocumentId;
use protocol::operators::Right;
use protocol::records::{Collection as _, Record, RecordId};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::error::{Code, HttpResult, Problem, internal};
use web::grants::user_entry;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{Keyed, Page, Query, Read, key};
use web::sweep::DOCUMENTS_MAX;

mod certificate;
mod clear;
mod counts;
mod owners;
mod preview;
pub(crate) mod record;
mod request;
pub(crate) mod restored;
mod runner;
pub(crate) mod tenants;

use record::Erasure;
use request::Request;
pub(crate) use runner::TIMERS;

/// The operations of this module.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::WRITE.while_suspended())
        .with(handler!(preview::preview), Guards::WRITE.while_suspended())
        .with(handler!(tenants::get), Guards::operator(Right::Read))
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
}

request_schemas!(Request = "NewErasure");

impl FromShape for Request {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let documents = object.optional("documents", |all| {
            all.about("Ids of documents, also of deleted ones")
                .list(0..=DOCUMENTS_MAX, |id| id.parsed(DocumentId::parse))
        });
        let user =
            object.optional("user", |user| web::users::name_or_address(user.example("author")));
        Some(Self { documents: documents.into_iter().flatten().collect(), user })
    }
}

/// Erase documents, or a user with the documents that only this user owns
#[utoipa::path(post, path = "/v1/erasures", tag = "erasures", operation_id = "erasures_create",
    request_body = Request,
    responses((status = 202, description = "The named documents and the user are deleted, and the erasure runs",
            body = api::erasures::Erasure),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
async fn create(
    app: App,
    eraser: Redliner,
    body: Result<SecretBody<Request>, Problem>,
) -> HttpResult {
    let body = body.and_then(|body| body.value.check().map(|()| body));
    let body = eraser.or_missing_scope(body)?;
    let Redliner(caller) = eraser;
    let write = caller.idempotent_write(body.digests);
    let decide = || body.value.decide(&app, &caller);
    let terms = (StatusCode::ACCEPTED, Cost::Free);
    let committed = app.commit_decision(&caller, &write, terms, decide).await;
    let is_of_state = |it: &Problem| matches!(it.code(), Code::ScopeMissing | Code::Validation);
    let (written, shown) = match committed {
        // The first request may have deleted the user, or the document with the grant that allowed it.
        Err(problem) if is_of_state(&problem) && write.key.is_some() => {
            let first = app.first_decision(Problem::not_found(), caller.tenant, &write);
            let first = first.await;
            first.map_err(|other| if other.code() == Code::NotFound { problem } else { other })?
        }
        committed => committed?,
    };
    app.await_journal(caller.tenant).await;
    Ok(written.respond(StatusCode::ACCEPTED, &shown))
}

/// The erasures of the tenant, by time and without their certificates
#[utoipa::path(get, path = "/v1/erasures", tag = "erasures", operation_id = "erasures_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::erasures::Erasure>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let own = caller.viewpoint().limited_to().map(|user| user_entry(user, ""));
    let show = |_, record: Record| Some(record.value::<Erasure>().ok()?.shown());
    app.record_page(caller.tenant, (Some(Erasure::NAME), own), page, show).await
}

/// One erasure, with its certificate when it is completed
#[utoipa::path(get, path = "/v1/erasures/{id}", tag = "erasures", operation_id = "erasures_get",
    params(("id" = String, Path, description = "The erasure"), Query<Read<()>>),
    responses((status = 200, description = "The erasure", body = api::erasures::Erasure)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let id = RecordId::of::<Erasure>(key(path)?);
    let (record, served) = app.record(caller.tenant, id, consistency).await?;
    let erasure: Erasure = record.value().map_err(internal)?;
    if !caller.viewpoint().reaches(erasure.requested_by.as_ref()) {
        return Err(Problem::not_found());
    }
    let shown = erasure.with_certificate(&app, caller.tenant).await?;
    Ok((Extension(served), axum::Json(shown)).into_response())
}

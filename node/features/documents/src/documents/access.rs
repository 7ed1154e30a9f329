//! `/v1/documents/{id}/access`: whether a document is restricted, and the roles of users on it.

use api::documents::DocumentAccess;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::documents::{Access, Action, Change, Document};
use protocol::id::DocumentId;
use protocol::versions::ProtocolRange;
use web::app::{App, denied};
use web::auth::{DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::json::Json;
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, key};

use super::Named;
use super::granted::Granted;
use super::store::{change_documents, first_result, stored_document};

mod asked;
mod mails;
mod people;
mod sent;

use asked::PutDocumentAccess;
pub use asked::{PutAccess, show_access};
use mails::Notification;
pub(crate) use sent::SentMails;

const ACCESS: &str = "/v1/documents/{id}/access";

pub(super) fn operations() -> Operations {
    // The limits refuse a suspended tenant every change that is no revocation.
    Operations::new()
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE.while_suspended())
        .merge(people::operations())
}

/// Whether a document is restricted, and its grants
#[utoipa::path(get, path = ACCESS, tag = "documents", operation_id = "documents_access",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The access", body = DocumentAccess)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    conditions: Conditions,
) -> HttpResult {
    let id = key(path)?;
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    let version = document.access.version();
    let shown = show_access(&app, caller.tenant, document.access).await?;
    conditions.select((Extension(served), axum::Json(shown)).into_response(), version)
}

/// Restrict a document or open it, and replace its grants
#[utoipa::path(put, path = ACCESS, tag = "documents", operation_id = "documents_put_access",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The access; it holds on every node", body = DocumentAccess),
        (status = 403, response = ProblemResponse)))]
async fn put(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    conditions: Conditions,
    body: Json<PutDocumentAccess>,
) -> HttpResult {
    let id = key(path)?;
    let tenant = caller.tenant;
    let write = caller.idempotent_write(body.digests);
    let PutDocumentAccess { asked, notifies } = body.value;
    let viewpoint = caller.viewpoint();
    if notifies {
        app.check_protocol(ProtocolRange::MARKUP)?;
    }
    // The right is checked before the users are looked up, so that only an owner learns whether one exists.
    let before = changeable(&app, &viewpoint, id).await;
    let (written, changed, access) = match &before {
        Ok(document) => {
            let access =
                asked.resolve(&app, tenant, &document.access, document.collection.clone()).await?;
            let if_version = conditions.bind(async { Ok(Some(document.access.version())) }).await?;
            let Access { is_restricted, grants, groups, .. } = access.clone();
            let groups = asked.names_groups().then_some(groups);
            let change = Change::Share { id, if_version, is_restricted, grants, groups };
            let (written, changed) =
                change_documents(&app, &caller, change, &write, StatusCode::OK).await?;
            (written, changed, access)
        }
        // With the first request, an owner may have given up its own grant.
        Err(problem) => {
            let first = app.replay_or(problem.clone(), tenant, &write).await?;
            let changed = first_result(&app, tenant, &first).await?;
            (first, changed, asked.resolve(&app, tenant, &Access::default(), None).await?)
        }
    };
    let version = changed.access_version.ok_or_else(|| internal(()))?;
    let idempotency_key = write.key.as_deref();
    let mails =
        Notification { app: &app, caller: &caller, id, access_version: version, idempotency_key };
    let notified = match &before {
        _ if !notifies => None,
        Ok(before) if written.replayed.is_none() => {
            Some(Box::pin(mails.send(before, &access)).await)
        }
        Ok(_) | Err(_) => Some(mails.count_sent().await?),
    };
    let shown = DocumentAccess { version, notified, ..show_access(&app, tenant, access).await? };
    Ok(tagged(written.respond(StatusCode::OK, &shown), version))
}

/// A document whose access the caller may change. The owner of the shard checks that again.
async fn changeable(app: &App, viewpoint: &Viewpoint, id: DocumentId) -> Result<Document, Problem> {
    let (document, _) = stored_document(app, viewpoint, id, Consistency::Linearizable).await?;
    document.check(viewpoint.user(), Action::Share).map_err(denied)?;
    Ok(document)
}

//! `/v1/uploads`: files of a tenant. A file is announced, gets its content through a signed URL, and is completed.

use std::sync::Arc;

use api::List;
use api::records::{DeletedRecord, Resource as _};
use axum::Extension;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::MethodFilter;
use protocol::id::FileId;
use protocol::records::{Admission, Check, Transaction};
use protocol::{Command, Reply};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::body::BodyStream;
use web::conditions::Conditions;
use web::context::Context;
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, Empty, Json};
use web::openapi::{Binary, ProblemResponse};
use web::operations::{Guards, Operations, handler};
use web::optimistic::contended;
use web::query::{Keyed, Page, Query, Read, Segments};
use web::signed::{self, Signed};

use crate::uploads::content::{admit_content, receive};
use crate::uploads::file::{by_user, reached_file, stored_file};

mod announce;
mod changes;
mod content;
mod file;
pub(crate) mod portable;
mod read;
mod spool;
mod version;

pub use changes::{Changes, Contents};
pub use content::Uploads;
pub use content::arrived_file;
pub use file::{FILES_MAX, File};
pub use read::{Account, WholeText, file_bytes, read_file, unreadable, whole_text};
pub(super) use spool::{Spool, disk};
pub use version::{FileText, Handling, Ocr, file_text, layout};

const ONE: &str = "/v1/uploads/{id}";
const SIGNED: &str = "/signed/files/{id}";
/// Actor in the audit for a request to a signed URL.
const ACTOR: &str = "signed-url";
/// Attempts to write a file while other requests change it.
const ATTEMPTS_MAX: usize = 8;

pub fn operations() -> Operations {
    announcement_route()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(complete), Guards::WRITE)
        .with(handler!(put), Guards::OPEN)
        .undescribed(SIGNED, signed::refusing(MethodFilter::GET), Guards::OPEN)
}

/// The route that announces files.
pub fn announcement_route() -> Operations {
    Operations::new().with(handler!(announce::announce), Guards::WRITE)
}

/// Send the content of a file to its `upload_url`; a repetition replaces it
#[utoipa::path(put, path = SIGNED, tag = "signed",
    operation_id = "signed_put_file",
    params(("id" = String, Path, description = "The file"),
        ("tenant" = String, Query), ("expires" = u64, Query), ("signature" = String, Query)),
    request_body(content = inline(Binary), content_type = "application/octet-stream"),
    responses((status = 200, description = "It survives the loss of any node", body = api::uploads::UploadedFile),
        (status = 403, response = ProblemResponse), (status = 409, response = ProblemResponse),
        (status = 413, response = ProblemResponse), (status = 422, response = ProblemResponse)))]
async fn put(
    app: App,
    Signed(tenant): Signed,
    path: Keyed<FileId>,
    Extension(context): Extension<Arc<Context>>,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    let Segments((id,)) = path?;
    let open = async || match stored_file(&app, tenant, id).await? {
        (file, _) if file.is_complete => {
            Err(Problem::new(Code::Conflict).detail("the file is complete"))
        }
        found => Ok(found),
    };
    let (mut file, mut version) = open().await?;
    // Content that is longer than its announced size is wrong, not too large.
    let bytes_max = if file.size.is_some() { usize::MAX } else { file.bytes_max as usize };
    let length = axum::body::HttpBody::size_hint(&body).exact().or(file.size);
    let body = BodyStream::begin(&headers, body, bytes_max)?;
    let grant = admit_content(&app, tenant, &file, length).await.map_err(Problem::closing)?;
    let admission = Admission::Upload(file.next_upload());
    let pieces = futures::stream::try_unfold(body, |mut body| async {
        Ok(body.next().await?.map(|piece| (piece, body)))
    });
    let content = receive(&app, grant, &file, Box::pin(pieces)).await?;
    let mut info = context.request_info(ACTOR.to_owned(), None, content.sha256, StatusCode::OK);
    // The signature is a credential.
    info.path.truncate(info.path.find('?').unwrap_or(info.path.len()));
    file.content = Some(content);
    for _ in 0..ATTEMPTS_MAX {
        let checks = vec![(File::record(id), Check::Unchanged(version))];
        let transaction =
            Transaction { checks, admission: admission.clone(), writes: vec![file.write()?] };
        let command = Command::Transact(tenant, Box::new(transaction));
        let shard = app.map()?.shard_of(tenant);
        let request_info = Some(Box::new(info.clone()));
        match app.propose_without_key(shard, command, request_info).await?.written() {
            Err(problem) if problem.code() == Code::Conflict => version = open().await?.1,
            written => return respond(written?, file),
        }
    }
    Err(Problem::new(Code::Overloaded).detail("other requests keep changing the file"))
}

/// Complete a file, so that its content no longer changes
#[utoipa::path(post, path = "/v1/uploads/{id}/complete", tag = "uploads",
    operation_id = "uploads_complete",
    params(("id" = String, Path, description = "The file")),
    responses((status = 200, description = "It is complete", body = api::uploads::UploadedFile),
        (status = 409, response = ProblemResponse)))]
async fn complete(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Keyed<FileId>,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((id,)) = path?;
    let viewpoint = caller.viewpoint();
    for _ in 0..ATTEMPTS_MAX {
        let (file, version) = arrived_file(&app, &viewpoint, id).await?;
        let checks = vec![(File::record(id), file.same_content(version))];
        let file = file.completed();
        let written = match app.transact(&caller, checks, vec![file.write()?], &write).await {
            Err(problem) if problem.code() == Code::Conflict => continue,
            written => written?,
        };
        app.feature::<Uploads>()?.remove_objects(caller.tenant, vec![id]);
        return respond(written, file);
    }
    Err(contended())
}

fn respond(written: CommittedWrite, file: File) -> HttpResult {
    let Reply::Transacted(versions) = &written.reply else { return Err(Code::Internal.into()) };
    let shown = file.show((*versions.first().ok_or(Code::Internal)?).into());
    Ok(written.respond(StatusCode::OK, &shown))
}

/// Files of the tenant, oldest first
#[utoipa::path(get, path = "/v1/uploads", tag = "uploads",
    operation_id = "uploads_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::uploads::UploadedFile>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let own = caller.viewpoint().limited_to().map(by_user);
    app.list_records::<File>(caller.tenant, own, page).await
}

/// One file
#[utoipa::path(get, path = ONE, tag = "uploads",
    operation_id = "uploads_get",
    params(("id" = String, Path, description = "The file"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The file", body = api::uploads::UploadedFile)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed<FileId>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((id,)) = path?;
    check_reach(&app, &caller, id).await?;
    app.get_record::<File>(caller.tenant, File::record(id).key, consistency, &conditions).await
}

/// Delete a file; jobs and documents keep their texts
#[utoipa::path(delete, path = ONE, tag = "uploads",
    operation_id = "uploads_delete",
    params(("id" = String, Path, description = "The file"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Keyed<FileId>,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((id,)) = path?;
    if let Err(problem) = check_reach(&app, &caller, id).await {
        let first = app.replay_or(problem, caller.tenant, &write).await?;
        return Ok(
            first.respond(StatusCode::OK, &DeletedRecord { id: id.to_string(), deleted: true })
        );
    }
    let deleted = app.delete_record(&caller, File::record(id), &conditions, &write).await?;
    app.feature::<Uploads>()?.remove_objects(caller.tenant, vec![id]);
    Ok(deleted)
}

/// 404 for a user who is no admin, unless the file is its own. A file never changes its user.
async fn check_reach<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    id: FileId,
) -> Result<(), Problem> {
    let viewpoint = caller.viewpoint();
    if viewpoint.limited_to().is_some() {
        reached_file(app, &viewpoint, id).await?;
    }
    Ok(())
}

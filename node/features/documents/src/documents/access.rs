//! `/v1/documents/{id}/access`: whether a document is restricted, and the roles of users on it.

use api::documents::DocumentAccess;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::documents::{Access, Action, Change, DocumentRole, GRANTS_MAX, UserGrant};
use protocol::id::DocumentId;
use protocol::versions::ProtocolRange;
use web::app::{App, denied};
use web::auth::{DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, key};

use super::Named;
use super::granted::Granted;
use super::store::{change_documents, first_result, stored_document};

mod grantees;

use grantees::{Grantee, resolve};

const ACCESS: &str = "/v1/documents/{id}/access";
const ROLES: [(&str, DocumentRole); 3] = [
    ("viewer", DocumentRole::Viewer),
    ("editor", DocumentRole::Editor),
    ("owner", DocumentRole::Owner),
];
/// The longest mail address.
const USER_CHARS_MAX: usize = 254;

pub(super) fn operations() -> Operations {
    // The limits refuse a suspended tenant every change that is no revocation.
    Operations::new()
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE.while_suspended())
}

/// Body of `PUT /v1/documents/{id}/access`.
#[derive(Debug)]
struct PutAccess {
    is_restricted: bool,
    grants: Vec<AskedGrant>,
}

/// A grant as the client has named it.
#[derive(Debug)]
struct AskedGrant {
    user: String,
    role: DocumentRole,
}

request_schemas!(PutAccess = "PutDocumentAccess");

impl FromShape for PutAccess {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let is_restricted = object.required("restricted", |flag| {
            flag.about("The document exists only for users with a grant, admins and API keys")
                .boolean()
        });
        let grants = object.required("grants", |all| {
            all.about("They replace all earlier grants")
                .list(0..=GRANTS_MAX, |one| one.named("PutDocumentGrant").object(asked_grant))
        });
        Some(Self { is_restricted: is_restricted?, grants: grants? })
    }
}

fn asked_grant(object: &mut Object<'_, '_>) -> Option<AskedGrant> {
    let user = object.required("user", |user| {
        user.about("The name or the mail address of a user").text(1..=USER_CHARS_MAX)
    });
    let role = object.required("role", |role| role.one_of(&ROLES));
    Some(AskedGrant { user: user?, role: role? })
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
    let viewpoint = caller.viewpoint(&app).await?;
    let (document, served) =
        stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    let access = document.access;
    let version = access.version();
    let grants = grantees::current(&app, caller.tenant, access.grants).await?;
    let shown = DocumentAccess { restricted: access.is_restricted, grants, version };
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
    body: Json<PutAccess>,
) -> HttpResult {
    let id = key(path)?;
    let tenant = caller.tenant;
    let write = caller.idempotent_write(body.digests);
    let PutAccess { is_restricted, grants: asked } = body.value;
    let users: Vec<String> = asked.iter().map(|grant| grant.user.clone()).collect();
    // The viewpoint comes first, because it brings the protocol version of this node up to date.
    let viewpoint = caller.viewpoint(&app).await?;
    app.check_protocol(ProtocolRange::PEOPLE)?;
    // The right is checked before the users are looked up, so that only an owner learns whether one exists.
    let (written, changed, grantees) = match changeable(&app, &viewpoint, id).await {
        Ok(access) => {
            let grantees = resolve(&app, tenant, users).await?;
            let grant = |(user, asked): (&Grantee, &AskedGrant)| UserGrant {
                user: user.id.clone(),
                role: asked.role,
            };
            let grants = grantees.iter().zip(&asked).map(grant).collect();
            let if_version = conditions.bind(async { Ok(Some(access.version())) }).await?;
            let change = Change::Share { id, if_version, is_restricted, grants };
            let (written, changed) =
                change_documents(&app, &caller, change, &write, StatusCode::OK).await?;
            (written, changed, grantees)
        }
        // With the first request, an owner may have given up its own grant.
        Err(problem) => {
            let first = app.replay_or(problem, tenant, &write).await?;
            let changed = first_result(&app, tenant, &first).await?;
            (first, changed, resolve(&app, tenant, users).await?)
        }
    };
    let version = changed.access_version.ok_or_else(|| internal(()))?;
    let grants = grantees.into_iter().zip(asked).map(|(user, asked)| user.shown(asked.role));
    let shown = DocumentAccess { restricted: is_restricted, grants: grants.collect(), version };
    Ok(tagged(written.respond(StatusCode::OK, &shown), version))
}

/// The access of a document, if the caller may change it. The owner of the shard checks that again.
async fn changeable(app: &App, viewpoint: &Viewpoint, id: DocumentId) -> Result<Access, Problem> {
    let (document, _) = stored_document(app, viewpoint, id, Consistency::Linearizable).await?;
    document.access.check(viewpoint.user(), Action::Share).map_err(denied)?;
    Ok(document.access)
}

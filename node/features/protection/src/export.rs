//! `GET /v1/export` and `POST /v1/tenants/{id}/import`: the data of a tenant or a user as a tar file, and its way into
//! an empty tenant. Both work on records and their blobs; each feature declares its collections as a [`Kind`].

use std::sync::LazyLock;
use std::time::Duration;

use api::portability::{ImportedPart, PART_BYTES_MAX};
use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use base::shares::Pool;
use protocol::audit::retention::DAYS_MAX;
use protocol::documents::Policy;
use protocol::keys::Scope;
use protocol::operators::Right;
use protocol::people::{User, UserId};
use protocol::records::{RecordId, RecordKey};
use protocol::versions::ProtocolRange;
use protocol::{TenantId, Time};
use web::app::App;
use web::auth::{ANY, Caller, Operator};
use web::body::BodyStream;
use web::boxed;
use web::error::{HttpResult, Problem};
use web::grants::Viewpoint;
use web::openapi::{Binary, ProblemResponse};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, require};
use web::query::{Consistency, FromQuery, Parameters, Query, Segments};
use web::reads;

mod archive;
mod entries;
mod history;
pub(crate) mod import;
mod line;
mod source;
mod writer;

use archive::Archive;
use entries::Entries;
use import::{Import, Mode};
use source::{Source, repeated};

/// The scopes that together see everything in the export of a tenant.
const TENANT_SCOPES: [Scope; 4] =
    [Scope::KeysWrite, Scope::JobsRead, Scope::UsageRead, Scope::AuditRead];
/// The scopes that see everything in the export of another user.
const USER_SCOPES: [Scope; 2] = [Scope::KeysWrite, Scope::JobsRead];
/// Longest wait of an import for its turn.
const TURN_WAIT: Duration = Duration::from_secs(5);

/// Each export or import holds about one blob in memory.
static EXPORTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("exports", 8, 2));
static IMPORTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("imports", 4, 1));

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(export), Guards::READ.while_suspended())
        .with(handler!(import_part), Guards::operator(Right::Tenants))
}

pub(crate) fn portable() -> Kind {
    Kind::new(|policy: &mut Policy, import| {
        if policy.is_shared() {
            import.app.check_protocol(ProtocolRange::TEAMS)?;
        }
        documents::check_access(&policy.access, import)?;
        let days = policy.retention_days;
        require(days.is_none_or(|days| (1..=DAYS_MAX).contains(&days)), "retention_days")
    })
}

/// Query of an export: the name of a user.
#[derive(Debug)]
struct Subject(Option<RecordKey>);

impl FromQuery for Subject {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let user = parameters.parsed("user", RecordKey::parse);
        parameters.about("user", "Only the data of this user; every user may name itself");
        Some(Self(user))
    }
}

/// Export the data of the tenant or of one user
#[utoipa::path(get, path = "/v1/export", tag = "tenants",
    operation_id = "tenants_export",
    params(Query<Subject>),
    responses((status = 200, description = "JSON Lines and texts; `manifest.json` is the last file",
            body = inline(Binary), content_type = "application/x-tar"),
        (status = 404, response = ProblemResponse)))]
async fn export(app: App, caller: Caller<ANY>, Query(Subject(name)): Query<Subject>) -> HttpResult {
    check_scopes(&caller, name.as_ref())?;
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let user = match name {
        Some(name) => Some(user_id(&app, &caller, name).await?),
        None => None,
    };
    let viewpoint = caller.viewpoint();
    let is_own = caller.user().is_some_and(|own| Some(&own.id) == user.as_ref());
    let has_audit = is_own || caller.scopes().has(Scope::AuditRead);
    let turn = EXPORTS.take(caller.tenant, 1, TURN_WAIT).await?;
    let counted = caller.count_request(&app).await?;
    let (archive, body) = Archive::begin();
    let source =
        Source { app, viewpoint, user, has_audit, since: tenant.created_at, backed_up_at: None };
    tokio::spawn(async move {
        writer::run(source, archive).await;
        drop(turn);
    });
    let headers = [
        (CONTENT_TYPE, "application/x-tar"),
        (CONTENT_DISPOSITION, "attachment; filename=export.tar"),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok(counted.respond((headers, body)))
}

/// The export of a tenant on a node that has just started from a backup with this shard time.
#[boxed]
pub async fn export_restored(app: App, tenant: TenantId, time: Time) -> Result<Body, Problem> {
    // The node upgrades the backup of an earlier release by itself.
    repeated(|| async { app.check_protocol(ProtocolRange::SUPPORTED.max) }).await?;
    let (stored, _) = repeated(|| app.fetch(reads::tenant(tenant))).await?.value;
    let viewpoint = Viewpoint::of_tenant(tenant);
    let source = Source {
        app,
        viewpoint,
        user: None,
        has_audit: true,
        since: stored.created_at,
        backed_up_at: Some(time),
    };
    let (archive, body) = Archive::begin();
    tokio::spawn(writer::run(source, archive));
    Ok(body)
}

fn check_scopes(caller: &Caller<ANY>, name: Option<&RecordKey>) -> Result<(), Problem> {
    let needed: &[Scope] = match name {
        None => &TENANT_SCOPES,
        Some(name) if caller.user().is_some_and(|user| user.id.name == *name) => &[],
        Some(_) => &USER_SCOPES,
    };
    let missing = needed.iter().find(|&&scope| !caller.scopes().has(scope));
    missing.map_or(Ok(()), |scope| Err(Problem::scope_missing(scope.name())))
}

async fn user_id(app: &App, caller: &Caller<ANY>, name: RecordKey) -> Result<UserId, Problem> {
    // The name may belong to a later user by now.
    if let Some(own) = caller.user().filter(|own| own.id.name == name) {
        return Ok(own.id.clone());
    }
    let id = RecordId::of::<User>(name.clone());
    let (record, _) = app.record(caller.tenant, id, Consistency::Linearizable).await?;
    Ok(UserId { name, created_at: record.created_at })
}

impl FromQuery for Mode {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let is_dry_run = parameters.flag("dry_run");
        parameters.about("dry_run", "Checks the part and stores nothing");
        Some(if is_dry_run { Self::DryRun } else { Self::Store })
    }
}

/// Import one part of an export into an empty tenant; `skep tenant import` sends them all
#[utoipa::path(post, path = "/v1/tenants/{id}/import", tag = "tenants",
    operation_id = "tenants_import_part",
    params(("id" = String, Path, description = "The tenant"), Query<Mode>),
    request_body(content = inline(Binary), content_type = "application/x-tar"),
    responses((status = 200, description = "The part is valid, and stored unless this is a dry run", body = ImportedPart),
        (status = 409, response = ProblemResponse)))]
async fn import_part(
    app: App,
    operator: Operator,
    path: Result<Segments<(TenantId,)>, Problem>,
    Query(mode): Query<Mode>,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    let Segments((tenant,)) = path?;
    let entries = Entries::new(BodyStream::begin(&headers, body, PART_BYTES_MAX as usize)?);
    let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
    let _turn = IMPORTS.take(tenant, 1, TURN_WAIT).await?;
    let import = Import { app: &app, tenant, request_bytes_max: stored.limits().max_bytes, mode };
    import.run(entries, |digests| operator.idempotent_write(digests)).await
}

//! `/v1/collections/{name}/access`: whether a collection is restricted, and the roles on all its documents.

use api::documents::DocumentAccess;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use documents::{PutAccess, show_access};
use protocol::TenantId;
use protocol::documents::Policy;
use protocol::records::{Admission, Check, RecordKey};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, KEYS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, Problem};
use web::json::Json;
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, key};

use super::{NewRules, check_reader};

const ACCESS: &str = "/v1/collections/{name}/access";

pub(super) fn operations() -> Operations {
    // The limits refuse a suspended tenant every change that is no revocation.
    Operations::new()
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE.while_suspended().since(ProtocolRange::TEAMS))
}

/// Whether a collection is restricted, and its grants
#[utoipa::path(get, path = ACCESS, tag = "collections", operation_id = "collections_access",
    params(("name" = String, Path, description = "The collection"), Conditions),
    responses((status = 200, description = "The access", body = DocumentAccess)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    check_reader(&caller)?;
    let (policy, _) = read(&app, caller.tenant, key(path)?).await?;
    let shown = show_access(&app, caller.tenant, policy.access).await?;
    conditions.select(axum::Json(&shown).into_response(), shown.version)
}

/// Restrict a collection or open it, and replace its grants
#[utoipa::path(put, path = ACCESS, tag = "collections", operation_id = "collections_put_access",
    params(("name" = String, Path, description = "The collection; it need not have documents yet"), Conditions),
    responses((status = 200, description = "The access; it holds on every node", body = DocumentAccess),
        (status = 409, response = ProblemResponse)))]
async fn put(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<PutAccess>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let tenant = caller.tenant;
    let name = key(path)?;
    let decide = || async {
        let (before, version) = read(&app, tenant, name.clone()).await?;
        let mut policy = Policy {
            access: body.value.resolve(&app, tenant, &before.access, None).await?,
            ..before.clone()
        };
        policy.access.changes += u64::from(policy != before);
        if policy.is_shared() && !before.is_shared() {
            check_room(&app, tenant).await?;
        }
        let mut transaction = replacing(&policy, version)?;
        let current = before.access.version();
        if conditions.bind(async { Ok(Some(current)) }).await?.is_some_and(|asked| asked != current)
        {
            // The owner refuses, because only it knows whether the request is a repeated one.
            transaction.checks.push((Policy::record(name.clone()), Check::Version(u64::MAX)));
        }
        if policy != before {
            transaction.writes.extend(app.journal(&NewRules(policy.clone()))?);
        }
        if !policy.access.narrows(&before.access) {
            transaction.admission =
                Admission::Request { billing: caller.billing(&app).0, units: 0 };
        }
        Ok((transaction, policy.access))
    };
    let committed =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Free), decide).await;
    let (written, access) =
        committed.map_err(|problem| match problem.code() == Code::PreconditionFailed {
            true => problem.detail("the access has another version"),
            false => problem,
        })?;
    app.await_journal(tenant).await;
    let shown = show_access(&app, tenant, access).await?;
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.version))
}

async fn read(app: &App, tenant: TenantId, name: RecordKey) -> Result<(Policy, u64), Problem> {
    let (policy, version) = app.find::<Policy>(tenant, name.clone()).await?.unwrap_or_default();
    Ok((Policy { name, ..policy }, version))
}

async fn check_room(app: &App, tenant: TenantId) -> Result<(), Problem> {
    if app.all_records::<Policy>(tenant, Some(Policy::shared())).await?.len() < Policy::SHARED_MAX {
        return Ok(());
    }
    Err(Problem::new(Code::Conflict)
        .detail(format!("at most {} collections have a restriction or grants", Policy::SHARED_MAX)))
}

//! `/v1/audit/retention`: the days for which the audit records of a tenant are kept.

use api::audit::AuditRetention;
use axum::http::StatusCode;
use protocol::audit::retention::{DAYS_MAX, Retention};
use protocol::records::{Transaction, Write};
use web::app::App;
use web::auth::{AUDIT_READ, Caller, KEYS_WRITE};
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::portable::{Kind, require};
use web::reads;

const ONE: &str = "/v1/audit/retention";

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE)
}

pub(crate) fn portable() -> Kind {
    Kind::new(|retention: &mut Retention, _| {
        let days = retention.retention_days;
        require(days.is_none_or(|days| (1..=DAYS_MAX).contains(&days)), "retention_days")
    })
}

/// Body of `PUT`.
#[derive(Debug)]
struct Put(Retention);

request_schemas!(Put = "PutAuditRetention");

impl FromShape for Put {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let retention_days = object.optional("retention_days", |days| {
            days.about("Older records are dropped; all are kept if absent").integer(1..=DAYS_MAX)
        });
        Some(Self(Retention { retention_days }))
    }
}

/// The retention of the tenant's audit records
#[utoipa::path(get, path = ONE, tag = "audit",
    operation_id = "audit_retention",
    responses((status = 200, description = "The setting", body = AuditRetention)))]
async fn get(app: App, caller: Caller<AUDIT_READ>) -> Result<axum::Json<AuditRetention>, Problem> {
    let found = app.find::<Retention>(caller.tenant, Retention::record().key).await?;
    if found.is_none() {
        // An operator may name a tenant that does not exist.
        app.fetch(reads::tenant(caller.tenant)).await?;
    }
    let retention_days = found.and_then(|(retention, _)| retention.retention_days);
    Ok(axum::Json(AuditRetention { retention_days }))
}

/// Set the retention of the tenant's audit records; older ones are dropped at once
#[utoipa::path(put, path = ONE, tag = "audit",
    operation_id = "audit_put_retention",
    responses((status = 200, description = "The setting", body = AuditRetention)))]
async fn put(app: App, caller: Caller<KEYS_WRITE>, body: Json<Put>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Put(retention) = body.value;
    let decide = || async {
        let writes = vec![Write::put(&retention).map_err(internal)?];
        Ok((Transaction { writes, ..Transaction::default() }, ()))
    };
    let terms = (StatusCode::OK, Cost::Free);
    let (written, ()) = app.commit_decision(&caller, &write, terms, decide).await?;
    let shown = AuditRetention { retention_days: retention.retention_days };
    Ok(written.respond(StatusCode::OK, &shown))
}

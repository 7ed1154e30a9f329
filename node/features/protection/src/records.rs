//! `GET /v1/tenants/{id}/records`: all records of a tenant as they are stored, for operators.

use api::List;
use api::records::ExportedRecord;
use protocol::TenantId;
use protocol::operators::Right;
use protocol::records::{Record, RecordId};
use web::app::App;
use web::auth::Operator;
use web::error::{HttpResult, Problem};
use web::json::WithStored;
use web::operations::{Guards, Operations, handler};
use web::query::{Page, Query, Read, Segments};

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(export), Guards::operator(Right::Read))
}

/// All records of a tenant, by collection and key
#[utoipa::path(get, path = "/v1/tenants/{id}/records", tag = "tenants",
    operation_id = "tenants_records",
    params(("id" = String, Path, description = "The tenant"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<ExportedRecord>)))]
async fn export(
    app: App,
    _: Operator,
    path: Result<Segments<(TenantId,)>, Problem>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let Segments((tenant,)) = path?;
    let show = |id: RecordId, record: Record| {
        let stored: Box<serde_json::value::RawValue> = record.value().ok()?;
        let exported = ExportedRecord {
            collection: id.collection.to_string(),
            key: id.key.to_string(),
            personal: record.content.is_personal,
            value: serde_json::Value::Null,
            versioned: record.version().into(),
        };
        Some(WithStored::new(exported, "value", stored))
    };
    app.record_page(tenant, (None, None), page, show).await
}

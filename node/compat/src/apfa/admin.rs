//! The data of APFA's pages for admins: the knowledge base, the users, and the log of changes to documents.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use api::audit::Record;
use axum::Json;
use documents::old_ids;
use documents::search::indexes;
use protocol::TenantId;
use protocol::audit::RecordQuery;
use protocol::people::User;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{AUDIT_READ, Caller, DOCUMENTS_READ, KEYS_READ};
use web::error::Problem;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Parameters, Query, time};
use web::reads;

use super::account::tier;
use super::listing::{NumberedPage, file_name};
use super::period_ms;

/// The log shows the changes among the latest audit records: so many pages of this size.
const AUDIT_PAGES: usize = 10;
const AUDIT_PAGE_RECORDS: u32 = 500;
/// The routes that create documents. Other writes below them change or delete one.
const CREATING: [&str; 6] = [
    "/anno/v1/semantic/index",
    "/apfa/documents/upload",
    "/apfa/documents/upload/batch",
    "/redline/documents",
    "/v1/documents",
    "/v1/documents/batch",
];

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(statistics), Guards::READ)
        .with(handler!(knowledge), Guards::READ)
        .with(handler!(users), Guards::READ)
        .with(handler!(log), Guards::READ.while_suspended())
}

/// APFA: the size of the indexes
#[utoipa::path(get, path = "/apfa/admin/knowledge-base/stats", tag = "facades", operation_id = "apfa_knowledge_stats",
    responses((status = 200, description = "Numbers of documents, passages and vectors", body = Value)))]
async fn statistics(app: App, caller: Caller<DOCUMENTS_READ>) -> Result<Json<Value>, Problem> {
    let all = indexes::status(&app, &caller.viewpoint()).await?;
    let text = all.first().cloned().unwrap_or_default();
    let vector = all.iter().find(|index| index.kind == "vector");
    Ok(Json(json!({
        "total_documents": text.documents, "total_chunks": text.passages, "last_reindex": null,
        "vector_count": vector.map_or(0, |index| index.passages),
        "embedding_model": vector.and_then(|index| index.model.as_ref()),
        "index_type": if vector.is_some() { "text and vector" } else { "text" },
    })))
}

/// APFA: the documents of the knowledge base, the newest first
#[utoipa::path(get, path = "/apfa/admin/knowledge-base/documents", tag = "facades",
    operation_id = "apfa_knowledge_documents", params(Query<NumberedPage>),
    responses((status = 200, description = "`documents` and `total_count`", body = Value)))]
async fn knowledge(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(page): Query<NumberedPage>,
) -> Result<Json<Value>, Problem> {
    let mut all = documents::all(&app, &caller).await?;
    all.reverse();
    Ok(page.of("documents", &all, |document| {
        json!({"document_id": old_ids::listed(document), "filename": file_name(document), "chunk_count": null,
            "source_type": document.collection.as_ref().map_or("manual", |name| name.as_str()),
            "created_at": document.created_at.to_string()})
    }))
}

/// Query of the list of users.
#[derive(Debug)]
struct WantedUsers {
    page: NumberedPage,
    /// In lower case.
    part: String,
}

impl FromQuery for WantedUsers {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let part = parameters.text("search").unwrap_or_default().to_lowercase();
        parameters.about("search", "Part of the name or of the mail address, in any case");
        Some(Self { page: NumberedPage::from_query(parameters)?, part })
    }
}

/// APFA: the users of the tenant, the newest first
#[utoipa::path(get, path = "/apfa/admin/users", tag = "facades", operation_id = "apfa_users", params(Query<WantedUsers>),
    responses((status = 200, description = "`users` and `total_count`", body = Value)))]
async fn users(
    app: App,
    caller: Caller<KEYS_READ>,
    Query(WantedUsers { page, part }): Query<WantedUsers>,
) -> Result<Json<Value>, Problem> {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let mut all = app.all_records::<User>(caller.tenant, None).await?;
    let has_part = |text: &str| text.to_lowercase().contains(&part);
    all.retain(|(user, _)| {
        has_part(user.name.as_str()) || user.email.as_deref().is_some_and(has_part)
    });
    all.sort_by_key(|(_, stored)| Reverse(stored.created_at));
    Ok(page.of("users", &all, |(user, stored)| {
        let name = user.name.as_str();
        json!({"id": name, "username": user.email.as_deref().unwrap_or(name), "email": user.email,
            "role": user.role.as_str(), "disabled": false, "verified": null, "subscription_tier": tier(&tenant),
            "created_at": stored.created_at.to_string()})
    }))
}

/// Query of the log.
#[derive(Debug)]
struct WantedEntries {
    page: NumberedPage,
    /// Fields of an entry, and the values that they must have.
    fields: Vec<(&'static str, String)>,
    written_ms: RangeInclusive<u64>,
}

impl FromQuery for WantedEntries {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let mut fields = Vec::new();
        for name in ["action", "status", "source_connector"] {
            fields.extend(
                parameters.text(name).filter(|value| !value.is_empty()).map(|value| (name, value)),
            );
            parameters.about(name, "Only entries with this value");
        }
        let written_ms = period_ms(parameters);
        Some(Self { page: NumberedPage::from_query(parameters)?, fields, written_ms })
    }
}

/// APFA: the changes of documents among the latest 5,000 audit records, the newest first
#[utoipa::path(get, path = "/apfa/admin/audit-logs", tag = "facades", operation_id = "apfa_audit_logs",
    params(Query<WantedEntries>),
    responses((status = 200, description = "`entries` and `total_count`", body = Value)))]
async fn log(
    app: App,
    caller: Caller<AUDIT_READ>,
    Query(WantedEntries { page, fields, written_ms }): Query<WantedEntries>,
) -> Result<Json<Value>, Problem> {
    let records = latest_records(&app, caller.tenant).await?;
    let in_period = records
        .iter()
        .filter(|record| time(&record.time).is_ok_and(|at| written_ms.contains(&at.0)));
    let mut entries: Vec<Value> = in_period.filter_map(entry_of).collect();
    entries.retain(|entry| fields.iter().all(|(name, value)| entry[*name] == *value));
    Ok(page.of("entries", &entries, Value::clone))
}

async fn latest_records(app: &App, tenant: TenantId) -> Result<Vec<Record>, Problem> {
    let mut all: Vec<Record> = Vec::new();
    for _ in 0..AUDIT_PAGES {
        let after = all.last().map_or(u64::MAX, |last| last.seq);
        let query = RecordQuery { tenant, after, limit: AUDIT_PAGE_RECORDS, ascending: false };
        let page = app.fetch(reads::audit(query)).await?.value;
        if page.records.is_empty() {
            break;
        }
        all.extend(page.records.iter().map(Record::of));
    }
    Ok(all)
}

/// The entry of an audit record, if its request was to change documents.
fn entry_of(record: &Record) -> Option<Value> {
    let path = record.path.split('?').next()?;
    if record.method == "GET" || !CREATING.iter().any(|route| path.starts_with(route)) {
        return None;
    }
    let action = match record.method.as_str() {
        "DELETE" => "delete",
        _ if CREATING.contains(&path) => "create",
        _ => "update",
    };
    let is_refused = record.status >= 400;
    Some(json!({
        "id": record.seq, "timestamp": record.time, "action": action, "source_connector": path.split('/').nth(1),
        "status": if is_refused { "rejected" } else { "success" }, "error_code": is_refused.then_some(&record.code),
        "parent_document_id": path.split('/').find(|part| part.starts_with("doc_")),
        "content_hash": null, "chunk_count": null,
    }))
}

//! `/v1/collections`: the retention and the legal hold of collections of documents. The state machine enforces a hold.

use api::List;
use api::collections::DocumentCollection;
use api::records::Resource as _;
use axum::http::StatusCode;
use protocol::documents::Policy;
use protocol::keys::Scope;
use protocol::records::{Collection, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, KEYS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::journal::{Journaled, Repetition, Restored};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{Keyed, Page, Query, Read, key};

mod access;

const ONE: &str = "/v1/collections/{name}";
const RETENTION_DAYS_MAX: u32 = 36_500;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE.while_suspended())
        .merge(access::operations())
}

/// A record that is written with each new hold, so that a transaction can check that there is none since its read.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LatestHold {}

impl Collection for LatestHold {
    const NAME: &'static str = "document_holds";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant("latest")
    }
}

/// All rules outlive a restore, because an earlier retention deletes as surely as a missing hold.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NewRules(Policy);

impl Journaled for NewRules {
    const KIND: &'static str = "collection";

    fn repeat(self, _: &Restored<'_>) -> serde_json::Result<Repetition> {
        let Policy { name, legal_hold, retention_days, .. } = &self.0;
        let hold = if *legal_hold { "with" } else { "without" };
        let retention =
            retention_days.map(|days| format!(", retention of {days} days")).unwrap_or_default();
        Ok(Repetition {
            writes: vec![Write::put(&self.0)?],
            path: format!("/v1/collections/{name}"),
            remarks: vec![format!(
                "rules of the collection {name}, {hold} a legal hold{retention}"
            )],
        })
    }
}

/// Body of `PUT`. An absent field keeps its value, so a change of the retention cannot lift a hold by mistake.
#[derive(Debug)]
struct Rules {
    retention_days: Option<Option<u32>>,
    legal_hold: Option<bool>,
    audit_reads: Option<bool>,
    trusted: Option<bool>,
}

request_schemas!(Rules = "PutDocumentCollection");

impl FromShape for Rules {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let retention_days = object.nullable("retention_days", |days| {
            days.about("Days from the newest version of a document to its deletion; `null` keeps documents")
                .integer(1..=RETENTION_DAYS_MAX)
        });
        let legal_hold = object.optional("legal_hold", |hold| {
            hold.about("No document of the collection can be deleted").boolean()
        });
        let audit_reads = object.optional("audit_reads", |flag| {
            flag.about("The audit records each read, hit and citation of its documents").boolean()
        });
        let trusted = object.optional("trusted", |flag| {
            flag.about("Searches and answers withhold nothing of its documents").boolean()
        });
        Some(Self { retention_days, legal_hold, audit_reads, trusted })
    }
}

/// The collections that have rules, by name
#[utoipa::path(get, path = "/v1/collections", tag = "collections", operation_id = "collections_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<DocumentCollection>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    check_reader(&caller)?;
    app.list_records::<Policy>(caller.tenant, None, page).await
}

/// The retention and the legal hold of a collection
#[utoipa::path(get, path = ONE, tag = "collections", operation_id = "collections_get",
    params(("name" = String, Path, description = "The collection"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "Its rules", body = DocumentCollection)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    check_reader(&caller)?;
    app.get_record::<Policy>(caller.tenant, key(path)?, consistency, &conditions).await
}

/// 403 for a user who is no admin, because a hold would warn the person under inquiry.
fn check_reader(caller: &Caller<DOCUMENTS_READ>) -> Result<(), Problem> {
    caller.viewpoint().check_unlimited()
}

/// Set the retention or the legal hold of a collection; an absent field keeps its value
#[utoipa::path(put, path = ONE, tag = "collections", operation_id = "collections_put",
    params(("name" = String, Path, description = "The collection; at most 200 bytes"), Conditions),
    responses((status = 200, description = "Its rules as they are now", body = DocumentCollection)))]
async fn put(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Rules>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let Rules { retention_days, legal_hold, audit_reads, trusted } = body.value;
    // A retention deletes documents.
    if retention_days.flatten().is_some() && !caller.scopes().has(Scope::DocumentsWrite) {
        return Err(Problem::lacks(Scope::DocumentsWrite));
    }
    if audit_reads == Some(true) {
        app.check_protocol(ProtocolRange::AUDITED_ACCESS)?;
    }
    if trusted == Some(true) {
        app.check_protocol(ProtocolRange::SCOPES)?;
    }
    let checks = app.checks(caller.tenant, Policy::record(name.clone()), &conditions).await?;
    let decide = || async {
        let found = app.find::<Policy>(caller.tenant, name.clone()).await?;
        let (before, version) = found.unwrap_or_default();
        let policy = Policy {
            name: name.clone(),
            retention_days: retention_days.unwrap_or(before.retention_days),
            legal_hold: legal_hold.unwrap_or(before.legal_hold),
            audit_reads: audit_reads.unwrap_or(before.audit_reads),
            trusted: trusted.unwrap_or(before.trusted),
            access: before.access.clone(),
        };
        let mut transaction = Transaction { checks: checks.clone(), ..Transaction::default() };
        transaction.replace(&policy, version).map_err(internal)?;
        if policy.legal_hold && !before.legal_hold {
            transaction.writes.push(Write::put(&LatestHold {}).map_err(internal)?);
        }
        if policy != before {
            transaction.writes.extend(app.journal(&NewRules(policy.clone()))?);
        }
        Ok((transaction, policy))
    };
    // A tenant at its quota must still be able to keep its documents, and to have them deleted.
    let terms = (StatusCode::OK, Cost::Free);
    let (written, policy) = app.commit_decision(&caller, &write, terms, decide).await?;
    app.await_journal(caller.tenant).await;
    let shown = policy.show(written.versioned()?);
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.versioned.version))
}

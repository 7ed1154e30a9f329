//! Reads documents from the owner of a tenant, and sends it changes.

use actors::documents::Changed;
use actors::indexes::unless_lost;
use api::documents::BatchResult;
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::TenantId;
use protocol::admission::{Demand, Payer};
use protocol::audit::RequestInfo;
use protocol::documents::{Change, Document, KeptResult, NewDocument, Payload};
use protocol::id::DocumentId;
use protocol::limits::BillingContext;
use protocol::peer::ChangeRequest;
use protocol::records::{self, Collection, RecordId, RecordKey};
use web::admission::{Admitted, storing};
use web::app::{App, CommittedWrite, ProposedChange};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::boxed;
use web::conditions::Conditions;
use web::error::{Code, Outcome, Problem, internal};
use web::grants::Viewpoint;
use web::idempotency::IdempotentWrite;
use web::query::{Consistency, Order, PAGE_LIMIT_MAX};
use web::quoted::Quoted;
use web::reads::{self, Fetched};
use web::replies::first_response_gone;
use web::served::Served;

/// The owner fetches a larger change from this node, because all requests to a node share a window of 8 MiB.
const CHANGE_INLINE_MAX: usize = 32 << 10;

/// A page of decoded records.
pub(super) struct Values<C> {
    pub(super) values: Vec<C>,
    pub(super) has_more: bool,
    pub(super) served: Served,
}

pub(super) fn query<C: Collection>(
    after: Option<RecordId>,
    limit: usize,
    order: Order,
) -> records::Query {
    let collection = Some(RecordKey::constant(C::NAME));
    records::Query {
        collection,
        index: None,
        after,
        limit: limit as u32,
        ascending: order == Order::Ascending,
    }
}

/// The current version of a document; 404 if there is none, or if it is hidden.
#[boxed]
pub async fn stored_document(
    app: &App,
    viewpoint: &Viewpoint,
    id: DocumentId,
    consistency: Consistency,
) -> Result<(Document, Served), Problem> {
    let consistency = viewpoint.consistency(consistency);
    let (record, served) = app.record(viewpoint.tenant, Document::record(id), consistency).await?;
    let document = record.value().map_err(internal)?;
    if viewpoint.sees(&document) { Ok((document, served)) } else { Err(Problem::not_found()) }
}

/// A page of the documents that exist for a caller. Neither its length nor `has_more` depends on hidden ones, so it
/// reads past all of them.
pub(super) async fn visible_documents(
    app: &App,
    viewpoint: &Viewpoint,
    mut query: records::Query,
    consistency: Consistency,
) -> Result<Values<Document>, Problem> {
    let tenant = viewpoint.tenant;
    let consistency = viewpoint.consistency(consistency);
    if viewpoint.limited_to().is_none() {
        return values(app, tenant, query, consistency).await;
    }
    let limit = query.limit as usize;
    let mut visible = Vec::new();
    query.limit += 1;
    loop {
        let rows = values::<Document>(app, tenant, query.clone(), consistency).await?;
        query.after = rows.values.last().map(|last| Document::record(last.id));
        query.limit = PAGE_LIMIT_MAX as u32;
        visible.extend(rows.values.into_iter().filter(|document| viewpoint.sees(document)));
        let has_more = visible.len() > limit;
        if has_more || !rows.has_more {
            visible.truncate(limit);
            return Ok(Values { values: visible, has_more, served: rows.served });
        }
    }
}

/// The version to which the headers of a request bind the change of a document.
#[boxed]
pub async fn required_version(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    id: DocumentId,
    conditions: &Conditions,
) -> Result<Option<u64>, Problem> {
    let now = async {
        let viewpoint = caller.viewpoint();
        match stored_document(app, &viewpoint, id, Consistency::Linearizable).await {
            Err(problem) if problem.code() == Code::NotFound => Ok(None),
            found => Ok(Some(found?.0.version)),
        }
    };
    conditions.bind(now).await
}

/// Commits a change as one request of the caller. `status` is that of a success.
#[boxed]
pub async fn change_documents(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    change: Change,
    write: &IdempotentWrite,
    status: StatusCode,
) -> Result<(CommittedWrite, Changed), Problem> {
    app.check_protocol(change.protocol())?;
    let blobs = app.system.blobs.of(caller.tenant);
    let stores_nothing = matches!(
        change,
        Change::Delete { .. }
            | Change::Share { .. }
            | Change::Release { .. }
            | Change::Redline { is_dry_run: true, .. }
    );
    let demand = storing(change.bytes());
    let is_dry_run = matches!(change, Change::Redline { is_dry_run: true, .. });
    let viewpoint = caller.viewpoint();
    let change = match viewpoint.user() {
        Some(user) => Change::ByUser(Box::new(user.clone()), Box::new(change)),
        None => change,
    };
    let json = serde_json::to_vec(&change).map_err(internal)?;
    drop(change);
    let (change, _guard) = if json.len() <= CHANGE_INLINE_MAX {
        // The owner admits the change before it stores anything.
        if !stores_nothing {
            app.check_disk(demand.bytes)?;
        }
        (Payload::Inline(json), Default::default())
    } else {
        match caller.admit(app, write, demand).await? {
            Admitted::Work(grant) => app.system.blobs.hold(grant, json.into()).await?,
            Admitted::Repeated(first) => {
                let changed = first_result(app, caller.tenant, &first).await?;
                return Ok((*first, changed));
            }
        }
    };
    let (billing, _held) = caller.billing(app);
    let idempotency = app.idempotency_record(write, None)?;
    let request_info = *write.audit_info(status).ok_or_else(|| internal(()))?;
    let request = Box::new(ChangeRequest { change, billing, idempotency, request_info });
    let ProposedChange { proposed, result } =
        app.propose_change(caller.tenant, request, write).await?;
    let mut written = proposed.written().map_err(|problem| explained(problem, &result))?;
    let changed = if written.replayed.is_some() {
        repeated_result(app, caller.tenant, &result).await?
    } else {
        let unpacked = blobs.unpack(&result).await;
        unpacked.map_err(|error| Problem::from(error).outcome(Outcome::Unknown))?
    };
    written.quoted.0.extend(changed.quoted());
    if is_dry_run {
        // Its differences quote the texts, so it counts as a read.
        viewpoint.hidden(app, written.quoted.clone()).await?;
    }
    Ok((written, changed))
}

/// Stores documents as one request of an API key, for work that goes on without its client. Returns their ids. A
/// repeated write changes nothing.
#[boxed]
pub async fn store_batch(
    app: &App,
    tenant: TenantId,
    billing: BillingContext,
    documents: Vec<NewDocument>,
    write: &IdempotentWrite,
) -> Result<Vec<BatchResult>, Problem> {
    let effects = |changed: Changed| changed.effects;
    let change = Change::Batch(documents);
    let idempotency = app.idempotency_record(write, None)?;
    let payer = Payer::Request(billing);
    let demand = Demand { payer, idempotency: idempotency.clone(), ..storing(change.bytes()) };
    let grant = match app.admit(tenant, demand).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => return first_result(app, tenant, &first).await.map(effects),
    };
    let json = serde_json::to_vec(&change).map_err(internal)?;
    let (change, _guard) = app.system.blobs.hold(grant, json.into()).await?;
    let request_info = write.request_info().clone();
    let request = Box::new(ChangeRequest { change, billing, idempotency, request_info });
    let ProposedChange { proposed, result } = app.propose_change(tenant, request, write).await?;
    proposed.written()?;
    repeated_result(app, tenant, &result).await.map(effects)
}

/// Commits a change that no request has asked for and that does no harm if it is repeated. It costs nothing.
#[boxed]
pub async fn change_as_system(
    app: &App,
    grant: Grant,
    change: &Change,
    request_info: RequestInfo,
) -> Result<(), Problem> {
    let json = serde_json::to_vec(change).map_err(internal)?;
    let (change, _guard) = app.system.blobs.hold(grant, json.into()).await?;
    let write = IdempotentWrite::of_system(grant.tenant(), String::new(), request_info.clone());
    let request = Box::new(ChangeRequest {
        change,
        billing: BillingContext::default(),
        idempotency: None,
        request_info,
    });
    app.propose_change(grant.tenant(), request, &write).await?.proposed.written().map(drop)
}

/// The result of the first request with the Idempotency-Key of a repeated one.
pub(super) async fn first_result(
    app: &App,
    tenant: TenantId,
    first: &CommittedWrite,
) -> Result<Changed, Problem> {
    let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
    repeated_result(app, tenant, &KeptResult::payload(&sealed).map_err(internal)?).await
}

/// The result of an earlier request; 410 if it has content of a document that was deleted since.
async fn repeated_result(
    app: &App,
    tenant: TenantId,
    result: &Payload,
) -> Result<Changed, Problem> {
    if matches!(result, Payload::Inline(json) if json.is_empty()) {
        return Err(first_response_gone());
    }
    let unpacked = unless_lost(app.system.blobs.of(tenant).unpack(result).await);
    let unpacked = unpacked.map_err(|error| Problem::from(error).outcome(Outcome::Unknown))?;
    let changed: Changed = unpacked.ok_or_else(first_response_gone)?;
    if Viewpoint::is_any_deleted(app, tenant, &Quoted(changed.quoted().into_iter().collect()))
        .await?
    {
        return Err(first_response_gone());
    }
    Ok(changed)
}

pub(super) async fn values<C: Collection>(
    app: &App,
    tenant: TenantId,
    query: records::Query,
    consistency: Consistency,
) -> Result<Values<C>, Problem> {
    let Fetched { value: page, served, .. } =
        app.fetch_with(reads::records(tenant, query), consistency).await?;
    let values = page.records.iter().map(|(_, record)| record.value()).collect::<Result<_, _>>();
    Ok(Values { values: values.map_err(internal)?, has_more: page.has_more, served })
}

/// Replaces the conflict of a failed redline with the reason that the owner has found.
fn explained(problem: Problem, result: &Payload) -> Problem {
    let (Code::Conflict, Payload::Inline(json)) = (problem.code(), result) else { return problem };
    let changed = serde_json::from_slice::<Changed>(json).unwrap_or_default();
    let refused =
        changed.redlines.into_iter().find_map(|redline| Some((redline.reason?, redline.id)));
    let Some((reason, id)) = refused else { return problem };
    match DocumentId::parse(&id) {
        Ok(id) if reason == "content_lost" => Problem::content_lost(id),
        Ok(_) | Err(_) => Problem::malformed(format!("the document is unchanged: {reason}")),
    }
}

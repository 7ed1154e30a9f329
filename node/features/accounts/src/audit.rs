//! `/v1/audit`, `/admin/v1/audit` and `/admin/v1/trust`: audit records, signed exports of them, and the public keys
//! that verify the signatures.
//!
//! The records of each tenant, and those of the cluster, are the links of a hash chain. "Checkpoint" here means the
//! signed end of such a chain, not the saved state of a replica.

use api::List;
use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use bytes::Bytes;
use futures::StreamExt as _;
use protocol::audit::{
    ChainedRecord, FilteredPage, Head, PATH_MAX, Page as Links, RecordFilter, RecordQuery, Start,
    key_id,
};
use protocol::documents::search::History;
use protocol::operators::Right;
use protocol::versions::ProtocolRange;
use protocol::{Digest, GroupId, KeyId, TenantId};
use raft::state_machine::audit;
use web::app::App;
use web::auth::{AUDIT_READ, Caller, Operator};
use web::error::{Code, HttpResult, Problem};
use web::history::{Listing, Rows, Words};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, Read, time};
use web::reads::{self, Fetched};
use web::served::Served;

pub(crate) mod retention;

const LIST: &str = "/v1/audit";
const CLUSTER_LIST: &str = "/admin/v1/audit";
const NDJSON: HeaderValue = HeaderValue::from_static("application/x-ndjson");
/// Records that an export reads at a time.
const CHUNK: u32 = 200;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(export), Guards::READ.while_suspended())
        .with(handler!(cluster_list), Guards::operator(Right::Read))
        .with(handler!(cluster_export), Guards::operator(Right::Read))
        .with(handler!(trust), Guards::operator(Right::Monitor))
        .merge(retention::operations())
}

/// Query of a list of audit records: `?key=&path=&status=&since=&until=` and the parameters of every list.
struct AuditQuery {
    page: Page,
    filter: RecordFilter,
    /// Full-text search: words that a record must contain.
    words: Option<Words>,
}

impl FromQuery for AuditQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let page = Page::read(parameters);
        let key = parameters.integer("key", 1..=u64::from(u32::MAX));
        let path = parameters.parsed("path", |text| match text.chars().count() {
            1..=PATH_MAX if text.starts_with('/') => Ok(text.to_owned()),
            _ => Err(format!("must begin with / and have at most {PATH_MAX} characters")),
        });
        let status = parameters.parsed("status", statuses);
        let since = parameters.parsed("since", time);
        let until = parameters.parsed("until", time);
        parameters.about("key", "Calls with this key");
        parameters.about("path", "The beginning of the path");
        parameters.about("status", "A status like 404, or a class like 4xx");
        parameters.about("since", "Written then or later");
        parameters.about("until", "Written before");
        let key = key.map(|key| KeyId(key as u32));
        Some(Self {
            page,
            words: Words::read(parameters),
            filter: RecordFilter { key, path, status, since, until },
        })
    }
}

/// Parses a status like `404` or a class like `4xx` into an inclusive range of statuses.
fn statuses(text: &str) -> Result<(u16, u16), &'static str> {
    let wrong = "must be a status like 404 or a class like 4xx";
    if let Some(class) = text.strip_suffix("xx") {
        let class =
            class.parse::<u16>().ok().filter(|class| text.len() == 3 && (1..=5).contains(class));
        return class.map(|class| (class * 100, class * 100 + 99)).ok_or(wrong);
    }
    let digits = text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_digit());
    let status = text.parse::<u16>().ok().filter(|status| digits && (100..600).contains(status));
    status.map(|status| (status, status)).ok_or(wrong)
}

/// Audit records of the tenant
#[utoipa::path(get, path = LIST, tag = "audit",
    operation_id = "audit_list",
    params(Query<Read<AuditQuery>>),
    responses((status = 200, body = List<api::audit::Record>,
        description = "A page. A filter that holds for few of many records may fill it in part, or \
            not at all: `next_cursor` goes on")))]
async fn list(
    app: App,
    caller: Caller<AUDIT_READ>,
    Query(Read { query: wanted, consistency }): Query<Read<AuditQuery>>,
) -> HttpResult {
    listed(&app, caller.tenant, LIST, (&wanted, consistency)).await
}

/// Audit records of the cluster: changes and refusals of operators, and requests with unknown keys
#[utoipa::path(get, path = CLUSTER_LIST, tag = "audit",
    operation_id = "audit_cluster_list",
    params(Query<AuditQuery>),
    responses((status = 200, body = List<api::audit::Record>,
        description = "A page. A filter that holds for few of many records may fill it in part, or \
            not at all: `next_cursor` goes on")))]
async fn cluster_list(app: App, _: Operator, Query(wanted): Query<AuditQuery>) -> HttpResult {
    listed(&app, TenantId::CLUSTER, CLUSTER_LIST, (&wanted, Consistency::Linearizable)).await
}

async fn listed(
    app: &App,
    tenant: TenantId,
    route: &str,
    (AuditQuery { page, filter, words }, consistency): (&AuditQuery, Consistency),
) -> HttpResult {
    let listing =
        Listing { app, tenant, list: History::Audit, page, words: words.as_ref(), consistency };
    let rows = listing.rows_per_read();
    let ascending = page.order == Order::Ascending;
    // A page of records with details may end early, and only that of a filter says where it goes on.
    let has_details = app.check_protocol(ProtocolRange::AUDITED_ACCESS).is_ok();
    let is_filtered = has_details || *filter != RecordFilter::default();
    let read = |after: Option<u128>| async move {
        let after = after.map_or(if ascending { 0 } else { u64::MAX }, |after| after as u64);
        let wanted =
            RecordQuery { tenant, after, limit: rows as u32 + u32::from(!is_filtered), ascending };
        let fetched = match is_filtered {
            true => found(app, wanted, filter, consistency).await?,
            false => links(app, wanted, consistency).await?.map(|links| first_page(links, rows)),
        };
        Ok(fetched.map(|FilteredPage { records, next }| {
            let shown =
                records.iter().map(|link| (link.record.seq.into(), api::audit::Record::of(link)));
            Rows { rows: shown.collect(), last: next.map(u128::from) }
        }))
    };
    listing.respond(route, read).await
}

/// The first `rows` records. A further record shows that the list continues.
fn first_page(Links { mut records, .. }: Links, rows: usize) -> FilteredPage {
    let more = records.len() > rows;
    records.truncate(rows);
    let next = records.last().filter(|_| more).map(|last| last.record.seq);
    FilteredPage { records, next }
}

/// Reads the records that match a filter, from the same node as [`links`].
async fn found(
    app: &App,
    wanted: RecordQuery,
    filter: &RecordFilter,
    consistency: Consistency,
) -> Result<Fetched<FilteredPage>, Problem> {
    if wanted.tenant != TenantId::CLUSTER {
        return app.fetch_with(reads::find_audit(wanted, filter.clone()), consistency).await;
    }
    of_cluster(app, |audit, _| audit.find(&wanted, filter)).await
}

/// Records of an audit chain. A tenant's come from the owner; the cluster's own are on every node.
async fn links(
    app: &App,
    wanted: RecordQuery,
    consistency: Consistency,
) -> Result<Fetched<Links>, Problem> {
    if wanted.tenant != TenantId::CLUSTER {
        return app.fetch_with(reads::audit(wanted), consistency).await;
    }
    of_cluster(app, |audit, applied| audit.page(&wanted, applied)).await
}

/// Reads the cluster's own chain on this node. `read` also gets the index of the last log entry in it.
async fn of_cluster<T>(
    app: &App,
    read: impl FnOnce(&audit::Tables, u64) -> T,
) -> Result<Fetched<T>, Problem> {
    app.sync_map().await?;
    let meta = app.system.host.group(GroupId::META).ok_or_else(|| Problem::new(Code::NotReady))?;
    let value = read(&meta.view().audit, meta.applied());
    Ok(Fetched { value, group: GroupId::META, served: Served::by(meta.leader()) })
}

async fn chunk(app: &App, tenant: TenantId, after: u64) -> Result<Links, Problem> {
    let wanted = RecordQuery { tenant, after, limit: CHUNK, ascending: true };
    Ok(links(app, wanted, Consistency::Linearizable).await?.value)
}

/// Query of an export.
#[derive(Clone, Copy, Debug, Default)]
struct ExportQuery {
    has_details: bool,
}

impl FromQuery for ExportQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let has_details = parameters.flag("details");
        parameters.about(
            "details",
            "With the details of the records. Verifiers of earlier releases refuse those",
        );
        Some(Self { has_details })
    }
}

/// Export the tenant's audit, one record per line, with a checkpoint that a quorum has signed
#[utoipa::path(get, path = "/v1/audit/export", tag = "audit",
    operation_id = "audit_export",
    params(Query<ExportQuery>),
    responses((status = 200, description = "An `AuditRecord` per line, and a `Checkpoint` at the end. \
        A line of the type `start` comes first if retention has dropped records",
        body = String, content_type = "application/x-ndjson")))]
async fn export(
    app: App,
    caller: Caller<AUDIT_READ>,
    Query(query): Query<ExportQuery>,
) -> HttpResult {
    exported(app, caller.tenant, query).await
}

/// Export the cluster's own audit, in the same form
#[utoipa::path(get, path = "/admin/v1/audit/export", tag = "audit",
    operation_id = "audit_cluster_export",
    responses((status = 200, description = "An `AuditRecord` per line, and a `Checkpoint` at the end",
        body = String, content_type = "application/x-ndjson")))]
async fn cluster_export(app: App, _: Operator) -> HttpResult {
    exported(app, TenantId::CLUSTER, ExportQuery::default()).await
}

async fn exported(app: App, tenant: TenantId, query: ExportQuery) -> HttpResult {
    let first = chunk(&app, tenant, 0).await?;
    let start = start_of(&first);
    let end = checkpoint(&app, tenant, &first, start).await?;
    let state = (app, first.records, start.map_or(0, |start| start.seq), first.seq);
    let lines = futures::stream::unfold(Some(state), move |state| async move {
        let (app, records, sent, last) = state?;
        let records = match records.is_empty() && sent < last {
            false => records,
            true => match chunk(&app, tenant, sent).await {
                Ok(links) if start_of(&links).is_some_and(|next| next.seq == sent) => links.records,
                Ok(_) => return Some((Err(std::io::Error::other("records were dropped")), None)),
                // The export ends without its last line, so readers notice that it is incomplete.
                Err(_) => return Some((Err(std::io::Error::other("the owner is gone")), None)),
            },
        };
        let records = records.into_iter().filter(|linked| linked.record.seq <= last);
        let records: Vec<ChainedRecord> = records.collect();
        let sent = records.last()?.record.seq;
        let text =
            records.iter().map(|linked| line(&hashed_fields(linked, query))).collect::<String>();
        Some((Ok(Bytes::from(text)), Some((app, Vec::new(), sent, last))))
    });
    let end = futures::stream::once(async move { Ok(Bytes::from(line(&end))) });
    // A broken stream ends the connection before the checkpoint is sent.
    let lines = lines.map(Some).chain(futures::stream::once(async { None }));
    let begin = futures::stream::iter(start.map(|start| Ok(Bytes::from(start_line(start)))));
    let whole = begin.chain(lines.filter_map(|item| async move { item })).chain(end);
    let mut response = Body::from_stream(whole).into_response();
    response.headers_mut().insert(CONTENT_TYPE, NDJSON);
    Ok(response)
}

/// The record before a page, unless the page begins with the first record of its chain.
fn start_of(links: &Links) -> Option<Start> {
    let start = match links.records.first() {
        Some(first) => Start { seq: first.record.seq - 1, hash: first.prev },
        None => Start { seq: links.seq, hash: links.head },
    };
    (start.seq > 0).then_some(start)
}

fn start_line(Start { seq, hash }: Start) -> String {
    line(&api::audit::Start { kind: api::audit::START.to_owned(), seq, head: hash.to_string() })
}

/// A record with only the fields that its hash covers.
fn hashed_fields(linked: &ChainedRecord, query: ExportQuery) -> api::audit::Record {
    let record = api::audit::Record { user_agent: None, ..api::audit::Record::of(linked) };
    if query.has_details {
        return record;
    }
    api::audit::Record { details: Vec::new(), outcome_sha256: None, ..record }
}

fn line<T: serde::Serialize>(row: &T) -> String {
    // Texts and numbers always have a JSON form.
    serde_json::to_string(row).map(|text| text + "\n").unwrap_or_default()
}

/// The end of a chain with the signatures of a quorum of its replicas.
async fn checkpoint(
    app: &App,
    tenant: TenantId,
    links: &Links,
    start: Option<Start>,
) -> Result<api::audit::Checkpoint, Problem> {
    let map = app.map()?;
    let group = match tenant {
        TenantId::CLUSTER => GroupId::META,
        tenant => map.shard_of(tenant),
    };
    let head = Head { tenant, seq: links.seq, head: links.head, applied: links.applied };
    let signatures = app.system.signatures(group, &head, start).await;
    let replicas = map.groups.get(&group).map_or(1, |placement| placement.voting.len());
    let wanted = replicas / 2 + 1;
    if signatures.len() < wanted {
        let detail = format!("{} of {wanted} nodes have signed", signatures.len());
        return Err(Problem::new(Code::NoQuorum).detail(detail));
    }
    let signature = |signature: protocol::audit::Signature| api::audit::Signature {
        node: signature.node.to_string(),
        key_id: signature.key_id,
        sig: signature.sig.iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    Ok(api::audit::Checkpoint {
        kind: api::audit::CHECKPOINT.to_owned(),
        cluster_id: map.cluster.to_string(),
        tenant_id: tenant.to_string(),
        seq: links.seq,
        head: links.head.to_string(),
        signatures: signatures.into_iter().map(signature).collect(),
    })
}

/// Public keys that verify the signatures of an audit export
#[utoipa::path(get, path = "/admin/v1/trust", tag = "cluster",
    operation_id = "cluster_trust",
    responses((status = 200, description = "The public keys of the nodes", body = api::audit::Trust)))]
async fn trust(app: App, _: Operator) -> HttpResult {
    app.sync_map().await?;
    let map = app.map()?;
    let replicas = map.nodes.len().min(protocol::nodes::REPLICAS);
    let of_map = map.groups.get(&GroupId::META).map_or(1, |placement| placement.voting.len());
    let nodes = map.nodes.values().map(|node| api::audit::TrustedKey {
        node: node.id.to_string(),
        key_id: key_id(&node.registration.key),
        algorithm: "ed25519".to_owned(),
        public_key: Digest(node.registration.key).to_string(),
    });
    let trust = api::audit::Trust {
        cluster_id: map.cluster.to_string(),
        quorum: replicas / 2 + 1,
        cluster_quorum: of_map / 2 + 1,
        nodes: nodes.collect(),
    };
    Ok(axum::Json(trust).into_response())
}

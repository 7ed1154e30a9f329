//! `/admin/v1/encryption`: how far the files of the nodes are encrypted, and the rotation of keys.
//!
//! A rotation is a record of the directory. Its owner gives the order to all nodes, so it goes on after any failure.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::encryption::{Encryption, KeyRotation, KeyRotationStatus, NodeEncryption};
use axum::http::StatusCode;
use base::clock;
use futures::future::join_all;
use protocol::erasure::{Order, Report, Work};
use protocol::nodes::Command;
use protocol::operators::Right;
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{Collection, RecordId, RecordKey, Transaction, Write};
use protocol::{Digest, NodeId, TenantId, Time};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};
use web::app::App;
use web::auth::Operator;
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::replacing;
use web::reads;
use web::timers::{AfterRestore, Due, TimerQueue};

/// One step at a time, because each rotation rewrites the keys of the backups.
pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::Rotations,
    running_max: 1,
    after_restore: AfterRestore::Runs,
    step: |due| Box::pin(step(due)),
};
/// Pause between two requests for the reports of the nodes.
const POLL_PAUSE: Duration = Duration::from_secs(1);
const KEPT_MS: u64 = 30 * 24 * 60 * 60 * 1000;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(status), Guards::operator(Right::Monitor))
        .with(handler!(rotate), Guards::operator(Right::Cluster))
}

/// The latest rotation of a tenant, or of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rotation {
    tenant: Option<String>,
    subject: Digest,
    started_at: Time,
    completed_at: Option<Time>,
}

impl Collection for Rotation {
    const NAME: &'static str = "directory_rotations";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 9_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(self.tenant.as_deref().unwrap_or("cluster"))
    }

    fn timer(&self) -> Option<Timer> {
        Some(match self.completed_at {
            Some(at) => RecordId::of::<Self>(self.key()).expiry(at.plus_ms(KEPT_MS)),
            None => Timer { due: Time(0), action: Action::Wake(Queue::Rotations) },
        })
    }
}

impl Rotation {
    fn shown(&self) -> KeyRotation {
        let status =
            self.completed_at.map_or(KeyRotationStatus::Running, |_| KeyRotationStatus::Completed);
        KeyRotation {
            tenant: self.tenant.clone(),
            status,
            started_at: self.started_at.to_string(),
            completed_at: self.completed_at.map(|at| at.to_string()),
        }
    }
}

/// The part of the directory that has all rotations.
fn directory() -> TenantId {
    TenantId::directory_of(&Digest::of(Rotation::NAME))
}

/// The root key, the files that are not encrypted yet, and the rotations
#[utoipa::path(get, path = "/admin/v1/encryption", tag = "cluster",
    operation_id = "encryption_get",
    responses((status = 200, description = "The state of all nodes", body = Encryption)))]
async fn status(app: App, _: Operator) -> Result<axum::Json<Encryption>, Problem> {
    let map = app.map()?;
    let nodes = join_all(map.nodes.keys().map(|&node| of_node(&app, node))).await;
    let sum = nodes.iter().filter_map(|node| node.unencrypted_bytes).sum();
    let is_known = sum > 0 || nodes.iter().all(|node| node.unencrypted_bytes.is_some());
    let all = app.all_records::<Rotation>(directory(), None).await?;
    let rotations = all.iter().map(|(rotation, _)| rotation.shown()).collect();
    let own = of_node(&app, app.system.host.node()).await;
    let root_key = own.root_key.unwrap_or_default();
    Ok(Encryption { root_key, unencrypted_bytes: is_known.then_some(sum), rotations, nodes }.into())
}

async fn of_node(app: &App, node: NodeId) -> NodeEncryption {
    let status = app.system.erasure.status(node).await;
    let node = node.to_string();
    let Some(status) = status else { return NodeEncryption { node, ..NodeEncryption::default() } };
    NodeEncryption {
        node,
        root_key: Some(status.root_key),
        unencrypted_bytes: Some(status.unencrypted_bytes),
        erased_until: (status.erased_until > Time(0)).then(|| status.erased_until.to_string()),
        failure: status.failure,
    }
}

/// The body of a rotation.
#[derive(Debug)]
struct Rotate(Option<TenantId>);

request_schemas!(Rotate = "RotateKeys");

impl FromShape for Rotate {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(object.optional("tenant", |id| {
            let id = id.about("Without it, all keys are wrapped again");
            let id = id.example("tnt_035L2ZKvnbzUxNp7bkLi1U");
            id.parsed(|text| TenantId::parse(text).map_err(|_| "must be the id of a tenant"))
        })))
    }
}

/// Encrypt the data of a tenant with a new key, or wrap all keys again
#[utoipa::path(post, path = "/admin/v1/encryption/rotate", tag = "cluster",
    operation_id = "encryption_rotate",
    responses((status = 202, description = "Under way; done when its status is completed", body = KeyRotation),
        (status = 404, response = ProblemResponse)))]
async fn rotate(app: App, operator: Operator, body: Json<Rotate>) -> HttpResult {
    let Rotate(tenant) = body.value;
    if let Some(tenant) = tenant {
        app.fetch(reads::tenant(tenant)).await?;
    }
    let write = operator.idempotent_write(body.digests);
    // The log entry only records the request. A repeated one gets the subject of the first.
    let mut subject = Digest(rand::random());
    let secret = subject.to_string();
    let accepted = StatusCode::ACCEPTED;
    let written = app.propose_meta(Command::DigestMarker, &write, Some(&secret), accepted).await?;
    if let Some(Some(sealed)) = &written.replayed {
        subject = Digest::parse(&app.unseal(&write, sealed)?).map_err(internal)?;
    }
    let tenant = tenant.map(|tenant| tenant.to_string());
    let new = Rotation { tenant, subject, started_at: clock::now(), completed_at: None };
    let stored = app.find::<Rotation>(directory(), new.key()).await?;
    if let Some((first, _)) = stored.filter(|(stored, _)| stored.subject == subject) {
        return Ok(written.respond(accepted, &first.shown()));
    }
    let writes = vec![Write::put(&new).map_err(internal)?];
    let transaction = Transaction { writes, ..Transaction::default() };
    app.propose_transaction(directory(), transaction).await?.written()?;
    Ok(written.respond(accepted, &new.shown()))
}

/// The reports of the nodes so far, by the record and the subject of their rotation.
#[derive(Debug, Default)]
pub(crate) struct Reports(Mutex<BTreeMap<RecordKey, (Digest, Vec<Report>)>>);

impl Reports {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RecordKey, (Digest, Vec<Report>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks the nodes for their reports, and completes the rotation with the last one.
async fn step(Due { app, group, tenant: directory, id }: Due) -> Result<Duration, Problem> {
    let found = group.view().records.get(directory, &id).map(|it| (it.value(), it.version));
    let Some((rotation, version)) = found else { return Ok(POLL_PAUSE) };
    let mut rotation: Rotation = rotation.map_err(internal)?;
    let subject = rotation.subject;
    let tenant = rotation.tenant.as_deref().map(TenantId::parse).transpose().map_err(internal)?;
    let collected = app.feature::<Reports>()?;
    let earlier = collected.lock().remove(&id.key).filter(|(of, _)| *of == subject);
    let mut reports = earlier.map(|(_, reports)| reports).unwrap_or_default();
    let order = Order { subject, tenant, work: Work::Rotate };
    let is_complete = app.system.erasure.collect(&order, &mut reports).await;
    collected.lock().insert(id.key.clone(), (subject, reports));
    if !is_complete {
        return Ok(POLL_PAUSE);
    }
    if let Err(why) = app.backups.rotate_keys(tenant).await {
        warn!(%why, "rotation waits for the keys of the backups");
        return Ok(POLL_PAUSE);
    }
    raft::failpoint::hit("rotate-backups");
    rotation.completed_at = Some(clock::now());
    app.propose_transaction(directory, replacing(&rotation, version)?).await?.written()?;
    collected.lock().remove(&id.key);
    info!(tenant = rotation.tenant, "keys rotated");
    Ok(POLL_PAUSE)
}

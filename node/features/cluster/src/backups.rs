//! `/admin/v1/backups`: backups of the whole cluster, and the end of the hold after a restore or a jump of the clocks, for operators.

use api::List;
use api::cluster::Resumed;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use backup::{BackupError, BackupStatus, Manifest, Part, began_ms};
use protocol::nodes::Command;
use protocol::operators::Right;
use protocol::{BackupId, Time};
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Outcome, Problem};
use web::json::{Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(begin), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(list), Guards::operator(Right::Monitor).at_every_version())
        .with(handler!(one), Guards::operator(Right::Monitor).at_every_version())
        .with(handler!(resume), Guards::operator(Right::Cluster))
}

/// Begin a backup of the whole cluster
#[utoipa::path(post, path = "/admin/v1/backups", tag = "cluster",
    operation_id = "backups_create",
    responses((status = 202, description = "Under way; done when its state is complete",
            body = api::backups::Begun),
        (status = 409, response = ProblemResponse)))]
async fn begin(app: App, operator: Operator, body: Json<Empty>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    app.backups.check_directory().map_err(not_now)?;
    let new = backup::new_id();
    let running = app.backups.running().await.map_err(not_now)?;
    // A repeated request may find the backup that the first one began.
    if let Some(running) = running.filter(|_| operator.idempotency_key.get().is_none()) {
        return Err(not_now(BackupError::Busy(running)));
    }
    // The log entry only records that a backup was requested.
    let name = new.to_string();
    let written =
        app.propose_meta(Command::DigestMarker, &write, Some(&name), StatusCode::ACCEPTED).await?;
    let wanted = match &written.replayed {
        Some(Some(sealed)) => BackupId::parse(&app.unseal(&write, sealed)?),
        Some(None) | None => Ok(new),
    };
    let wanted = wanted.map_err(|_| Problem::new(Code::Internal))?;
    begin_once(&app, wanted, written.replayed.is_some()).await.map_err(not_now)?;
    let answer = api::backups::Begun { id: wanted.to_string(), state: "running".to_owned() };
    Ok(written.respond(StatusCode::ACCEPTED, &answer))
}

/// Begins the backup, unless an earlier request with the same key already did. That one may have failed because
/// another backup was running or its node stopped.
async fn begin_once(app: &App, backup: BackupId, again: bool) -> Result<(), BackupError> {
    if again && app.backups.get(backup).await?.is_some() {
        return Ok(());
    }
    app.backups.start(backup).await
}

/// The newest backups, newest first
#[utoipa::path(get, path = "/admin/v1/backups", tag = "cluster",
    operation_id = "backups_list",
    responses((status = 200, description = "At most a thousand", body = List<api::backups::Backup>),
        (status = 409, response = ProblemResponse)))]
async fn list(app: App, _: Operator) -> HttpResult {
    let all = app.backups.all().await.map_err(not_now)?;
    let shown = all.into_iter().map(|(id, status)| show(id, status)).collect();
    Ok(axum::Json(List::new(shown, None)).into_response())
}

/// One backup
#[utoipa::path(get, path = "/admin/v1/backups/{id}", tag = "cluster",
    operation_id = "backups_get",
    params(("id" = String, Path, description = "The backup")),
    responses((status = 200, description = "The backup", body = api::backups::Backup),
        (status = 409, response = ProblemResponse)))]
async fn one(app: App, _: Operator, path: Result<Segments<(BackupId,)>, Problem>) -> HttpResult {
    let Segments((id,)) = path?;
    let found = app.backups.get(id).await;
    let status = match found {
        // Without a location for backups there is no backup of this name either.
        Err(BackupError::NoLocation) | Ok(None) => return Err(Problem::not_found()),
        Ok(Some(status)) => status,
        Err(error) => return Err(not_now(error)),
    };
    Ok(axum::Json(show(id, status)).into_response())
}

/// End the hold of a restored cluster, and confirm a jump of the clocks
#[utoipa::path(post, path = "/admin/v1/cluster/resume", tag = "cluster",
    operation_id = "cluster_resume",
    responses((status = 200, description = "The cluster is not held, or not any more",
        body = Resumed)))]
async fn resume(app: App, operator: Operator, body: Json<Empty>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let written = app.propose_meta(Command::Resume, &write, None, StatusCode::OK).await?;
    Ok(written.respond(StatusCode::OK, &Resumed { resumed: true }))
}

fn not_now(error: BackupError) -> Problem {
    let code = match &error {
        BackupError::NoLocation
        | BackupError::NoDirectory(_)
        | BackupError::NotShared
        | BackupError::Busy(_) => Code::Conflict,
        BackupError::NoLeader => Code::NoLeader,
        // The location does not answer; that is no conflict with the state of the cluster.
        BackupError::Source(_) | BackupError::Region { .. } => Code::NotReady,
    };
    let problem = Problem::new(code).detail(error.to_string());
    if code == Code::Conflict { problem } else { problem.outcome(Outcome::Unknown) }
}

fn show(id: BackupId, status: BackupStatus) -> api::backups::Backup {
    let (state, reason) = match &status {
        BackupStatus::Running => ("running", None),
        BackupStatus::Complete(_) => ("complete", None),
        BackupStatus::Failed(why) => ("failed", Some(why.clone())),
        BackupStatus::Interrupted => ("cut_off", Some("its node died or lost the lead".to_owned())),
        BackupStatus::Damaged(why) => ("damaged", Some(why.clone())),
    };
    let manifest =
        if let BackupStatus::Complete(manifest) = status { Some(manifest) } else { None };
    api::backups::Backup {
        id: id.to_string(),
        state: state.to_owned(),
        started_at: Time(began_ms(id)).to_string(),
        finished_at: manifest.as_ref().map(|manifest| manifest.finished_at.clone()),
        reason,
        node: manifest.as_ref().map(|manifest| manifest.node.to_string()),
        release: manifest.as_ref().map(|manifest| manifest.release.clone()),
        bytes: manifest.as_ref().map(|manifest| manifest.bytes()),
        blobs: manifest.as_ref().map(|manifest| manifest.blobs()),
        lost_blobs: manifest.as_ref().map_or(0, |manifest| manifest.lost_blobs()),
        lost: manifest.as_ref().map(|manifest| manifest.lost.clone()).unwrap_or_default(),
        regions: manifest.iter().flat_map(|manifest| &manifest.parts).map(region).collect(),
        groups: manifest.map(|manifest| groups(&manifest)).unwrap_or_default(),
    }
}

fn region(part: &Part) -> api::backups::BackupRegion {
    let Part { region, node, shards, bytes, blobs, .. } = part.clone();
    api::backups::BackupRegion { region, node: node.to_string(), shards, bytes, blobs }
}

fn groups(manifest: &Manifest) -> Vec<api::backups::BackupGroup> {
    let show = |group: &backup::Group| api::backups::BackupGroup {
        shard: group.group,
        index: group.index,
        term: group.term,
        digest: group.digest.to_string(),
        rows: group.rows,
        bytes: group.bytes,
        sha256: group.sha256.to_string(),
        blobs: group.blobs.count,
        blob_bytes: group.blobs.bytes,
    };
    manifest.groups.iter().map(show).collect()
}

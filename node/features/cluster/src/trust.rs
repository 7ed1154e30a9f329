//! `/admin/v1/trust/rotate` and `/admin/v1/trust/rotation`: new keys for all nodes and a new certificate authority.

use api::trust::{CertificateRotation, CertificateRotationBegun};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::operators::Right;
use protocol::trust::{Authority, Command, Rotation};
use protocol::{GroupId, nodes};
use raft::network::trust::CertificateAuthority;
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::json::{Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(rotate), Guards::operator(Right::Cluster))
        .with(handler!(rotation), Guards::operator(Right::Monitor).at_every_version())
}

/// Give every node a new key and the cluster a new certificate authority
#[utoipa::path(post, path = "/admin/v1/trust/rotate", tag = "cluster",
    operation_id = "cluster_rotate_certificates",
    responses((status = 202, description = "The rotation has begun; all join tokens are invalid",
        body = CertificateRotationBegun),
        (status = 409, response = ProblemResponse)))]
async fn rotate(app: App, operator: Operator, body: Json<Empty>) -> HttpResult {
    let generated = CertificateAuthority::generate(app.map()?.cluster, base::clock::wall());
    let CertificateAuthority { certificate, key } =
        generated.map_err(|error| Problem::new(Code::Internal).detail(error.to_string()))?;
    let command = nodes::Command::Trust(Command::Begin(Authority { certificate, key }));
    let write = operator.idempotent_write(body.digests);
    let written = app.propose_meta(command, &write, None, StatusCode::ACCEPTED).await?;
    let begun = CertificateRotationBegun { status: "running".to_owned() };
    Ok(written.respond(StatusCode::ACCEPTED, &begun))
}

/// The newest rotation of the certificates
#[utoipa::path(get, path = "/admin/v1/trust/rotation", tag = "cluster",
    operation_id = "cluster_get_certificate_rotation",
    responses((status = 200, description = "Its progress", body = CertificateRotation)))]
async fn rotation(app: App, _: Operator) -> HttpResult {
    let host = &app.system.host;
    // A node that lags would show the rotation before as completed.
    host.sync_map().await.map_err(|_| Problem::new(Code::NoLeader))?;
    let map = app.map()?;
    let meta = host.group(GroupId::META).ok_or_else(|| Problem::new(Code::NotReady))?;
    let rotation = meta.view().nodes.rotation().cloned();
    Ok(axum::Json(show(rotation, &map)).into_response())
}

fn show(rotation: Option<Rotation>, map: &nodes::ClusterMap) -> CertificateRotation {
    let none = CertificateRotation { status: "none".to_owned(), ..CertificateRotation::default() };
    match rotation {
        None => none,
        Some(Rotation::Running(progress)) => CertificateRotation {
            status: "running".to_owned(),
            step: Some(progress.step.name().to_owned()),
            waiting_for: progress.waiting_for(&map.nodes).map(|node| node.to_string()).collect(),
            started_at: Some(progress.started_at.to_string()),
            completed_at: None,
        },
        Some(Rotation::Completed { started_at, completed_at }) => CertificateRotation {
            status: "completed".to_owned(),
            started_at: Some(started_at.to_string()),
            completed_at: Some(completed_at.to_string()),
            ..none
        },
    }
}

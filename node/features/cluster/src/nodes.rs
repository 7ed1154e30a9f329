//! `/admin/v1/nodes`, `/admin/v1/plan` and leadership transfers: how operators manage nodes.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::nodes::{self, ClusterMap, Command, RegionCommand};
use protocol::operators::Right;
use protocol::{GroupId, NodeId};
use raft::members::PeerHealth as _;
use raft::placement;
use web::app::{App, refused};
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{Empty, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Keyed, Segments};

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(drain), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(undrain), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(remove), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(restart), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(transfer), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(plan), Guards::operator(Right::Monitor).at_every_version())
        .with(handler!(rebalance), Guards::operator(Right::Cluster).at_every_version())
}

/// Nodes that this node can reach and that are not about to stop.
pub(super) fn up(app: &App, map: &ClusterMap) -> BTreeSet<NodeId> {
    let outlook = app.system.peer_health();
    map.nodes.keys().copied().filter(|&node| outlook.is_up(node)).collect()
}

/// Drain a node: move leadership and new work away from it; its replicas stay
#[utoipa::path(post, path = "/admin/v1/nodes/{id}/drain", tag = "cluster",
    operation_id = "nodes_drain",
    params(("id" = String, Path, description = "The node")),
    responses((status = 202, description = "Under way; done when its state is drained",
            body = api::cluster::NodeChange),
        (status = 409, response = ProblemResponse)))]
async fn drain(app: App, operator: Operator, path: Keyed<NodeId>, body: Json<Empty>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    set_state(&app, path?, nodes::State::Draining, &write).await
}

/// End the drain of a node
#[utoipa::path(post, path = "/admin/v1/nodes/{id}/undrain", tag = "cluster",
    operation_id = "nodes_undrain",
    params(("id" = String, Path, description = "The node")),
    responses((status = 202, description = "It leads and takes tasks again", body = api::cluster::NodeChange),
        (status = 409, response = ProblemResponse)))]
async fn undrain(
    app: App,
    operator: Operator,
    path: Keyed<NodeId>,
    body: Json<Empty>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    set_state(&app, path?, nodes::State::Active, &write).await
}

/// Move all replicas away from a node, then remove it from the cluster
#[utoipa::path(post, path = "/admin/v1/nodes/{id}/remove", tag = "cluster",
    operation_id = "nodes_remove",
    params(("id" = String, Path, description = "The node")),
    responses((status = 202, description = "Under way; done when the node is not listed any more",
            body = api::cluster::NodeChange),
        (status = 409, response = ProblemResponse)))]
async fn remove(
    app: App,
    operator: Operator,
    path: Keyed<NodeId>,
    body: Json<Empty>,
) -> HttpResult {
    let Segments((node,)) = path?;
    app.sync_map().await?;
    let map = app.map()?;
    // For a node that is gone or being removed, the response is that of the first request, or not found.
    let new = map.nodes.get(&node).is_some_and(|at| at.state != nodes::State::Removing);
    if new {
        placement::removable(&map, &up(&app, &map), node).map_err(refused)?;
    }
    let write = operator.idempotent_write(body.digests);
    set_state(&app, Segments((node,)), nodes::State::Removing, &write).await
}

async fn set_state(
    app: &App,
    Segments((node,)): Segments<(NodeId,)>,
    state: nodes::State,
    write: &IdempotentWrite,
) -> HttpResult {
    let command = Command::SetState { node, state };
    let written = app.propose_meta(command, write, None, StatusCode::ACCEPTED).await?;
    let protocol::Reply::Node(now) = &written.reply else {
        return Err(Problem::new(Code::Internal));
    };
    let body =
        api::cluster::NodeChange { id: node.to_string(), state: now.state.name().to_owned() };
    Ok(written.respond(StatusCode::ACCEPTED, &body))
}

/// Restart a node with the same command; only the node itself accepts this request
#[utoipa::path(post, path = "/admin/v1/nodes/{id}/restart", tag = "cluster",
    operation_id = "nodes_restart",
    params(("id" = String, Path, description = "The node that is asked")),
    responses((status = 202, description = "It begins; done when its incarnation is a higher one",
            body = api::cluster::Restart),
        (status = 409, response = ProblemResponse)))]
async fn restart(
    app: App,
    operator: Operator,
    path: Keyed<NodeId>,
    body: Json<Empty>,
) -> HttpResult {
    let Segments((node,)) = path?;
    let map = app.map()?;
    let asked = map.nodes.get(&node).ok_or_else(Problem::not_found)?;
    if node != app.system.host.node() {
        let detail = format!("{node} must be asked itself, at {}", asked.registration.http);
        return Err(Problem::new(Code::Conflict).detail(detail));
    }
    let write = operator.idempotent_write(body.digests);
    // The log entry only records that a restart was requested.
    let written =
        app.propose_meta(Command::DigestMarker, &write, None, StatusCode::ACCEPTED).await?;
    if written.replayed.is_none() {
        app.restart.restart();
    }
    let incarnation = app.system.host.peers().identity().start.incarnation;
    let answer = api::cluster::Restart { id: node.to_string(), incarnation };
    Ok(written.respond(StatusCode::ACCEPTED, &answer))
}

/// Body of `POST /admin/v1/shards/{id}/transfer`.
#[derive(Debug)]
struct To {
    to: NodeId,
}

request_schemas!(To = "TransferShard");

impl FromShape for To {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self {
            to: object
                .required("to", |to| to.about("The node that should lead").parsed(NodeId::parse))?,
        })
    }
}

/// Transfer the leadership of a shard; a drain or a rebalance may move it again
#[utoipa::path(post, path = "/admin/v1/shards/{id}/transfer", tag = "cluster",
    operation_id = "shards_transfer",
    params(("id" = u32, Path, description = "The shard; 0 is the meta group")),
    responses((status = 202, description = "Under way", body = api::cluster::Transfer),
        (status = 409, response = ProblemResponse)))]
async fn transfer(
    app: App,
    operator: Operator,
    path: Result<Segments<(GroupId,)>, Problem>,
    body: Json<To>,
) -> HttpResult {
    let Segments((group,)) = path?;
    let node = body.value.to;
    let command = Command::PinLeader { group, node };
    let write = operator.idempotent_write(body.digests);
    let written = app.propose_meta(command, &write, None, StatusCode::ACCEPTED).await?;
    let answer = api::cluster::Transfer { shard: group.0, to: node.to_string() };
    Ok(written.respond(StatusCode::ACCEPTED, &answer))
}

/// The changes that a rebalance would make
#[utoipa::path(get, path = "/admin/v1/plan", tag = "cluster",
    operation_id = "cluster_plan",
    responses((status = 200, description = "The changes, in order", body = api::cluster::Plan)))]
async fn plan(app: App, _: Operator) -> HttpResult {
    app.sync_map().await?;
    Ok(axum::Json(forecast(&app)?).into_response())
}

/// Balance replicas and leaders over the nodes, and forget manual transfers
#[utoipa::path(post, path = "/admin/v1/rebalance", tag = "cluster",
    operation_id = "cluster_rebalance",
    responses((status = 202, description = "Under way: these changes, in order", body = api::cluster::Plan)))]
async fn rebalance(app: App, operator: Operator, body: Json<Empty>) -> HttpResult {
    app.sync_map().await?;
    let answer = forecast(&app)?;
    let write = operator.idempotent_write(body.digests);
    let written =
        app.propose_meta(Command::UnpinLeaders, &write, None, StatusCode::ACCEPTED).await?;
    Ok(written.respond(StatusCode::ACCEPTED, &answer))
}

fn forecast(app: &App) -> Result<api::cluster::Plan, Problem> {
    let mut map = (*app.map()?).clone();
    map.groups.values_mut().for_each(|placement| placement.pinned = false);
    let up = up(app, &map);
    let changes = placement::forecast(&map, &up);
    Ok(api::cluster::Plan {
        changes: changes.iter().filter_map(|change| planned(&map, change)).collect(),
    })
}

fn planned(map: &ClusterMap, change: &Command) -> Option<api::cluster::PlannedChange> {
    let planned_change =
        |shard: Option<GroupId>, change: &str, node: NodeId| api::cluster::PlannedChange {
            shard: shard.map(|shard| shard.0),
            change: change.to_owned(),
            node: node.to_string(),
        };
    if let Command::AddReplica { group, node }
    | Command::Region(RegionCommand::AddCopy { group, node }) = change
    {
        return Some(planned_change(Some(*group), "add_replica", *node));
    }
    if let Command::RemoveReplica { group, replica } = change {
        let node = map.groups.get(group)?.replicas.get(replica)?;
        return Some(planned_change(Some(*group), "remove_replica", *node));
    }
    if let Command::SetPreferredLeader { group, node } = change {
        return Some(planned_change(Some(*group), "lead", *node));
    }
    if let Command::RemoveNode { node } = change {
        return Some(planned_change(None, "remove_node", *node));
    }
    None
}

#[cfg(test)]
mod tests {
    use protocol::Refusal;

    use super::*;

    #[test]
    fn a_broken_quorum_is_a_conflict_that_names_the_group() {
        let refusal = Refusal::BreaksQuorum { group: GroupId(3), left: 1, needed: 2 };
        let text = refusal.to_string();
        assert_eq!(text, "group 3 would keep 1 of the 2 voters that it needs");
        assert_eq!(refused(refusal).code().meaning().status, StatusCode::CONFLICT);
    }
}

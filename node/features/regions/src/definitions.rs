//! `/admin/v1/regions`: operators define regions and watch their standbys.

use std::collections::BTreeSet;

use api::List;
use api::regions::Region;
use axum::http::StatusCode;
use futures::future::try_join_all;
use protocol::nodes::{self, ClusterMap, Command, Node, RegionCommand, SHARDS_MAX};
use protocol::operators::Right;
use protocol::{GroupId, Name};
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Segments;
use web::reads;

use crate::view;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::operator(Right::Monitor).at_every_version())
        .with(handler!(put), Guards::operator(Right::Cluster))
}

/// The regions, with the lags of their standbys
#[utoipa::path(get, path = "/admin/v1/regions", tag = "cluster",
    operation_id = "regions_list",
    responses((status = 200, description = "All regions, by name", body = List<Region>)))]
async fn list(app: App, _: Operator) -> Result<axum::Json<List<Region>>, Problem> {
    app.sync_map().await?;
    let map = app.map()?;
    let regions = map.regions().into_values().map(|it| view::region(&app, &map, it)).collect();
    Ok(axum::Json(List::new(regions, None)))
}

/// Body of `PUT /admin/v1/regions/{name}`.
#[derive(Debug)]
struct Definition {
    shards: u32,
    standby: Option<Name>,
}

request_schemas!(Definition = "PutRegion");

impl FromShape for Definition {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let shards = object.required("shards", |shards| {
            shards.about("The number of its shards, which can only grow").integer(1..=SHARDS_MAX)
        });
        let standby = object.nullable("standby", |standby| {
            standby
                .about("The region that keeps a copy of each shard")
                .example("us")
                .parsed(view::name)
        });
        Some(Self { shards: shards?, standby: standby.flatten() })
    }
}

/// Define a region, give it more shards or change its standby
#[utoipa::path(put, path = "/admin/v1/regions/{name}", tag = "cluster",
    operation_id = "regions_put",
    params(("name" = String, Path, description = "The value of the label `region` of its nodes")),
    responses((status = 200, description = "The region; it takes tenants when its shards have moved", body = Region),
        (status = 409, response = ProblemResponse)))]
async fn put(
    app: App,
    operator: Operator,
    path: Result<Segments<(Name,)>, Problem>,
    body: Json<Definition>,
) -> HttpResult {
    let Segments((region,)) = path?;
    view::name(region.as_str()).map_err(|_| Problem::not_found())?;
    let write = operator.idempotent_write(body.digests);
    let Definition { shards: total, standby } = body.value;
    if standby.as_ref() == Some(&region) {
        return Err(Problem::invalid("/standby", "must be another region"));
    }
    app.sync_map().await?;
    let map = app.map()?;
    check_layout(&map, &region, standby.as_ref()).map_err(conflict)?;
    let has = map.shards_in(Some(&region)).count();
    let lacking = (total as usize).checked_sub(has);
    let lacking = lacking
        .ok_or_else(|| conflict(format!("{region} has {has} shards, and cannot give any back")))?;
    let added = empty_shards(&app, &map, lacking).await?;
    let command = RegionCommand::Define { region: region.clone(), standby, added, total };
    let written = app.propose_meta(Command::Region(command), &write, None, StatusCode::OK).await?;
    app.sync_map().await?;
    let map = app.map()?;
    let residence = map.regions().remove(&region).ok_or(Code::Internal)?;
    Ok(written.respond(StatusCode::OK, &view::region(&app, &map, residence)))
}

fn check_layout(map: &ClusterMap, region: &Name, standby: Option<&Name>) -> Result<(), String> {
    let promoted = map.regions().remove(region).filter(|it| it.is_promoted);
    if let Some(residence) = promoted {
        let serving = residence.serving();
        let is_same = standby == Some(serving);
        return if is_same {
            Ok(())
        } else {
            Err(format!("{serving} serves {region}: promote {region} first"))
        };
    }
    let staying = map.nodes.values().filter(|node| node.state != nodes::State::Removing);
    let labels: BTreeSet<&str> = staying.filter_map(Node::region).collect();
    if let Some(empty) =
        standby.into_iter().chain([region]).find(|it| !labels.contains(it.as_str()))
    {
        return Err(format!("no node has the label region={empty}"));
    }
    if standby.is_some() && labels.len() < 3 {
        let why = "so that the meta group keeps its majority when a region is lost";
        return Err(format!("a standby needs a node in a third region, {why}"));
    }
    Ok(())
}

/// So many shards that have neither a region nor a tenant. Those of the directory come last, because the loss of their
/// region would stop the sign-ins of all others.
async fn empty_shards(
    app: &App,
    map: &ClusterMap,
    wanted: usize,
) -> Result<BTreeSet<GroupId>, Problem> {
    if wanted == 0 {
        return Ok(BTreeSet::new());
    }
    let directory = map.directory_shards();
    let mut free: Vec<_> = map.shards_in(None).map(|(shard, _)| shard).collect();
    free.sort_by_key(|shard| directory.contains(shard));
    let firsts =
        try_join_all(free.iter().map(|&shard| app.fetch(reads::tenants(shard, None, 1, true))))
            .await?;
    let empty = free.into_iter().zip(firsts).filter(|(_, first)| first.value.is_empty());
    let empty: BTreeSet<_> = empty.map(|(shard, _)| shard).take(wanted).collect();
    if empty.len() < wanted {
        return Err(conflict(format!(
            "{wanted} shards without tenants are needed, and {} are left",
            empty.len()
        )));
    }
    Ok(empty)
}

pub(crate) fn conflict(detail: String) -> Problem {
    Problem::new(Code::Conflict).detail(detail)
}

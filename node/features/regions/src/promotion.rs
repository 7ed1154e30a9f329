//! `/admin/v1/regions/{name}/promotion`: lets a region serve the tenants whose copies it has.

use std::collections::BTreeMap;
use std::time::Duration;

use api::regions::{PromotedRegion, Promotion, RegionState};
use axum::http::StatusCode;
use protocol::nodes::{ClusterMap, Command, Placement, RegionCommand, Residence};
use protocol::operators::Right;
use protocol::{GroupId, Name, ReplicaId, Time};
use tracing::warn;
use web::app::App;
use web::auth::Operator;
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Keyed, Parameters, Query, Segments};

use crate::definitions::conflict;
use crate::view;

const ABOUT_REGION: &str = "The region whose tenants move. By default: those that are unreachable, else the promoted \
                            region itself. Tenants leave a healthy region only if it is named here";
const CONSEQUENCES: [&str; 3] = [
    "Keys, sessions and users that were revoked since then work again, and deleted data is back: repeat these changes.",
    "Numbers of events and of audit records may be used again, and webhooks may be sent again.",
    "Content that has not reached a copy is content_lost. Returning nodes delete the writes that only they have.",
];

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(preview), Guards::operator(Right::Read))
        .with(handler!(promote), Guards::operator(Right::Cluster))
}

/// Query of `GET /admin/v1/regions/{name}/promotion`.
#[derive(Debug)]
struct Only(Option<Name>);

impl FromQuery for Only {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let region = parameters.parsed("region", view::name);
        parameters.about("region", ABOUT_REGION);
        Some(Self(region))
    }
}

/// The effects that a promotion of a region would have now
#[utoipa::path(get, path = "/admin/v1/regions/{name}/promotion", tag = "cluster",
    operation_id = "regions_preview_promotion",
    params(("name" = String, Path, description = "The region that would serve"), Query<Only>),
    responses((status = 200, description = "The effects", body = Promotion),
        (status = 409, response = ProblemResponse)))]
async fn preview(
    app: App,
    _: Operator,
    path: Keyed<Name>,
    Query(Only(only)): Query<Only>,
) -> Result<axum::Json<Promotion>, Problem> {
    let Segments((to,)) = path?;
    Ok(axum::Json(plan(&app, to, only.as_ref()).await?.1))
}

/// Body of `POST /admin/v1/regions/{name}/promotion`.
#[derive(Debug)]
struct Promote {
    region: Option<Name>,
    accept_loss: bool,
}

request_schemas!(Promote = "PromoteRegion");

impl FromShape for Promote {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let region = object.optional("region", |region| {
            region.about(ABOUT_REGION).example("eu").parsed(view::name)
        });
        let accept_loss = object.optional("accept_loss", |accept| {
            accept.about("Without it, a promotion that may lose writes is 409").boolean()
        });
        Some(Self { region, accept_loss: accept_loss.unwrap_or(false) })
    }
}

/// Promote a region: its copies serve
#[utoipa::path(post, path = "/admin/v1/regions/{name}/promotion", tag = "cluster",
    operation_id = "regions_promote",
    params(("name" = String, Path, description = "The region that is to serve")),
    responses((status = 202, description = "Under way; done when the regions are ready", body = Promotion),
        (status = 409, response = ProblemResponse)))]
async fn promote(
    app: App,
    operator: Operator,
    path: Keyed<Name>,
    body: Json<Promote>,
) -> HttpResult {
    let Segments((to,)) = path?;
    let write = operator.idempotent_write(body.digests);
    let (command, promotion) = plan(&app, to, body.value.region.as_ref()).await?;
    if let Some(loss) = promotion.warnings.first().filter(|_| !body.value.accept_loss) {
        return Err(conflict(format!("{loss} Set accept_loss to go on.")));
    }
    let written =
        app.propose_meta(Command::Region(command), &write, None, StatusCode::ACCEPTED).await?;
    for region in promotion.regions.iter().filter(|it| !it.forced_shards.is_empty()) {
        warn!(
            region = region.name,
            complete_until = region.complete_until,
            "standby promoted; later writes may be lost"
        );
    }
    Ok(written.respond(StatusCode::ACCEPTED, &promotion))
}

async fn plan(
    app: &App,
    to: Name,
    only: Option<&Name>,
) -> Result<(RegionCommand, Promotion), Problem> {
    app.sync_map().await?;
    let map = app.map()?;
    let mut successors = BTreeMap::new();
    let mut promotion = Promotion { to: to.to_string(), regions: Vec::new(), warnings: Vec::new() };
    let moved = moved_regions(app, &map, &to, only)?;
    for region in &moved {
        let mut forced = BTreeMap::new();
        for (shard, placement) in map.shards_in(Some(region)) {
            forced.extend(
                successor(app, &map, &to, shard, placement)
                    .map_err(conflict)?
                    .map(|it| (shard, it)),
            );
        }
        let lags: Option<Vec<Duration>> =
            forced.values().map(|&copy| app.system.standbys.lag(copy)).collect();
        let lag_ms = lags.and_then(|lags| lags.into_iter().max()).map(|lag| lag.as_millis() as u64);
        let shown = PromotedRegion {
            name: region.to_string(),
            forced_shards: forced.keys().map(|shard| shard.0).collect(),
            lag_ms,
            complete_until: lag_ms
                .map(|ms| Time(base::clock::now().0.saturating_sub(ms)).to_string()),
        };
        promotion.warnings.extend((!forced.is_empty()).then(|| loss(&shown)));
        promotion.regions.push(shown);
        successors.extend(forced);
    }
    if !successors.is_empty() {
        promotion.warnings.extend(CONSEQUENCES.map(str::to_owned));
    }
    let regions = moved.into_iter().cloned().collect();
    Ok((RegionCommand::Promote { to, regions, successors }, promotion))
}

/// The regions that a promotion moves. One that `to` serves already counts only if its move is stuck.
fn moved_regions<'a>(
    app: &App,
    map: &'a ClusterMap,
    to: &Name,
    only: Option<&Name>,
) -> Result<Vec<&'a Name>, Problem> {
    let mut all: Vec<&Residence> = map.regions().into_values().collect();
    all.retain(|it| {
        it.standby.is_some()
            && it.includes(to.as_str())
            && only.is_none_or(|only| *only == it.region)
    });
    if all.is_empty() {
        let of = only.map_or_else(|| "any region".to_owned(), Name::to_string);
        return Err(conflict(format!("{to} is not the standby of {of}")));
    }
    let is_unreachable =
        |it: &Residence| view::region(app, map, it).state == RegionState::Unreachable;
    let is_stuck = |it: &Residence| {
        let mut shards = map.shards_in(Some(&it.region));
        is_unreachable(it)
            && shards.any(|(shard, at)| at.serving().any(|(_, node)| !map.may_vote(shard, node)))
    };
    all.retain(|it| it.serving() != to || is_stuck(it));
    if all.iter().any(|it| is_unreachable(it)) {
        all.retain(|it| is_unreachable(it));
    } else if only.is_none() {
        all.retain(|it| it.region == *to);
    }
    Ok(all.into_iter().map(|it| &it.region).collect())
}

/// The replica from which a shard must continue; `None` if its voters can move it without loss.
fn successor(
    app: &App,
    map: &ClusterMap,
    to: &Name,
    shard: GroupId,
    placement: &Placement,
) -> Result<Option<ReplicaId>, String> {
    let is_there = |node| map.region_of(node) == Some(to.as_str()) && view::is_up(app, node);
    match view::state(app, map, shard, placement) {
        RegionState::Promoting => return Err(format!("shard {shard} is still being promoted")),
        RegionState::Unreachable => {}
        _ if map.nodes.keys().any(|&node| is_there(node)) => return Ok(None),
        RegionState::Ready | RegionState::Moving => return Err(format!("no node of {to} is up")),
    }
    let stats = app.system.cluster_stats.all();
    let applied = |(&replica, &node)| {
        let reported = stats.get(&node).filter(|_| is_there(node))?.replicas.get(&shard)?;
        (reported.replica == replica && reported.applied > 0).then_some((reported.applied, replica))
    };
    let newest = placement.replicas.iter().filter_map(applied).max();
    newest
        .map(|(_, replica)| Some(replica))
        .ok_or_else(|| format!("no node of {to} that is up has a copy of shard {shard}"))
}

fn loss(region: &PromotedRegion) -> String {
    let name = &region.name;
    match region.complete_until.as_ref().zip(region.lag_ms) {
        Some((at, ms)) => {
            format!(
                "Writes in {name} that were acknowledged after {at}, {:.1} s ago, may be lost.",
                ms as f64 / 1e3
            )
        }
        None => format!("The lag of {name} is unknown, so any of its writes may be lost."),
    }
}

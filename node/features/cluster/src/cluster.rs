//! `/admin/v1`: state of the cluster, first operator key, join tokens and digests, for operators.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::ConnectInfo;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::nodes::{self, JoinToken, TOKEN_TTL_MAX_S};
use protocol::operators::Right;
use protocol::{Command, GroupId, Reply, keys};
use raft::node::token_digest;
use web::app::{App, refused, unanswered};
use web::auth::Operator;
use web::context::Context;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::NoIdempotencyKey;
use web::json::{Empty, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Keyed, NoQuery, Parameters, Query, Segments};

mod view;

/// How long a node waits until its replica has reached the requested marker.
const MARKER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(
            handler!(cluster),
            Guards::operator(Right::Monitor).without_majority().at_every_version(),
        )
        .with(handler!(init), Guards::OPEN.at_every_version())
        .with(handler!(issue_token), Guards::operator(Right::Cluster).at_every_version())
        .with(handler!(digest), Guards::operator(Right::Monitor).at_every_version())
        .with(handler!(mark), Guards::operator(Right::Cluster).at_every_version())
}

/// The cluster as this node sees it
#[utoipa::path(get, path = "/admin/v1/cluster", tag = "cluster",
    operation_id = "cluster_get",
    responses((status = 200, description = "Nodes and shards", body = api::cluster::Cluster)))]
async fn cluster(app: App, _: Operator) -> HttpResult {
    let map = app.map()?;
    let view = view::ClusterSnapshot::new(&app, &map).cluster();
    Ok(axum::Json(view).into_response())
}

/// The route that trusts loopback in place of a credential.
pub const INIT: &str = "/admin/v1/init";

/// Make the first operator key, once, from loopback
#[utoipa::path(post, path = INIT, tag = "cluster",
    operation_id = "cluster_init",
    responses((status = 201, description = "The key, shown once", body = api::cluster::Initialised),
        (status = 409, response = ProblemResponse)))]
async fn init(
    app: App,
    Extension(ConnectInfo(peer)): Extension<ConnectInfo<SocketAddr>>,
    Extension(context): Extension<Arc<Context>>,
    _: NoQuery,
    _: NoIdempotencyKey,
    _: Json<Empty>,
) -> HttpResult {
    // A proxy on this machine may have a remote client, and a remote proxy a client on its own loopback.
    let is_local = |address: IpAddr| address.to_canonical().is_loopback();
    if !is_local(peer.ip()) || !context.client().address.is_some_and(is_local) {
        return Err(Problem::unauthenticated());
    }
    let api_key = keys::admin_key(rand::random());
    let key = app.digest("operator", &[api_key.as_bytes()])?;
    let applied = app.system.host.propose_meta(nodes::Command::Init { key }).await;
    let applied = applied.map_err(|error| unanswered(&error.into()))?;
    applied.outcome.map_err(refused)?;
    Ok((StatusCode::CREATED, axum::Json(api::cluster::Initialised { api_key })).into_response())
}

/// Body of `POST /admin/v1/join-tokens`.
#[derive(Debug)]
struct IssueToken {
    ttl_s: u64,
}

request_schemas!(IssueToken = "CreateJoinToken");

impl FromShape for IssueToken {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let ttl_s = object.optional("ttl_s", |ttl| {
            ttl.about("Seconds for which the token is valid").integer(1..=TOKEN_TTL_MAX_S)
        });
        Some(Self { ttl_s: ttl_s.unwrap_or(TOKEN_TTL_MAX_S) })
    }
}

/// Make a token with which one more node can join
#[utoipa::path(post, path = "/admin/v1/join-tokens", tag = "cluster",
    operation_id = "join_tokens_create",
    responses((status = 201, description = "The token, shown once", body = api::cluster::JoinToken)))]
async fn issue_token(app: App, operator: Operator, body: Json<IssueToken>) -> HttpResult {
    let authority = app.system.host.peers().trust().authority().digest();
    let token = JoinToken::new(&rand::random(), authority);
    let expires_at = base::clock::now().plus_ms(body.value.ttl_s * 1000);
    let command = nodes::Command::IssueToken { token: token_digest(&token.secret), expires_at };
    let token = token.to_string();
    let write = operator.idempotent_write(body.digests);
    let written = app.propose_meta(command, &write, Some(&token), StatusCode::CREATED).await?;
    let Reply::Token(expires_at) = written.reply else {
        return Err(Problem::new(Code::Internal));
    };
    let token = match &written.replayed {
        Some(Some(sealed)) => app.unseal(&write, sealed)?,
        Some(None) | None => token,
    };
    let map = app.map()?;
    let here = map.nodes.get(&app.system.host.node());
    let peer = here.map_or("PEER_ADDR", |node| &node.registration.peer);
    let join =
        format!("skep serve --data DIR --http ADDR --peer ADDR --join {peer} --token-file FILE");
    let answer = api::cluster::JoinToken { token, expires_at: expires_at.to_string(), join };
    Ok(written.respond(StatusCode::CREATED, &answer))
}

/// Query of `GET /admin/v1/shards/{id}/digest`: the index of a marker.
#[derive(Debug)]
struct At(Option<u64>);

impl FromQuery for At {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let at = parameters.integer("at", 0..=u64::MAX);
        parameters.about("at", "The index of a marker; without it, the replica as it is");
        Some(Self(at))
    }
}

/// Digest of this node's replica of a shard
#[utoipa::path(get, path = "/admin/v1/shards/{id}/digest", tag = "cluster",
    operation_id = "shards_get_digest",
    params(("id" = u32, Path, description = "The shard; 0 is the meta group"), Query<At>),
    responses((status = 200, description = "The digest", body = api::cluster::ShardDigest)))]
async fn digest(
    app: App,
    _: Operator,
    path: Keyed<GroupId>,
    Query(At(at)): Query<At>,
) -> HttpResult {
    let Segments((shard,)) = path?;
    let group = app.system.host.group(shard).ok_or_else(Problem::not_found)?;
    let (applied, digest) = match at {
        Some(index) => {
            group.wait_applied(index, MARKER_TIMEOUT).await;
            (index, group.view().digest_at(index).ok_or_else(Problem::not_found)?)
        }
        None => {
            let view = group.view();
            (group.applied(), view.digest())
        }
    };
    let sha256 = digest.to_string();
    Ok(axum::Json(api::cluster::ShardDigest { shard: shard.0, applied, sha256 }).into_response())
}

/// Commit a marker, at which every replica computes its digest
#[utoipa::path(post, path = "/admin/v1/shards/{id}/digest", tag = "cluster",
    operation_id = "shards_create_digest",
    params(("id" = u32, Path, description = "The shard; 0 is the meta group")),
    responses((status = 201, description = "The marker", body = api::cluster::Marker)))]
async fn mark(app: App, operator: Operator, path: Keyed<GroupId>, body: Json<Empty>) -> HttpResult {
    let Segments((shard,)) = path?;
    if !app.map()?.groups.contains_key(&shard) {
        return Err(Problem::not_found());
    }
    let write = operator.idempotent_write(body.digests);
    let written = if shard.is_meta() {
        app.propose_meta(nodes::Command::DigestMarker, &write, None, StatusCode::CREATED).await?
    } else {
        app.propose_to(shard, Command::DigestMarker, &write, None, None).await?.written()?
    };
    let marker = api::cluster::Marker { shard: shard.0, applied: written.index };
    Ok(written.respond(StatusCode::CREATED, &marker))
}

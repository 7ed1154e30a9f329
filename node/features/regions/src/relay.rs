//! Relays the requests of a tenant to a node of its region, as HTTP/2 over a connection between nodes. The node at which
//! a request arrives reads only its head, checks nothing and stores nothing.
//!
//! Invariant: a request is relayed at most once.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use base::shares::Pool;
use protocol::nodes::ClusterMap;
use protocol::{GroupId, NodeId, TenantId};
use rand::seq::SliceRandom as _;
use tower::ServiceExt as _;
use tracing::debug;
use web::app::App;
use web::error::{Code, HttpResult, Outcome, Problem};
use web::front_door::Client;

mod inbox;
mod links;
mod tenant;
mod wire;

pub use inbox::Inbox;
use links::Links;

/// Requests of one tenant that this node relays at the same time.
const REQUESTS_OF_TENANT_MAX: usize = 1_024;

struct Relay {
    app: App,
    links: Links,
    places: Pool,
}

/// Adds the relay to a complete route table, and answers the requests that other nodes relay.
pub fn relaying(router: Router, app: App, inbox: &Inbox) -> Router {
    inbox.open(router.clone(), &app);
    let places = Pool::new("relayed_requests", wire::REQUESTS_MAX as usize, REQUESTS_OF_TENANT_MAX);
    router
        .layer(from_fn_with_state(Arc::new(Relay { app, links: Links::default(), places }), route))
}

async fn route(State(relay): State<Arc<Relay>>, request: Request, next: Next) -> Response {
    let Some(claim) = relay.claim(&request) else { return next.run(request).await };
    match relay.destination(claim).await {
        Some((map, tenant)) => relay.answer(&map, tenant, request).await,
        None => next.run(request).await,
    }
}

impl Relay {
    /// `None` in a cluster without regions.
    fn claim(&self, request: &Request) -> Option<tenant::Claim> {
        self.app.map().ok().filter(|map| map.has_regions())?;
        tenant::of(&self.app, request)
    }

    /// The tenant of a request, if this node may not serve it.
    async fn destination(&self, claim: tenant::Claim) -> Option<(Arc<ClusterMap>, TenantId)> {
        let tenant = claim.tenant(&self.app).await?;
        let map = self.app.map().ok()?;
        (!map.may_serve(map.shard_of(tenant), self.app.system.host.node())).then_some((map, tenant))
    }

    async fn answer(&self, map: &ClusterMap, tenant: TenantId, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head.clone(), body);
        let problem = match self.send(map, tenant, request).await {
            Ok(response) => return response,
            Err(problem) => problem,
        };
        let refusal = server::refuse(problem, &self.app.http_state);
        let Ok(response) = refusal.oneshot(Request::from_parts(head, Body::empty())).await;
        response
    }

    async fn send(&self, map: &ClusterMap, tenant: TenantId, mut request: Request) -> HttpResult {
        let place = self.places.try_take(tenant, 1)?;
        let shard = map.shard_of(tenant);
        let region = map.residence(shard).map_or("", |it| it.serving().as_str());
        let link = self.links.to_any(&self.app, self.nodes(map, shard)).await;
        let Some(mut link) = link else {
            let detail = format!("no node of the region {region} can be reached");
            return Err(Problem::new(Code::NoLeader).detail(detail).outcome(Outcome::NotApplied));
        };
        // Signed URLs and cookies need the scheme by which the client reaches this node.
        let own = map.nodes.get(&self.app.system.host.node()).map(|node| &node.registration.http);
        let scheme =
            if own.is_some_and(|url| url.starts_with("https:")) { "https" } else { "http" };
        request
            .headers_mut()
            .entry("x-forwarded-proto")
            .or_insert(HeaderValue::from_static(scheme));
        let client = Client::of(&request, &self.app.http_state.front_door.proxies);
        let (request, tunnel) = wire::pack_request(request, client.address)?;
        let response = link.send_request(request).await.map_err(|error| {
            debug!(%error, "relayed request not answered");
            let detail = format!("the connection to the region {region} broke");
            Problem::new(Code::Deadline).detail(detail).outcome(Outcome::Unknown)
        })?;
        Ok(wire::unpack_response(response.map(Body::new), tunnel, place))
    }

    /// The nodes that serve a shard and are up, in random order.
    fn nodes(&self, map: &ClusterMap, shard: GroupId) -> Vec<NodeId> {
        let serves =
            |&node: &NodeId| map.may_serve(shard, node) && crate::view::is_up(&self.app, node);
        let mut nodes: Vec<NodeId> = map.nodes.keys().copied().filter(serves).collect();
        nodes.shuffle(&mut rand::rng());
        nodes.sort_by_key(|node| !map.nodes[node].takes_more());
        nodes
    }
}

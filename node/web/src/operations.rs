//! The table in which a feature declares its operations, each with its guards.
//!
//! Invariant: the guards travel with the handler, so they hold wherever it is mounted: at its route, below the prefix of
//! a facade, and behind a tool of MCP. The API document is made from the same declaration.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::http::request::Parts;
use axum::middleware::map_request_with_state;
use axum::routing::MethodRouter;
use protocol::features::{Feature, Features};
use protocol::operators::Right;
use protocol::versions::ProtocolRange;
use utoipa::openapi::OpenApi;
use utoipa::openapi::path::{Operation, ParameterIn};
/// Adds a layer to a [`handler!`].
pub use utoipa_axum::router::UtoipaMethodRouterExt as HandlerExt;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};
/// A handler with its description, for [`Operations::with`].
pub use utoipa_axum::routes as handler;

use crate::app::App;
use crate::context::Context;
use crate::error::{Code, Problem};
use crate::query::NoQuery;
use crate::{openapi, versions};

/// Extension of the API document that names the right which an operator key needs.
const OPERATOR_RIGHT: &str = "x-operator-right";

/// The checks that run before an operation. The scope of a tenant's caller is in the handler's
/// [`Caller`](crate::auth::Caller).
#[derive(Clone, Copy, Debug)]
pub struct Guards {
    callers: Callers,
    /// The right that an operator key needs.
    pub(crate) right: Right,
    closed_by: &'static [Feature],
    pub(crate) admits_suspended: bool,
    pub(crate) admits_feed_token: bool,
    pub(crate) needs_majority: bool,
    /// The description names parameters of the query, so the handler reads it.
    has_query: bool,
    protocol: Protocol,
}

/// The protocol versions at which an operation works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    /// All at which tenants are served. Only a released operation may leave its version out.
    Unstated,
    Since(u16),
    Every,
}

/// The kind of caller that an operation admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Callers {
    /// It takes no credential, or checks a password or a signature itself.
    Anybody,
    /// Every credential, without a tenant.
    Authenticated,
    /// The keys and users of a tenant, and an operator who names it.
    Tenant,
    Operators,
}

impl Guards {
    /// It takes no credential.
    pub const OPEN: Self = Self::of(Callers::Anybody, Right::All);
    /// It takes every credential, and concerns no tenant.
    pub const AUTHENTICATED: Self = Self::of(Callers::Authenticated, Right::Monitor);
    /// It reads data of a tenant. No closed feature refuses that, so that a tenant can take its data.
    pub const READ: Self = Self::of(Callers::Tenant, Right::Read);
    /// It reads figures of a tenant and no content, so an operator needs only the right `monitor`.
    pub const MONITOR: Self = Self::of(Callers::Tenant, Right::Monitor);
    /// A write of a tenant that no feature closes, such as deleting, cancelling or pausing.
    pub const WRITE: Self = Self::of(Callers::Tenant, Right::Tenants);

    /// A write of a tenant that is 402 if a plan or a flag has closed one of these features.
    #[must_use]
    pub const fn closed_by(features: &'static [Feature]) -> Self {
        Self { closed_by: features, ..Self::WRITE }
    }

    /// Only an operator with this right calls it.
    #[must_use]
    pub const fn operator(right: Right) -> Self {
        Self::of(Callers::Operators, right)
    }

    /// It also works for a tenant that is suspended or past its trial.
    #[must_use]
    pub const fn while_suspended(self) -> Self {
        Self { admits_suspended: true, ..self }
    }

    /// It also answers on a node that reaches no majority, and so may not know yet that an operator key was revoked.
    #[must_use]
    pub const fn without_majority(self) -> Self {
        Self { needs_majority: false, ..self }
    }

    /// It also takes a [token for the feed](crate::auth::feed_token).
    #[must_use]
    pub const fn with_feed_token(self) -> Self {
        Self { admits_feed_token: true, ..self }
    }

    /// It is 503 until this protocol version is active. A new operation that needs no new version states
    /// [`ProtocolRange::OLDEST_SERVED`].
    #[must_use]
    pub const fn since(self, version: u16) -> Self {
        Self { protocol: Protocol::Since(version), ..self }
    }

    /// It also works below [`ProtocolRange::OLDEST_SERVED`], because operators watch or finish an upgrade with it. It
    /// may send and write only what the nodes of every release can read.
    #[must_use]
    pub const fn at_every_version(self) -> Self {
        Self { protocol: Protocol::Every, ..self }
    }

    const fn of(callers: Callers, right: Right) -> Self {
        Self {
            callers,
            right,
            closed_by: &[],
            admits_suspended: false,
            admits_feed_token: false,
            needs_majority: true,
            has_query: false,
            protocol: Protocol::Unstated,
        }
    }

    /// The guards of the operation that a request has reached.
    pub(crate) fn of_request(request: &Parts) -> Result<Self, Problem> {
        request.extensions.get().copied().ok_or_else(|| Code::Internal.into())
    }

    fn check_protocol(self, active: Option<u16>) -> Result<(), Problem> {
        let needed = match self.protocol {
            Protocol::Every => return Ok(()),
            Protocol::Unstated => ProtocolRange::OLDEST_SERVED,
            Protocol::Since(version) => version.max(ProtocolRange::OLDEST_SERVED),
        };
        versions::check(active, needed)
    }

    /// Refuses the parameters of a request whose operation has none.
    pub(crate) fn check_query(self, request: &Parts) -> Result<(), Problem> {
        if self.has_query { Ok(()) } else { NoQuery::of_request(request).map(drop) }
    }

    pub(crate) fn features(self) -> Features {
        self.closed_by.iter().copied().collect()
    }

    /// Adds the credentials, the right and the common headers to the description of an operation.
    fn describe(self, method: &Method, operation: &mut Operation) {
        if self.callers == Callers::Anybody {
            // Without a credential, an Idempotency-Key has no scope.
            operation.security = Some(Vec::new());
            return;
        }
        operation.security = Some(openapi::credentials());
        let extensions = operation.extensions.get_or_insert_default();
        extensions.insert(OPERATOR_RIGHT.to_owned(), self.right.name().into());
        let mut add = |name, description| {
            let header = openapi::header(name, description);
            operation.parameters.get_or_insert_default().push(header.into());
        };
        if !method.is_safe() {
            add(
                "Idempotency-Key",
                "Makes the call repeatable: the same key gives the first answer again",
            );
        }
        if self.callers == Callers::Tenant {
            add(
                "X-Tenant-Id",
                "The tenant that an operator acts for. With a tenant's key it is refused",
            );
        }
    }
}

/// Checks the protocol version, also for handlers without a caller, and gives the other guards to the extractors.
async fn guard(State(guards): State<Guards>, mut request: Request) -> Result<Request, Problem> {
    let context = request.extensions().get::<Arc<Context>>();
    guards.check_protocol(context.and_then(|context| context.protocol))?;
    request.extensions_mut().insert(guards);
    Ok(request)
}

/// Operations with their guards and descriptions.
pub struct Operations<S = App> {
    router: OpenApiRouter<S>,
    without_version: Vec<(Method, String)>,
}

impl<S: Clone + Send + Sync + 'static> Operations<S> {
    #[must_use]
    pub fn new() -> Self {
        Self { router: OpenApiRouter::default(), without_version: Vec::new() }
    }

    /// Adds the operation of a [`handler!`].
    #[must_use]
    pub fn with(mut self, handler: UtoipaMethodRouter<S>, mut guards: Guards) -> Self {
        let (schemas, mut described, handler) = handler;
        for (path, item) in &mut described.paths {
            for (method, operation) in openapi::operations_mut(item) {
                guards.has_query |=
                    openapi::has_parameter(operation, |it| it.parameter_in == ParameterIn::Query);
                guards.describe(&method, operation);
                if guards.protocol == Protocol::Unstated {
                    self.without_version.push((method, path.clone()));
                }
            }
        }
        let handler = handler.layer(map_request_with_state(guards, guard));
        self.router = self.router.routes((schemas, described, handler));
        self
    }

    /// Adds a route that the API document leaves out, such as a WebSocket or a redirect.
    #[must_use]
    pub fn undescribed(mut self, path: &str, handler: MethodRouter<S>, guards: Guards) -> Self {
        self.router = self.router.route(path, handler.layer(map_request_with_state(guards, guard)));
        self
    }

    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.without_version.extend(other.without_version);
        self
    }

    /// The same operations below `/NAME`, with ids that begin with `NAME_`.
    #[must_use]
    pub fn below(mut self, name: &str) -> Self {
        let items = self.router.get_openapi_mut().paths.paths.values_mut();
        for (_, operation) in items.flat_map(openapi::operations_mut) {
            operation.operation_id = operation.operation_id.take().map(|id| format!("{name}_{id}"));
        }
        let prefix = format!("/{name}");
        for (_, path) in &mut self.without_version {
            path.insert_str(0, &prefix);
        }
        self.router = OpenApiRouter::default().nest(&prefix, self.router);
        self
    }

    /// The methods and paths of the described operations whose guards state no protocol version.
    #[must_use]
    pub fn without_version(&self) -> &[(Method, String)] {
        &self.without_version
    }

    /// The router, and the description of its operations.
    pub fn split(self) -> (Router<S>, OpenApi) {
        OpenApiRouter::with_openapi(openapi::base()).merge(self.router).split_for_parts()
    }
}

impl<S: Clone + Send + Sync + 'static> Default for Operations<S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<S> std::fmt::Debug for Operations<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Operations")
    }
}

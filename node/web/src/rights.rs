//! The right that an operator key needs for each route.

use axum::http::Method;
use protocol::operators::Right;

/// The reads that the right `monitor` allows. None of them shows content of a tenant.
const MONITORED: [&str; 26] = [
    "/admin/v1/backups",
    "/admin/v1/backups/{id}",
    "/admin/v1/cluster",
    "/admin/v1/encryption",
    "/admin/v1/events",
    "/admin/v1/plan",
    "/admin/v1/regions",
    "/admin/v1/shards/{id}/digest",
    "/admin/v1/trust",
    "/admin/v1/trust/rotation",
    "/v1/exports/models",
    "/v1/limits",
    "/v1/models",
    "/v1/models/{name}",
    "/v1/models/{name}/versions",
    "/v1/plans",
    "/v1/plans/{name}",
    "/v1/queue",
    "/v1/service-level",
    "/v1/tenants",
    "/v1/tenants/{id}",
    "/v1/tenants/{id}/costs",
    "/v1/usage",
    "/v1/usage/days",
    "/v1/usage/me",
    "/v1/whoami",
];
/// Routes that change nothing although their method is that of a write.
const READS: [&str; 2] = ["/v1/limits/explain", "/v1/search"];
/// Writes that need another right than `tenants`, by the beginning of their path.
const WRITES: [(&str, Right); 3] =
    [("/admin/v1/keys", Right::All), ("/admin/", Right::Cluster), ("/v1/models", Right::Cluster)];

/// The right for a route, as the route table spells it. New routes need no entry here, unless they are an exception:
/// reading needs `read`, and a write needs the right of the part of the API that it changes.
pub fn needed(method: &Method, route: &str) -> Right {
    if method.is_safe() && MONITORED.contains(&route) {
        return Right::Monitor;
    }
    if method.is_safe() || READS.contains(&route) {
        return Right::Read;
    }
    let part = WRITES.iter().find(|(path, _)| route.starts_with(path));
    part.map_or(Right::Tenants, |&(_, right)| right)
}

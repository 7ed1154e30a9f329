//! The routes under test: which credential each needs, and a target that changes nothing even if the bad input is
//! accepted.

use anyhow::{Result, bail};
use protocol::{JobId, TenantId};
use tests::raw::Request;

use crate::openapi::Operation;

/// Route that takes a tar file. Its parameters are in the query.
const UPLOAD: &str = "/v1/models/{name}/versions";
/// Beginning of the routes that take a form.
const FORM: &str = "/apfa/documents/upload";
/// Routes that read documents although their method is that of a write.
const SEARCHES: [&str; 9] = [
    "/openai/v1/responses",
    "/openai/v1/chat/completions",
    "/v1/search",
    "/v1/answers",
    "/apfa/generate-advice",
    "/apfa/generate-advice/async",
    "/apfa/documents/semantic-search",
    "/anno/v1/semantic/search",
    "/anno/v1/semantic/rag",
];
const DOCUMENTS: [&str; 5] =
    ["/v1/documents", "/v1/indexes", "/v1/conversations", "/redline/", "/apfa/"];
/// Writes without a credential.
const SIGN_IN: [&str; 13] = [
    "/v1/email-verifications",
    "/v1/second-factor",
    "/v1/second-factor/confirm",
    "/v1/second-factor/remove",
    "/v1/keys/users",
    "/apfa/auth/reset-password",
    "/apfa/register",
    "/apfa/token",
    "/v1/sessions",
    "/v1/sessions/refresh",
    "/v1/password-resets",
    "/v1/password-resets/confirm",
    "/v1/signup",
];
/// Prefixes of the interfaces of other programs.
const FOREIGN: [&str; 8] = [
    "/anno/",
    "/apfa/",
    "/lakera/",
    "/litellm/",
    "/openai/",
    "/redline/",
    "/sentineldf/",
    "/smartcompute/",
];
/// Routes for operators outside of `/admin/v1`.
const OPERATORS: [&str; 5] =
    ["/v1/books", "/v1/tenants", "/v1/plans", "/v1/models", "/v1/exports/models"];
/// Routes with the scopes of jobs.
const LIKE_JOBS: [&str; 12] = [
    "/v1/analyses",
    "/v1/events",
    "/v1/exports/jobs",
    "/v1/exports/questions",
    "/v1/incidents",
    "/v1/pipelines",
    "/v1/runs",
    "/v1/schedules",
    "/v1/sources",
    "/v1/watches",
    "/v1/webhooks",
    "/smartcompute",
];

/// Credentials of each kind.
pub(super) struct Keys {
    pub(super) admin: String,
    /// A key with every scope.
    pub(super) tenant: String,
    pub(super) id: String,
    /// A key with the scope `scan` only.
    pub(super) scanner: String,
    /// A key with the scope `usage:read` only.
    pub(super) reader: String,
    /// An operator key with the right `read` only.
    pub(super) viewer: String,
    /// The token of a user whose role and issuing key have no scope in common.
    pub(super) user: String,
}

/// The credential that a route needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Guard {
    /// No credential.
    Open,
    /// No credential, but only from this host and only once.
    Init,
    Operator,
    /// Any valid key.
    Any,
    /// A tenant's key with this scope, or any key of a tenant if there is none.
    Tenant(Option<&'static str>),
}

/// A route with an id that does not exist.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) operation: Operation,
    pub(super) guard: Guard,
    pub(super) target: String,
    /// A key that may call the route.
    key: Option<String>,
}

impl Route {
    pub(super) fn of(operation: Operation, keys: &Keys) -> Result<Route> {
        let guard = guard(&operation.method, unprefixed(&operation.path))?;
        let missing = match operation.path.split('/').nth(2) {
            Some("tenants" | "books") => TenantId(u128::MAX >> 3).to_string(),
            Some("jobs") => JobId(u128::MAX >> 3).to_string(),
            _ => "999999".to_owned(),
        };
        let query = match unprefixed(&operation.path) {
            // An empty name is invalid, so no key is created even if the rest is accepted.
            "/v1/keys/create" => "?name=".to_owned(),
            "/apfa/documents/search" => "?query=a".to_owned(),
            path if path.contains("/documents/") && path.ends_with("/search") => "?q=a".to_owned(),
            UPLOAD => format!("?sha256={}", "0".repeat(64)),
            _ => String::new(),
        };
        // No plan can have this name.
        let named = operation.path.replace("{id}", &missing).replace("{name}", "%20");
        let numbered = named.replace("{version}", "999999").replace("{doc_id}", "missing");
        let numbered = numbered.replace("{delivery_id}", "missing").replace("{flag}", "missing");
        let numbered = numbered.replace("{tenant}", "missing").replace("{page}", "1");
        let target = numbered.replace("{code}", "missing").replace("{invoice}", "missing") + &query;
        let key = match guard {
            Guard::Open | Guard::Init => None,
            Guard::Operator | Guard::Any => Some(keys.admin.clone()),
            Guard::Tenant(_) => Some(keys.tenant.clone()),
        };
        Ok(Route { operation, guard, target, key })
    }

    pub(super) fn name(&self) -> String {
        format!("{} {}", self.operation.method, self.operation.path)
    }

    /// A request without a credential, and with an additional query if that is not empty.
    pub(super) fn bare(&self, query: &str) -> Request {
        let joint = match (query.is_empty(), self.target.contains('?')) {
            (true, _) => "",
            (false, true) => "&",
            (false, false) => "?",
        };
        Request::new(&self.operation.method, &format!("{}{joint}{query}", self.target))
    }

    /// A request with a credential that may call the route.
    pub(super) fn request(&self, query: &str) -> Request {
        let bare = self.bare(query);
        match &self.key {
            Some(key) => bare.bearer(key),
            None => bare,
        }
    }

    /// A request with a valid target, to test what is checked after the target.
    pub(super) fn valid_line(&self) -> Request {
        let line = self.target.replace("?name=", "?name=x");
        let request = Request::new(&self.operation.method, &line);
        match &self.key {
            Some(key) => request.bearer(key),
            None => request,
        }
    }

    /// Whether a path belongs to this route.
    pub(super) fn takes(&self, path: &str) -> bool {
        let (known, asked) = (self.operation.path.split('/'), path.split('/'));
        let alike = |(known, asked): (&str, &str)| {
            known == asked || (known.starts_with('{') && !asked.is_empty())
        };
        known.clone().count() == asked.clone().count() && known.zip(asked).all(alike)
    }

    /// Whether unknown fields and parameters are ignored. `ignored.rs` has the cases for that.
    pub(super) fn ignores_the_unknown(&self) -> bool {
        FOREIGN.iter().any(|prefix| self.operation.path.starts_with(prefix))
    }

    pub(super) fn writes(&self) -> bool {
        self.operation.method != "GET"
    }

    /// Whether an operator may call the route with a key that only reads.
    pub(super) fn only_reads(&self) -> bool {
        !self.writes()
            || ["/v1/limits/explain", "/v1/search"].contains(&self.operation.path.as_str())
    }

    /// Whether the route reads a JSON body.
    pub(super) fn takes_a_body(&self) -> bool {
        let method = self.operation.method.as_str();
        ["POST", "PUT", "PATCH"].contains(&method)
            && self.operation.path != UPLOAD
            && !self.operation.is_of_the_provider()
            && self.operation.path != "/v1/tenants/{id}/import"
            && !self.operation.path.starts_with(FORM)
    }

    /// Whether the route serves a page of the documentation. These are files without parameters.
    pub(super) fn is_a_page(&self) -> bool {
        self.operation.path.starts_with("/docs")
    }

    pub(super) fn body_bytes_max(&self) -> usize {
        match unprefixed(&self.operation.path) {
            "/v1/scan" | "/v1/analyze" | "/v1/jobs" | "/v1/pipelines/{name}/runs" => 64 << 20,
            "/v1/mbom" | "/v1/extract" | "/v1/anonymize" => 16 << 20,
            "/v1/documents" | "/v1/documents/{id}/text" => 64 << 20,
            "/redline/documents" | "/redline/documents/{id}/append" => 64 << 20,
            "/v1/analyses/batch" => 8 << 20,
            "/mcp" => 4 << 20,
            path if ["/lakera/", "/litellm/", "/openai/"].iter().any(|it| path.starts_with(it)) => {
                16 << 20
            }
            "/v1/documents/batch" => 24 << 20,
            "/v1/documents/refused" => 2 << 20,
            "/v1/users" | "/v1/me/password" | "/v1/me/email" => 256 << 10,
            path if SIGN_IN.contains(&path) => 256 << 10,
            path if path.contains("/redline") || path == "/anno/v1/semantic/index" => 24 << 20,
            _ => 1 << 20,
        }
    }
}

/// The beginnings of the paths of invoices, credits and payments.
const MONEY: [&str; 9] = [
    "/apfa/api/billing/checkout",
    "/smartcompute/create-payment",
    "/smartcompute/payment/",
    "/smartcompute/status/payments",
    "/v1/account",
    "/v1/billing/",
    "/v1/credits",
    "/v1/invoices",
    "/v1/payments",
];

/// The routes of `SentinelDF` have the same policies with and without their prefix.
fn unprefixed(path: &str) -> &str {
    path.strip_prefix("/sentineldf").unwrap_or(path)
}

/// The credential that a route needs. A route that is missing here fails the test.
fn guard(method: &str, path: &str) -> Result<Guard> {
    Ok(match (method, path) {
        ("POST", "/admin/v1/init") => Guard::Init,
        (_, path) if path.starts_with("/admin/v1/") => Guard::Operator,
        (_, path) if OPERATORS.iter().any(|own| path.starts_with(own)) => Guard::Operator,
        (_, path) if path.ends_with("/webhook") || path == "/v1/billing/pricing" => Guard::Open,
        (_, "/apfa/api/billing/portal") => Guard::Tenant(Some("usage:read")),
        (_, path) if MONEY.iter().any(|own| path.starts_with(own)) => {
            Guard::Tenant(Some(if method == "GET" { "usage:read" } else { "keys:write" }))
        }
        ("PUT", "/v1/audit/retention") => Guard::Tenant(Some("keys:write")),
        (_, "/v1/export") => Guard::Tenant(None),
        (_, "/v1/exports/audit") => Guard::Tenant(Some("audit:read")),
        (_, "/v1/exports/usage" | "/v1/service-level") => Guard::Tenant(Some("usage:read")),
        (_, path) if path.starts_with("/v1/audit") => Guard::Tenant(Some("audit:read")),
        (_, path) if path.starts_with("/v1/limits") => Guard::Tenant(None),
        (_, "/apfa/health" | "/apfa/metrics" | "/apfa/agents/status") => Guard::Open,
        (_, "/apfa/register" | "/apfa/auth/reset-password") => Guard::Open,
        (_, path) if path.starts_with("/apfa/token") => Guard::Open,
        (_, "/apfa/users/me" | "/apfa/api/billing/status") => Guard::Tenant(None),
        (_, "/apfa/admin/users") => Guard::Tenant(Some("keys:read")),
        (_, "/apfa/admin/audit-logs") => Guard::Tenant(Some("audit:read")),
        (_, "/redline/" | "/smartcompute/health" | "/smartcompute/metrics") => Guard::Open,
        (_, "/v1/keys/users") => Guard::Open,
        (_, "/report/{id}") => Guard::Tenant(Some("scan")),
        (_, "/mcp" | "/openai/v1/models" | "/openai/v1/models/{id}") => Guard::Tenant(None),
        (_, "/v1/usage/me") => Guard::Tenant(Some("usage:read")),
        (_, path) if SEARCHES.contains(&path) => Guard::Tenant(Some("jobs:read")),
        (_, path) if path.starts_with("/openai/") => Guard::Tenant(Some("scan")),
        (_, "/litellm/beta/litellm_basic_guardrail_api" | "/lakera/v2/guard") => {
            Guard::Tenant(Some("scan"))
        }
        (_, path) if DOCUMENTS.iter().any(|own| path.starts_with(own)) => {
            Guard::Tenant(Some(if method == "GET" { "jobs:read" } else { "jobs:write" }))
        }
        ("GET", "/v1/answers/feedback") => Guard::Tenant(Some("jobs:read")),
        (_, "/v1/answers/{id}/feedback") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/me" | "/v1/mbom/key") => Guard::Tenant(None),
        (_, "/v1/config" | "/v1/features") => Guard::Tenant(None),
        (_, "/anno/health") => Guard::Open,
        (_, "/anno/metrics") => Guard::Open,
        (_, path) if path.starts_with("/anno/v1/tenant/") => Guard::Tenant(Some("usage:read")),
        (_, path) if path.starts_with("/anno/v1/content/") => Guard::Tenant(Some("scan")),
        ("GET", path) if path.starts_with("/anno/") => Guard::Tenant(Some("jobs:read")),
        (_, path) if path.starts_with("/anno/") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/crawls") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/extract" | "/v1/anonymize") => Guard::Tenant(Some("scan")),
        (_, path) if path.starts_with("/v1/sso/") => Guard::Open,
        ("GET", "/v1/identity-provider") => Guard::Tenant(Some("keys:read")),
        (_, "/v1/identity-provider") => Guard::Tenant(Some("keys:write")),
        (_, path) if path.starts_with("/v1/groups") || path == "/v1/sign-in-rules" => {
            Guard::Tenant(Some(if method == "GET" { "keys:read" } else { "keys:write" }))
        }
        (_, "/v1/whoami") => Guard::Any,
        (_, "/v1/events/tokens") => Guard::Tenant(Some("jobs:read")),
        (_, "/v1/usage" | "/v1/usage/days" | "/v1/keys/usage") => Guard::Tenant(Some("usage:read")),
        ("GET", path) if path.starts_with("/v1/keys") => Guard::Tenant(Some("keys:read")),
        (_, path) if path.starts_with("/v1/keys") => Guard::Tenant(Some("keys:write")),
        ("GET", path) if path.starts_with("/v1/users") => Guard::Tenant(Some("keys:read")),
        ("GET", path) if path.starts_with("/v1/roles") => Guard::Tenant(Some("keys:read")),
        (_, path) if path.starts_with("/v1/roles") => Guard::Tenant(Some("keys:write")),
        ("POST", path) if SIGN_IN.contains(&path) => Guard::Open,
        (_, "/v1/sign-in") => Guard::Open,
        (_, "/v1/sessions" | "/v1/sessions/{id}" | "/v1/me/password" | "/v1/me/email") => {
            Guard::Tenant(None)
        }
        (_, path) if path.starts_with("/v1/users") => Guard::Tenant(Some("keys:write")),
        (_, path) if LIKE_JOBS.iter().any(|own| path.starts_with(own)) => {
            Guard::Tenant(Some(if method == "GET" { "jobs:read" } else { "jobs:write" }))
        }
        (_, "/v1/outbox/{id}/retry") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/queue" | "/v1/outbox") => Guard::Tenant(Some("jobs:read")),
        ("GET", path) if path.starts_with("/v1/jobs") => Guard::Tenant(Some("jobs:read")),
        (_, path) if path.starts_with("/v1/jobs") => Guard::Tenant(Some("jobs:write")),
        ("POST", "/v1/erasures" | "/v1/erasures/preview") => Guard::Tenant(Some("jobs:write")),
        ("PUT", "/v1/collections/{name}" | "/v1/collections/{name}/access") => {
            Guard::Tenant(Some("keys:write"))
        }
        (_, path) if path.starts_with("/v1/erasures") || path.starts_with("/v1/collections") => {
            Guard::Tenant(Some("jobs:read"))
        }
        ("GET", path) if path.starts_with("/v1/datasets") => Guard::Tenant(Some("jobs:read")),
        (_, path) if path.starts_with("/v1/datasets") => Guard::Tenant(Some("jobs:write")),
        ("GET", path) if path.starts_with("/v1/uploads") => Guard::Tenant(Some("jobs:read")),
        (_, path) if path.starts_with("/v1/uploads") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/scan/status/{id}") => Guard::Tenant(Some("jobs:read")),
        (_, "/v1/scan/async") => Guard::Tenant(Some("jobs:write")),
        (_, "/v1/scan" | "/v1/analyze" | "/v1/mbom") => Guard::Tenant(Some("scan")),
        ("GET", path) if !path.starts_with("/v1/") => Guard::Open,
        _ => bail!("{method} {path} has no policy in bad_input/routes.rs"),
    })
}

//! Problems: the one place where a failure becomes a status and a body.
//!
//! A handler returns a [`Problem`]. It travels as a response extension to the context layer, which knows path and
//! request id and renders it. Invariants: a rendered body without a report is below [`BODY_BYTES_MAX`]; `outcome`
//! is present exactly on 5xx; every 401 and every 404 has the same body.

mod blobs;
mod code;
mod limited;
mod render;
mod scopes;

use std::panic::Location;

pub use api::error::{InvalidField, Outcome};
use api::whoami::TenantOfKey;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use base::shares::Busy;
use protocol::id::DocumentId;
use protocol::limits::Policy;

pub use self::blobs::unstored;
pub use self::code::{Code, Meaning};
pub use self::limited::Limited;
use crate::foreign::Interface;
use crate::served::Served;

/// Media type of every error.
pub const PROBLEM_JSON: &str = "application/problem+json";
/// Most mistakes that one response lists.
pub const MISTAKES_MAX: usize = 20;
/// Size that a rendered problem stays below.
pub const BODY_BYTES_MAX: usize = 4096;
/// Waiting time in a 503 without a better estimate.
const RETRY_AFTER_MS_DEFAULT: u64 = 1000;

/// An internal error for a bug. Logs the source location and the type of the cause, but not its text, which may quote
/// data of a tenant.
#[track_caller]
pub fn internal<E>(_: E) -> Problem {
    let at = Location::caller();
    let cause = std::any::type_name::<E>();
    tracing::error!(%at, cause, "unexpected value in a request handler");
    Problem::new(Code::Internal)
}

/// The result of a handler.
pub type HttpResult = Result<Response, Problem>;

/// A failure on its way to the client.
#[derive(Debug, Clone)]
pub struct Problem {
    code: Code,
    /// The line that made the problem. Many lines make the same code, often without a detail.
    origin: &'static Location<'static>,
    // Boxed because it is the error side of every handler's result.
    more: Box<More>,
}

/// The optional details of a problem.
#[derive(Debug, Clone, Default)]
struct More {
    interface: Option<&'static Interface>,
    detail: Option<String>,
    outcome: Option<Outcome>,
    mistakes: Vec<InvalidField>,
    reason: Option<&'static str>,
    job_id: Option<String>,
    document_id: Option<DocumentId>,
    /// Id and name of each.
    tenants: Vec<TenantOfKey>,
    size: Option<(u64, u64)>,
    /// The limit that is smaller than the request.
    policy: Option<String>,
    /// The log has an audit record of the refusal.
    committed: bool,
    /// The context layer writes an audit record, even for a 5xx.
    needs_audit: bool,
    /// This is the response to an earlier request with the same Idempotency-Key.
    replayed: bool,
    limit: Option<Limited>,
    retry_after_ms: Option<u64>,
    served: Option<Served>,
    close: bool,
    websocket_version: Option<&'static str>,
    report: Option<serde_json::Value>,
}

impl Problem {
    /// A problem without details.
    #[track_caller]
    pub fn new(code: Code) -> Self {
        let more = More { outcome: code.meaning().outcome, ..More::default() };
        Self { code, origin: Location::caller(), more: Box::new(more) }
    }

    /// 401. It is the same for every reason, so that it does not reveal which keys exist.
    pub fn unauthenticated() -> Self {
        Self::new(Code::Unauthenticated)
    }

    /// 404. It is the same for foreign, missing and malformed ids.
    pub fn not_found() -> Self {
        Self::new(Code::NotFound)
    }

    /// 400 with a reason.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Self::new(Code::Malformed).detail(detail)
    }

    /// 400 for mistakes in query or headers.
    pub fn bad_request(mistakes: Vec<InvalidField>) -> Self {
        Self::listing(Code::Malformed, mistakes)
    }

    /// 422 for mistakes in the body.
    pub fn validation(mistakes: Vec<InvalidField>) -> Self {
        Self::listing(Code::Validation, mistakes)
    }

    /// 422 for one mistake that is found after the body was parsed.
    pub fn invalid(pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::validation(vec![InvalidField { pointer: pointer.into(), detail: detail.into() }])
    }

    /// 422 for a URL that cannot be fetched.
    pub fn fetch_failed(reason: &'static str, detail: String) -> Self {
        let mistake = InvalidField { pointer: "/url".to_owned(), detail };
        let mut problem = Self::listing(Code::FetchFailed, vec![mistake]);
        problem.more.reason = Some(reason);
        problem
    }

    /// 410 for a document whose content no replica has.
    pub fn content_lost(document: DocumentId) -> Self {
        let detail = format!("the content of {document} is lost on every replica");
        let mut problem = Self::new(Code::ContentLost).detail(detail);
        problem.more.document_id = Some(document);
        problem
    }

    /// 413 with the limit and the size of the request.
    pub fn too_large(limit: u64, got: u64) -> Self {
        let mut problem = Self::new(Code::TooLarge);
        problem.more.size = Some((limit, got));
        problem
    }

    /// 413 for parts of a body: the limit and the size of the first part, and the location of each.
    pub fn parts_too_large(limit: u64, got: u64, parts: Vec<InvalidField>) -> Self {
        let mut problem = Self::listing(Code::TooLarge, parts);
        problem.more.size = Some((limit, got));
        problem
    }

    /// 402 for a request that is larger than a whole limit of the plan.
    pub fn beyond_plan(policy: &str, limit: u64, got: u64) -> Self {
        let detail =
            format!("the plan has {limit} of {policy} in all, and the request takes {got}");
        let mut problem = Self::new(Code::PlanLimit).detail(detail);
        problem.more.size = Some((limit, got));
        problem.more.policy = Some(policy.to_owned());
        problem
    }

    /// 403 that names the missing scope.
    pub fn scope_missing(scope: impl std::fmt::Display) -> Self {
        Self::new(Code::ScopeMissing).detail(format!("the key lacks the scope {scope}"))
    }

    /// One of the four 429s. The detail is made here because only [`Code::QuotaExceeded`] may use the word
    /// "quota".
    pub fn limited(code: Code, limited: Limited) -> Self {
        let mut problem = Self::new(code);
        let title = code.meaning().title;
        let Limited { policy, limit, remaining, .. } = &limited;
        problem.more.detail = Some(format!("{title}: {policy} has {remaining} of {limit} left"));
        problem.more.limit = Some(limited);
        problem
    }

    /// 429 for a tenant that uses its whole share of a pool.
    pub fn share_used(pool: &str, share: usize) -> Self {
        let limited = Limited {
            policy: pool.to_owned(),
            limit: share as u64,
            remaining: 0,
            reset_s: 1,
            retry_after_ms: RETRY_AFTER_MS_DEFAULT,
        };
        Self::limited(Code::ConcurrencyExceeded, limited)
    }

    /// Sets the detail. It has no effect on 401 and 404, whose bodies never differ.
    #[must_use]
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        if !self.is_unaudited() {
            self.more.detail = Some(detail.into());
        }
        self
    }

    /// Names the unfinished job that has the `unique_key` of a submission.
    pub fn job_id(mut self, id: String) -> Self {
        self.more.job_id = Some(id);
        self
    }

    /// Names the tenants among which a sign-in must choose.
    #[must_use]
    pub fn tenants(mut self, tenants: Vec<TenantOfKey>) -> Self {
        self.more.tenants = tenants;
        self
    }

    /// The detail, or else the title.
    pub fn message(&self) -> &str {
        self.more.detail.as_deref().unwrap_or_else(|| self.code.meaning().title)
    }

    /// Changes the limit that a 429 reports.
    #[must_use]
    pub fn limit(mut self, change: impl FnOnce(&mut Limited)) -> Self {
        if let Some(limited) = &mut self.more.limit {
            change(limited);
        }
        self
    }

    /// Sets the outcome of the request. It is ignored for a 4xx, which never changes anything.
    #[must_use]
    pub fn outcome(mut self, outcome: Outcome) -> Self {
        if self.code.meaning().outcome.is_some() {
            self.more.outcome = Some(outcome);
        }
        self
    }

    /// The outcome of a request that failed with a 5xx.
    pub fn known_outcome(&self) -> Option<Outcome> {
        self.more.outcome
    }

    /// Sets the time to wait, in milliseconds; the header has it in seconds, rounded up.
    #[must_use]
    pub fn retry_after_ms(mut self, wait: u64) -> Self {
        self.more.retry_after_ms = Some(wait);
        self
    }

    /// Sets the node that decided. It has no effect on 401 and 404: a foreign id must look like a missing one.
    #[must_use]
    pub fn served(mut self, served: Served) -> Self {
        if !self.is_unaudited() {
            self.more.served = Some(served);
        }
        self
    }

    /// Marks a refusal whose audit record is in the log.
    pub fn in_log(mut self) -> Self {
        self.more.committed = true;
        self
    }

    /// Requests an audit record from the context layer, unless the log has one.
    pub fn needs_audit(mut self) -> Self {
        self.more.needs_audit = !self.more.committed;
        self
    }

    /// Marks the response to an earlier request with the same Idempotency-Key.
    pub fn replayed(mut self, replayed: bool) -> Self {
        self.more.replayed = replayed;
        self
    }

    /// Adds the report of the node, if the caller asked for it.
    #[must_use]
    pub fn report(mut self, report: Option<serde_json::Value>) -> Self {
        self.more.report = report;
        self
    }

    fn is_unaudited(&self) -> bool {
        matches!(self.code, Code::Unauthenticated | Code::NotFound)
    }

    /// Closes the connection after the response, because the rest of the request was not read.
    #[must_use]
    pub fn closing(mut self) -> Self {
        self.more.close = true;
        self
    }

    /// Names the version with which a refused handshake can be repeated.
    #[must_use]
    pub fn websocket_version(mut self, version: &'static str) -> Self {
        self.more.websocket_version = Some(version);
        self
    }

    /// Moves the pointers of the mistakes below a field of the body.
    #[must_use]
    pub fn within(mut self, field: &str) -> Self {
        self.more.mistakes.iter_mut().for_each(|mistake| mistake.pointer.insert_str(0, field));
        self
    }

    /// The code, e.g. for the log.
    pub fn code(&self) -> Code {
        self.code
    }

    /// Whether a quota of a day or a month is used up.
    pub fn is_used_up(&self) -> bool {
        // The limit of a meter has the name of no policy.
        let policy = self.more.limit.as_ref().map(|limit| Policy::of_name(&limit.policy));
        self.code == Code::QuotaExceeded
            && matches!(policy, Some(None | Some(Policy::PerDay | Policy::PerMonth)))
    }

    /// The problem as the clients of an interface get it.
    pub(crate) fn through(mut self, interface: Option<&'static Interface>) -> Self {
        if self.is_used_up() && interface.is_some_and(|it| it.is_used_up_402) {
            self.code = Code::PlanLimit;
        }
        if self.code == Code::Validation && interface.is_some_and(|it| it.is_invalid_400) {
            self.code = Code::Malformed;
        }
        self.more.interface = interface;
        self
    }

    fn listing(code: Code, mistakes: Vec<InvalidField>) -> Self {
        let mut problem = Self::new(code);
        if let [only] = mistakes.as_slice() {
            problem.more.detail = Some(format!("{}: {}", only.pointer, only.detail));
        }
        problem.more.mistakes = mistakes;
        problem
    }
}

/// Response extension of a refusal that has an audit record in the log.
#[derive(Debug, Clone, Copy)]
pub struct InLog;

/// Response extension of a 5xx for the access line: its code, its detail and the line that made it.
#[derive(Debug, Clone)]
pub(crate) struct Cause(pub(crate) String);

impl From<Code> for Problem {
    #[track_caller]
    fn from(code: Code) -> Self {
        Self::new(code)
    }
}

impl From<Busy> for Problem {
    fn from(busy: Busy) -> Self {
        match busy {
            Busy::Share { pool, share } => Self::share_used(pool, share),
            Busy::Pool { .. } => Self::new(Code::Overloaded).detail(busy.to_string()),
        }
    }
}

impl IntoResponse for Problem {
    /// Only marks the response; the context layer calls [`Problem::respond`].
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = self.code.meaning().status;
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests;

//! Every reason for which a request can fail, with its HTTP form: one exhaustive match.

use api::error::Outcome;
use axum::http::StatusCode;

/// Stable, machine-readable reason of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Code {
    /// 400: the request cannot be read, or its query or headers are wrong.
    Malformed,
    /// 401: the credential is missing or not valid.
    Unauthenticated,
    /// 402: the plan does not allow it.
    PlanLimit,
    /// 403: the key may not do this.
    ScopeMissing,
    /// 403: the tenant is suspended.
    TenantSuspended,
    /// 403: the trial is over.
    TrialExpired,
    /// 403: the port needs a certificate of the client.
    CertificateRequired,
    /// 403: a signed URL is forged, expired or for another method.
    SignatureInvalid,
    /// 403: an `ip_allow` excludes the address.
    AddressRefused,
    /// 403: the user is suspended.
    UserSuspended,
    /// 403: the tenant takes no passwords.
    SsoRequired,
    /// 403: the password is right, and a code is missing.
    SecondFactorNeeded,
    /// 403: the tenant demands a second factor, and the user has none.
    SecondFactorMissing,
    /// 404: the resource does not exist or is not the caller's.
    NotFound,
    /// 405: the path exists, the method does not.
    MethodNotAllowed,
    /// 408: the client stopped sending.
    RequestTimeout,
    /// 409: the current state does not allow it.
    Conflict,
    /// 409: a request with this Idempotency-Key is still running.
    IdempotencyInProgress,
    /// 410: the resource no longer exists.
    Gone,
    /// 410: no replica has the content of a document.
    ContentLost,
    /// 412: `If-Match` or `If-None-Match` does not hold.
    PreconditionFailed,
    /// 413: over a size limit.
    TooLarge,
    /// 415: the media type, charset or encoding is not supported.
    UnsupportedMediaType,
    /// 422: the body is valid JSON with wrong content.
    Validation,
    /// 422: the Idempotency-Key was used for another request.
    IdempotencyMismatch,
    /// 422: the URL cannot be fetched.
    FetchFailed,
    /// 428: `If-Match` is required here.
    PreconditionRequired,
    /// 429: a rate limit is reached.
    RateLimited,
    /// 429: the quota of the period is used up.
    QuotaExceeded,
    /// 429: too many requests run at the same time.
    ConcurrencyExceeded,
    /// 429: too many documents are queued.
    QueueFull,
    /// 431: the head is too long or has too many fields.
    HeaderTooLarge,
    /// 500: a defect in skep.
    Internal,
    /// 503: the group has no leader at the moment.
    NoLeader,
    /// 503: too few nodes are up for a majority.
    NoQuorum,
    /// 503: the node has no capacity at the moment.
    Overloaded,
    /// 503: the node is being drained.
    Draining,
    /// 503: the node is not ready yet.
    NotReady,
    /// 504: no answer in time.
    Deadline,
    /// 507: the disk is full.
    DiskFull,
}

/// The HTTP form of a [`Code`].
#[derive(Debug, Clone, Copy)]
pub struct Meaning {
    /// The value of `code`, also in `/problems/{code}`.
    pub name: &'static str,
    /// HTTP status.
    pub status: StatusCode,
    /// Title; also the detail if the caller gives none.
    pub title: &'static str,
    /// Whether the same request may succeed later.
    pub retryable: bool,
    /// Default outcome; set exactly for 5xx.
    pub outcome: Option<Outcome>,
    /// Advice for the reader of `/problems/{code}`.
    pub advice: &'static str,
}

impl Code {
    /// All codes, ordered by status.
    pub const ALL: [Self; 40] = [
        Self::Malformed,
        Self::Unauthenticated,
        Self::PlanLimit,
        Self::ScopeMissing,
        Self::TenantSuspended,
        Self::TrialExpired,
        Self::CertificateRequired,
        Self::SignatureInvalid,
        Self::AddressRefused,
        Self::UserSuspended,
        Self::SsoRequired,
        Self::SecondFactorNeeded,
        Self::SecondFactorMissing,
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::RequestTimeout,
        Self::Conflict,
        Self::IdempotencyInProgress,
        Self::Gone,
        Self::ContentLost,
        Self::PreconditionFailed,
        Self::TooLarge,
        Self::UnsupportedMediaType,
        Self::Validation,
        Self::IdempotencyMismatch,
        Self::FetchFailed,
        Self::PreconditionRequired,
        Self::RateLimited,
        Self::QuotaExceeded,
        Self::ConcurrencyExceeded,
        Self::QueueFull,
        Self::HeaderTooLarge,
        Self::Internal,
        Self::NoLeader,
        Self::NoQuorum,
        Self::Overloaded,
        Self::Draining,
        Self::NotReady,
        Self::Deadline,
        Self::DiskFull,
    ];

    /// The code with this name, if there is one.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|code| code.meaning().name == name)
    }

    /// The code for a status that the framework chose.
    pub fn of_status(status: StatusCode) -> Self {
        match status.as_u16() {
            401 => Self::Unauthenticated,
            402 => Self::PlanLimit,
            403 => Self::ScopeMissing,
            404 => Self::NotFound,
            405 => Self::MethodNotAllowed,
            408 => Self::RequestTimeout,
            409 => Self::Conflict,
            410 => Self::Gone,
            412 => Self::PreconditionFailed,
            413 => Self::TooLarge,
            415 => Self::UnsupportedMediaType,
            422 => Self::Validation,
            428 => Self::PreconditionRequired,
            429 => Self::RateLimited,
            414 | 431 => Self::HeaderTooLarge,
            503 => Self::Overloaded,
            504 => Self::Deadline,
            507 => Self::DiskFull,
            code if code < 500 => Self::Malformed,
            _ => Self::Internal,
        }
    }

    /// The HTTP form of this code. The function is long because it is a table; it has no logic.
    #[rustfmt::skip]
    pub const fn meaning(self) -> Meaning {
        const NOT: Option<Outcome> = Some(Outcome::NotApplied);
        const UNKNOWN: Option<Outcome> = Some(Outcome::Unknown);
        match self {
            Self::Malformed => row("malformed", 400, "malformed request", false, None,
                "The request cannot be read, or its query or headers are wrong. `errors` names each mistake. Correct it; repeating it unchanged fails again."),
            Self::Unauthenticated => row("unauthenticated", 401, "a valid credential is required", false, None,
                "Send `Authorization: Bearer KEY` or `X-API-Key: KEY` with a key that exists, is not revoked and not expired."),
            Self::PlanLimit => row("plan_limit", 402, "the plan does not include this", false, None,
                "The feature, model, retention or money budget is not part of the tenant's plan, or the request takes more than `limit` of `policy` at once. Ask for less, or an operator for another plan."),
            Self::ScopeMissing => row("scope_missing", 403, "the key lacks the scope for this", false, None,
                "Use a key with the scope that `detail` names."),
            Self::TenantSuspended => row("tenant_suspended", 403, "the tenant is suspended", false, None,
                "Pay the overdue invoices that GET /v1/account shows, or else ask the operator. Jobs wait until then."),
            Self::TrialExpired => row("trial_expired", 403, "the trial or the plan has ended", false, None,
                "Choose a plan of GET /v1/account/plans to go on; nothing was deleted."),
            Self::CertificateRequired => row("certificate_required", 403, "a client certificate is required", false, None,
                "Connect with a certificate that one of the node's authorities has signed."),
            Self::SignatureInvalid => row("signature_invalid", 403, "the signed URL is not valid", false, None,
                "The URL was changed, has expired, or is for another method. Ask for a new one."),
            Self::AddressRefused => row("address_refused", 403, "the address is not allowed", false, None,
                "The `ip_allow` of the key or of its tenant excludes the address that `detail` names. Behind a proxy, the node needs the setting `http.trusted_proxies`."),
            Self::UserSuspended => row("user_suspended", 403, "the user is suspended", false, None,
                "An admin of the tenant has suspended the user, and can end that."),
            Self::SsoRequired => row("sso_required", 403, "the tenant demands single sign-on", false, None,
                "No password signs in to this tenant. Begin at `/v1/sso/{tenant}/start`."),
            Self::SecondFactorNeeded => row("code_required", 403, "a code of the second factor is needed", false, None,
                "The password is right. Send it again with `code`: that of the authenticator app, or a recovery code."),
            Self::SecondFactorMissing => row("second_factor_missing", 403, "the tenant demands a second factor", false, None,
                "The password is right. Set up an authenticator app with `POST /v1/second-factor`, and sign in again."),
            Self::NotFound => row("not_found", 404, "no such resource", false, None,
                "The path or the id does not exist, or it belongs to somebody else; the answer is the same."),
            Self::MethodNotAllowed => row("method_not_allowed", 405, "the method is not allowed here", false, None,
                "The header `Allow` lists the methods of this path."),
            Self::RequestTimeout => row("request_timeout", 408, "the request did not arrive in time", true, None,
                "The body came too slowly or not at all. Nothing was applied; send it again."),
            Self::Conflict => row("conflict", 409, "the state does not allow this", false, None,
                "Read the resource; its state is not the one that this call needs."),
            Self::IdempotencyInProgress => row("idempotency_in_progress", 409, "a call with this Idempotency-Key is still running", true, None,
                "Wait and repeat the same call with the same key to get its answer."),
            Self::Gone => row("gone", 410, "this no longer exists", false, None,
                "It existed and was removed for good."),
            Self::ContentLost => row("content_lost", 410, "the content is lost on every replica", false, None,
                "Damage has destroyed all copies. Replace or delete the document that `document_id` names, or restore a backup."),
            Self::PreconditionFailed => row("precondition_failed", 412, "the resource has changed", false, None,
                "`If-Match` or `If-None-Match` does not hold for the present version. Read it again and decide."),
            Self::TooLarge => row("too_large", 413, "the request is too large", false, None,
                "`limit` is what is allowed and `got` what was sent. Send less at once."),
            Self::UnsupportedMediaType => row("unsupported_media_type", 415, "the media type is not supported", false, None,
                "Send `Content-Type: application/json` in UTF-8 without Content-Encoding."),
            Self::Validation => row("validation", 422, "the request is not valid", false, None,
                "`errors` has a JSON pointer and a reason for each mistake, at most 20."),
            Self::IdempotencyMismatch => row("idempotency_mismatch", 422, "the Idempotency-Key was used for another request", false, None,
                "A key belongs to one method, path, query and body for 24 hours. Use a new one."),
            Self::FetchFailed => row("fetch_failed", 422, "the URL cannot be fetched", false, None,
                "`reason` names the cause. A private address needs the operator's setting `fetch.allow`."),
            Self::PreconditionRequired => row("precondition_required", 428, "If-Match is required", false, None,
                "Send `If-Match` with the ETag that you read."),
            Self::RateLimited => row("rate_limited", 429, "too many requests", true, None,
                "Wait `retry_after_ms`; a client that is alone is admitted then."),
            Self::QuotaExceeded => row("quota_exceeded", 429, "the quota is used up", true, None,
                "The allowance of the period is spent. It is whole again after `reset_s` seconds."),
            Self::ConcurrencyExceeded => row("concurrency_exceeded", 429, "too many requests at the same time", true, None,
                "Wait until one of yours has ended."),
            Self::QueueFull => row("queue_full", 429, "too much work is waiting", true, None,
                "Wait until some of your queued documents are done, or cancel a job."),
            Self::HeaderTooLarge => row("header_too_large", 431, "the request head is too large", false, None,
                "Send fewer and shorter header fields or a shorter path."),
            Self::Internal => row("internal", 500, "internal error", false, UNKNOWN,
                "A defect of the server. Report `request_id`. A write may have been applied; repeat it only with its Idempotency-Key."),
            Self::NoLeader => row("no_leader", 503, "the owner is being elected", true, NOT,
                "Repeat after `Retry-After`; an election takes a few seconds."),
            Self::NoQuorum => row("no_quorum", 503, "too few nodes are reachable to decide", true, UNKNOWN,
                "Repeat with the same Idempotency-Key when a majority of the nodes is back."),
            Self::Overloaded => row("overloaded", 503, "no capacity at the moment", true, NOT,
                "Repeat after `Retry-After` and send less at once."),
            Self::Draining => row("draining", 503, "this node is draining", true, NOT,
                "Repeat on another node."),
            Self::NotReady => row("not_ready", 503, "this node is not ready", true, NOT,
                "Repeat after `Retry-After`, or on another node."),
            Self::Deadline => row("deadline", 504, "no answer in time", true, UNKNOWN,
                "The call may still be applied. Repeat it with the same Idempotency-Key to learn its answer."),
            Self::DiskFull => row("disk_full", 507, "no room to store this", true, NOT,
                "The node refuses writes until an operator makes room; reads go on."),
        }
    }
}

const fn row(
    name: &'static str,
    status: u16,
    title: &'static str,
    retryable: bool,
    outcome: Option<Outcome>,
    advice: &'static str,
) -> Meaning {
    // `from_u16` cannot fail for the table above; the fallback keeps this const and panic-free.
    let status = match StatusCode::from_u16(status) {
        Ok(status) => status,
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Meaning { name, status, title, retryable, outcome, advice }
}

"""Errors of a call, by kind. All of them are `SkepError`s."""

from __future__ import annotations

from .types import Problem


class SkepError(Exception):
    """Base of all errors of this package."""


class NetworkError(SkepError):
    """No node sent a complete response. A write may have been applied."""


class ApiError(SkepError):
    """A node refused the call or failed. Raised as the subclass for its status."""

    def __init__(self, problem: Problem) -> None:
        # The detail of a problem with one mistake already has it.
        mistakes = [
            each
            for each in problem.errors or []
            if each.detail and f"{each.pointer}: {each.detail}" != problem.detail
        ]
        fields = [f"{each.pointer or ''} {each.detail}".strip() for each in mistakes]
        detail = f"{problem.detail}: {'; '.join(fields)}" if fields else problem.detail
        super().__init__(f"{detail} ({problem.status} {problem.code})")
        self.problem = problem
        self.status = problem.status
        self.code = problem.code
        self.request_id = problem.request_id
        #: Whether a write that ended in a 5xx was applied: `not-applied` or `unknown`.
        self.outcome = problem.outcome
        #: The mistakes in the request, each with a JSON pointer.
        self.errors = problem.errors or []
        #: Seconds after which the call may succeed.
        ms = problem.retry_after_ms
        self.retry_after = None if ms is None else ms / 1000


class InvalidRequestError(ApiError):
    """400, 413, 415, 422 and others: the request has mistakes, which `errors` lists."""


class AuthenticationError(ApiError):
    """401: the key is missing, revoked or expired."""


class PlanLimitError(ApiError):
    """402: the plan does not include this."""


class PermissionDeniedError(ApiError):
    """403: the key lacks a scope, or the tenant is suspended."""


class NotFoundError(ApiError):
    """404 and 410: the resource does not exist."""


class ConflictError(ApiError):
    """409, 412 and 428: the state of the resource does not allow this."""


class RateLimitError(ApiError):
    """429: a rate limit or a quota is used up; `retry_after` says for how long."""


class ServerError(ApiError):
    """5xx: the cluster could not answer; `outcome` says whether a write was applied."""


_KINDS: dict[int, type[ApiError]] = {
    401: AuthenticationError,
    402: PlanLimitError,
    403: PermissionDeniedError,
    404: NotFoundError,
    409: ConflictError,
    410: NotFoundError,
    412: ConflictError,
    428: ConflictError,
    429: RateLimitError,
}


def error_of(problem: Problem) -> ApiError:
    """The error for a problem document."""
    default = ServerError if problem.status >= 500 else InvalidRequestError
    return _KINDS.get(problem.status, default)(problem)

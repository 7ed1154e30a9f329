/** Errors of a call, by kind. All of them are `SkepError`s. */

import type { Problem } from './types.js';

/** Base of all errors of this package. */
export class SkepError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** No node sent a complete response. A write may have been applied. */
export class NetworkError extends SkepError {}

/** A node refused the call or failed. Thrown as the subclass for its status. */
export class ApiError extends SkepError {
  readonly status: number;
  readonly code: string;
  readonly requestId: string;
  /** Whether a write that ended in a 5xx was applied. */
  readonly outcome: Problem['outcome'];
  /** The mistakes in the request, each with a JSON pointer. */
  readonly errors: NonNullable<Problem['errors']>;
  /** Milliseconds after which the call may succeed. */
  readonly retryAfterMs: number | undefined;

  constructor(readonly problem: Problem) {
    super(messageOf(problem));
    this.status = problem.status;
    this.code = problem.code;
    this.requestId = problem.request_id;
    this.outcome = problem.outcome;
    this.errors = problem.errors ?? [];
    this.retryAfterMs = problem.retry_after_ms ?? undefined;
  }
}

/** 400, 413, 415, 422 and others: the request has mistakes, which `errors` lists. */
export class InvalidRequestError extends ApiError {}

/** 401: the key is missing, revoked or expired. */
export class AuthenticationError extends ApiError {}

/** 402: the plan does not include this. */
export class PlanLimitError extends ApiError {}

/** 403: the key lacks a scope, or the tenant is suspended. */
export class PermissionDeniedError extends ApiError {}

/** 404 and 410: the resource does not exist. */
export class NotFoundError extends ApiError {}

/** 409, 412 and 428: the state of the resource does not allow this. */
export class ConflictError extends ApiError {}

/** 429: a rate limit or a quota is used up; `retryAfterMs` says for how long. */
export class RateLimitError extends ApiError {}

/** 5xx: the cluster could not answer; `outcome` says whether a write was applied. */
export class ServerError extends ApiError {}

const KINDS: Record<number, typeof ApiError> = {
  401: AuthenticationError,
  402: PlanLimitError,
  403: PermissionDeniedError,
  404: NotFoundError,
  409: ConflictError,
  410: NotFoundError,
  412: ConflictError,
  428: ConflictError,
  429: RateLimitError,
};

/** The error for a response. A proxy may have sent it, without a problem document. */
export function errorOf(
  response: Pick<Response, 'status' | 'statusText' | 'headers'>,
  text: string,
): ApiError {
  const { status, statusText, headers } = response;
  const seconds = Number(headers.get('Retry-After') ?? NaN);
  const sent = seconds >= 0 ? { retry_after_ms: seconds * 1000 } : {};
  const problem = { code: '', detail: statusText, ...sent, ...documentOf(text), status } as Problem;
  const other = status >= 500 ? ServerError : InvalidRequestError;
  return new (KINDS[status] ?? other)(problem);
}

function messageOf({ detail, errors, status, code }: Problem): string {
  // A proxy may send `errors` in a form of its own.
  const mistakes = Array.isArray(errors) ? errors.filter((each) => each?.detail) : [];
  const fields = mistakes
    // The detail of a problem with one mistake already has it.
    .filter((each) => `${each.pointer}: ${each.detail}` !== detail)
    .map((each) => `${each.pointer ?? ''} ${each.detail}`.trim())
    .join('; ');
  return `${detail}${fields && `: ${fields}`} (${status} ${code})`;
}

function documentOf(text: string): object {
  try {
    return JSON.parse(text) as object;
  } catch {
    return {};
  }
}

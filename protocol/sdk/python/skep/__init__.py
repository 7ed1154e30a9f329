"""Client for skep."""

from ._api import Skep
from ._async_api import AsyncSkep
from .answers import AnswerDelta, AnswerDone, AnswerEvent
from .errors import (
    ApiError,
    AuthenticationError,
    ConflictError,
    InvalidRequestError,
    NetworkError,
    NotFoundError,
    PermissionDeniedError,
    PlanLimitError,
    RateLimitError,
    ServerError,
    SkepError,
)
from .webhooks import WebhookEvent, WebhookVerificationError, verify_webhook

__all__ = [
    "AnswerDelta",
    "AnswerDone",
    "AnswerEvent",
    "ApiError",
    "AsyncSkep",
    "AuthenticationError",
    "ConflictError",
    "InvalidRequestError",
    "NetworkError",
    "NotFoundError",
    "PermissionDeniedError",
    "PlanLimitError",
    "RateLimitError",
    "ServerError",
    "Skep",
    "SkepError",
    "WebhookEvent",
    "WebhookVerificationError",
    "verify_webhook",
]

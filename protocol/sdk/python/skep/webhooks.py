"""Verifies the messages of webhooks and callbacks, which are signed as Standard Webhooks says."""

from __future__ import annotations

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from .errors import SkepError

_KEY_BYTES_MIN = 16


class WebhookVerificationError(SkepError):
    """The message is not from skep, was changed, or is too old."""


@dataclass(frozen=True, kw_only=True)
class WebhookEvent:
    """A verified message."""

    id: str
    """Is the same if the message arrives twice."""
    type: str
    """Such as `job.completed`."""
    timestamp: str
    """When the event happened."""
    data: Any


class Headers(Protocol):
    """The headers of a request, as a `dict` and the web frameworks have them."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def verify_webhook(
    secret: str | Sequence[str],
    body: bytes | str,
    headers: Headers,
    *,
    tolerance: float = 300.0,
) -> WebhookEvent:
    """The event of a webhook or a callback. Raises `WebhookVerificationError` for any other request.

    `body` is the body as it arrived, not parsed. Of several secrets, one must match. The message
    must have been sent within `tolerance` seconds of now.
    """
    keys = [_key_of(each) for each in ([secret] if isinstance(secret, str) else secret)]
    if not keys:
        raise SkepError("no secret is given")
    if not isinstance(body, (str, bytes, bytearray)):
        raise SkepError("the body must be the bytes or the text of the request, not parsed JSON")
    content = body.encode(errors="replace") if isinstance(body, str) else body
    message_id = _header(headers, "webhook-id")
    sent_at = _header(headers, "webhook-timestamp")
    signatures = _header(headers, "webhook-signature").split()
    if not re.fullmatch(r"[0-9]{1,15}", sent_at):
        raise WebhookVerificationError("the header webhook-timestamp is not a number of seconds")
    signed = f"{message_id}.{sent_at}.".encode() + content
    expected = ["v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode() for key in keys]
    if not any(hmac.compare_digest(own, sent) for own in expected for sent in signatures):
        raise WebhookVerificationError("no signature matches the secret and the body")
    if not abs(time.time() - int(sent_at)) <= tolerance:
        raise WebhookVerificationError(f"the message was not sent within {tolerance:g} s of now")
    event = json.loads(content)
    return WebhookEvent(
        id=message_id, type=event["type"], timestamp=event["timestamp"], data=event["data"]
    )


def _key_of(secret: str) -> bytes:
    """A wrong secret is a mistake of the receiver, so it is no `WebhookVerificationError`."""
    text = secret.strip().removeprefix("whsec_").rstrip("=")
    try:
        key = base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        key = b""
    if len(key) < _KEY_BYTES_MIN:
        raise SkepError(f"a secret is whsec_ and at least {_KEY_BYTES_MIN} bytes in base64")
    return key


def _header(headers: Headers, name: str) -> str:
    value = next((value for key, value in headers.items() if key.lower() == name), "")
    if not value or not value.isascii():
        raise WebhookVerificationError(f"the header {name} is missing or not ASCII")
    return value

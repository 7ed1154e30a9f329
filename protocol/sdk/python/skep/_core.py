"""What both clients share, without I/O: calls, when to repeat them, and JSON as typed objects."""

from __future__ import annotations

import dataclasses
import functools
import json
import math
import os
import random
import time
import types
import typing
import uuid
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Generic, TypeVar
from urllib.parse import quote

import httpx

from ._secrets import redacted
from ._values import json_bytes, parameters
from .errors import ApiError, NetworkError, SkepError, error_of
from .types import Problem

T = TypeVar("T")

DEFAULT_URL = "http://127.0.0.1:7700"
#: Seconds to wait for a connection before another node is tried.
CONNECT_TIMEOUT = 2.0
#: Shortest limit for the silence in a stream, in seconds. Nodes send a comment every 10 s.
STREAM_TIMEOUT = 30.0
#: Seconds before the second try of a call. The pause doubles with each try.
PAUSE_MIN, PAUSE_MAX = 0.05, 1.0


@dataclasses.dataclass(frozen=True)
class Call:
    """A request, not yet sent to any node."""

    method: str
    path: str
    query: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    #: Sent as JSON, except for `bytes`.
    body: Any = None
    media: str = "application/json"
    key: str | None = None
    if_match: int | None = None
    last_event_id: int | str | None = None
    accept: str = "*/*"
    #: A second use would do harm, so the call is repeated only if it has had no effect.
    is_sent_once: bool = False

    def arguments(self) -> dict[str, Any]:
        """The arguments of `httpx.Client.build_request`, without the method and the URL."""
        headers = {
            "Idempotency-Key": self.key,
            "If-Match": self.if_match and f'"{self.if_match}"',
            "Accept": self.accept,
            "Content-Type": None if self.body is None else self.media,
            "Last-Event-ID": self.last_event_id and str(self.last_event_id),
        }
        is_json = self.body is not None and not isinstance(self.body, bytes)
        return {
            "params": parameters(self.query),
            "headers": {name: value for name, value in headers.items() if value},
            "content": json_bytes(self.body) if is_json else self.body,
        }


def new_key() -> str:
    """A new Idempotency-Key."""
    return str(uuid.uuid4())


def segment(value: object) -> str:
    """A value as one segment of a path."""
    if str(value) in ("", ".", ".."):
        raise SkepError(f'"{value}" is no id')  # It would lead to another path.
    return quote(str(value), safe="")


def nodes_of(urls: str | Sequence[str] | None) -> list[str]:
    """The base URLs of the nodes. A host and a port are enough."""
    urls = urls or os.environ.get("SKEP_NODE") or DEFAULT_URL
    urls = urls.split(",") if isinstance(urls, str) else urls
    return [(url if "://" in url else f"http://{url}").rstrip("/") for url in urls]


class Attempts:
    """The tries of one call. A write can be repeated, because it has an Idempotency-Key."""

    def __init__(self, retry_for: float, nodes: int) -> None:
        self._deadline = time.monotonic() + retry_for
        self._nodes = nodes
        self._pause = PAUSE_MIN

    def pause_after(self, error: SkepError) -> float | None:
        """Seconds until the next try, or `None` if the error is final."""
        pause = self._pause * random.uniform(0.5, 1)
        self._pause = min(self._pause * 2, PAUSE_MAX)
        if isinstance(error, ApiError):
            wait = error.retry_after
            if error.status == 429:
                if wait is None:
                    return None
                pause = max(pause, wait)
            elif error.status in (502, 503, 504):
                # Another node may be ready earlier than the one that answered.
                pause = max(pause, wait or 0) if self._nodes == 1 else pause
            elif error.status != 408 and error.code != "idempotency_in_progress":
                return None
        return pause if time.monotonic() + pause <= self._deadline else None


def may_have_applied(error: SkepError) -> bool:
    """Whether a call that has failed may have had its effect."""
    if not isinstance(error, ApiError):
        return True
    return error.status >= 500 and error.outcome != "not-applied"


def pauses(timeout: float | None) -> Iterator[float]:
    """Pauses between reads of something that changes, until the time is over."""
    deadline = time.monotonic() + (math.inf if timeout is None else timeout)
    pause = PAUSE_MIN
    while time.monotonic() + pause <= deadline:
        yield pause
        pause = min(pause * 2, PAUSE_MAX)
    raise TimeoutError(f"not over after {timeout} s")


def unreachable(node: httpx.URL | str, error: httpx.TransportError) -> NetworkError:
    """The error for a node that sent no complete response."""
    return NetworkError(f"{node} does not answer: {error or type(error).__name__}")


def error_in(response: httpx.Response, key: str | None) -> ApiError:
    """The error for a response. A proxy may have sent it, without a problem document."""
    try:
        sent = json.loads(redacted(response.text, key))
    except ValueError:
        sent = {}
    wait = response.headers.get("Retry-After", "")
    body = {
        "code": "",
        "detail": redacted(response.reason_phrase, key),
        "retry_after_ms": int(wait) * 1000 if wait.isdecimal() else None,
        **(sent if isinstance(sent, dict) else {}),
        "status": response.status_code,
    }
    return error_of(decode(Problem, body))


@dataclasses.dataclass(frozen=True)
class Page(Generic[T]):
    """A part of a list. `next_cursor` leads to the next part; the last one has none."""

    data: list[T]
    next_cursor: str | None


class EventReader:
    """Finds the events in the lines of a stream (server-sent events)."""

    def __init__(self, last_id: int | str | None) -> None:
        self.last_id = last_id
        #: The name of the event that `read` has returned last.
        self.name = ""
        self._next_name = ""
        self._data: list[str] = []

    def read(self, line: str) -> str | None:
        """The data of the event that this line ends, if it ends one."""
        name, _, value = line.removesuffix("\r").partition(":")
        value = value.removeprefix(" ")
        if name == "id":
            self.last_id = value
        elif name == "event":
            self._next_name = value
        elif name == "data":
            self._data.append(value)
        elif line in ("", "\r") and self._data:
            self.name, self._next_name = self._next_name, ""
            data, self._data = "\n".join(self._data), []
            return data
        return None


def decode(kind: type[T], value: Any) -> T:
    """JSON as one of the types in `skep.types`. Unknown fields are ignored."""
    return typing.cast(T, _decode(kind, value))


def _decode(kind: Any, value: Any) -> Any:
    if value is None:
        return None
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        return kind(**{name: _decode(hint, value.get(key)) for name, key, hint in _fields(kind)})
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is types.UnionType:
        return _decode(arguments[0], value)
    if origin is list:
        return [_decode(arguments[0], item) for item in value]
    if origin is dict:
        return {name: _decode(arguments[1], item) for name, item in value.items()}
    return value


@functools.cache
def _fields(kind: type) -> list[tuple[str, str, Any]]:
    """Name, key in JSON and type of each field. A key such as `from` is no name in Python."""
    hints, fields = typing.get_type_hints(kind), dataclasses.fields(kind)
    return [(each.name, each.metadata.get("json", each.name), hints[each.name]) for each in fields]

"""The connection to a cluster. Made from `_async_client.py`."""

from __future__ import annotations

import copy
import json
import os
import time
from collections.abc import Iterator, Callable, Sequence
from dataclasses import replace
from typing import Any, Generic, TypeVar

import httpx

from . import _core, _secrets
from ._connections import Connections
from ._core import Attempts, Call, EventReader, Page
from .errors import ApiError, NetworkError, SkepError
from .types import Job

T = TypeVar("T")
Self = TypeVar("Self", bound="Client")


class Client:
    """Sends calls to one node of a cluster, and to another if that does not answer.

    `key` is an API key or an access token; the default is `SKEP_KEY`. `base_url` is the URL of a
    node, or of several; the default is `SKEP_NODE`, or `http://127.0.0.1:7700`. `tenant` is the
    tenant that an operator acts for. `timeout` is the longest silence of a node in seconds. A call
    that fails for a passing reason is repeated for `retry_for` seconds.
    """

    def __init__(
        self,
        key: str | None = None,
        *,
        base_url: str | Sequence[str] | None = None,
        tenant: str | None = None,
        timeout: float = 30.0,
        retry_for: float = 15.0,
        http_client: httpx.Client | None = None,
    ) -> None:
        self._nodes = _core.nodes_of(base_url)
        self._preferred = 0
        self._key = _secrets.checked_key(key or os.environ.get("SKEP_KEY"))
        self._tenant = tenant
        self._timeout = timeout
        self._retry_for = retry_for
        self._connections = Connections(http_client)

    @property
    def _http(self) -> httpx.Client:
        return self._connections.http

    def with_options(
        self: Self,
        *,
        tenant: str | None = None,
        timeout: float | None = None,
        retry_for: float | None = None,
    ) -> Self:
        """A client with other options, which shares the connections of this one."""
        client = copy.copy(self)
        client._tenant = self._tenant if tenant is None else tenant
        client._timeout = self._timeout if timeout is None else timeout
        client._retry_for = self._retry_for if retry_for is None else retry_for
        return client

    def close(self) -> None:
        """Closes the connections."""
        self._http.close()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def json(self, kind: type[T], call: Call) -> T:
        """Sends a call and reads the response as JSON."""
        return _core.decode(kind, json.loads(self.text(call)))

    def text(self, call: Call) -> str:
        """Sends a call and reads the response as text."""
        return (self._send(call)).text

    def content(self, call: Call) -> bytes:
        """Sends a call and reads the response as bytes."""
        return (self._send(call)).content

    def lines(self, call: Call) -> Iterator[str]:
        """Sends a call and yields the lines of the response as they arrive."""
        for line in self._lines_of(self._send(call, stream=True)):
            yield line

    def events(self, kind: type[T], call: Call) -> Iterator[T]:
        """Yields the data of a stream of events, which goes on at another node if one is lost."""
        reader = EventReader(call.last_event_id)
        call = replace(call, accept="text/event-stream")
        while True:
            response = self._send(call, stream=True)
            if response.status_code == httpx.codes.NO_CONTENT:
                return
            try:
                for line in self._lines_of(response):
                    if data := reader.read(line):
                        yield _core.decode(kind, json.loads(data))
            except NetworkError:
                self._preferred = (self._preferred + 1) % len(self._nodes)
            if reader.last_id == call.last_event_id:
                time.sleep(_core.PAUSE_MAX)
            call = replace(call, last_event_id=reader.last_id)

    def _lines_of(self, response: httpx.Response) -> Iterator[str]:
        rest = ""
        try:
            for text in response.iter_text():
                *lines, rest = (rest + text).split("\n")
                for line in lines:
                    yield line
            if rest:
                yield rest
        except httpx.TransportError as error:
            raise self._unreachable(response.url, error) from error
        finally:
            response.close()

    def _send(self, call: Call, *, stream: bool = False) -> httpx.Response:
        """Sends a call until it succeeds or another try cannot help."""
        return self._repeat(
            lambda node: self._send_once(call, node, stream), is_sent_once=call.is_sent_once
        )

    def _repeat(
        self, attempt: Callable[[str], T], *, is_sent_once: bool = False
    ) -> T:
        attempts = Attempts(self._retry_for, len(self._nodes))
        while True:
            node = self._preferred
            try:
                return attempt(self._nodes[node])
            except SkepError as error:
                pause = attempts.pause_after(error)
                if pause is None:
                    raise
                if not isinstance(error, ApiError) or error.status >= 500:
                    self._preferred = (node + 1) % len(self._nodes)
                if is_sent_once and _core.may_have_applied(error):
                    raise
            time.sleep(pause)

    def _send_once(self, call: Call, node: str, stream: bool) -> httpx.Response:
        request = self._http.build_request(
            call.method,
            node + call.path,
            timeout=self._timeouts(stream),
            **call.arguments(),
        )
        if self._key:
            request.headers["Authorization"] = f"Bearer {self._key}"
        if self._tenant:
            request.headers["X-Tenant-Id"] = self._tenant
        return self._exchange(request, node, stream=stream)

    def _timeouts(self, stream: bool) -> httpx.Timeout:
        silence = max(self._timeout, _core.STREAM_TIMEOUT) if stream else self._timeout
        return httpx.Timeout(silence, connect=min(self._timeout, _core.CONNECT_TIMEOUT))

    def _exchange(self, request: httpx.Request, peer: str, **options: Any) -> httpx.Response:
        try:
            response = self._http.send(request, **options)
            if response.is_success:
                return response
            response.read()
        except httpx.TransportError as error:
            raise self._unreachable(peer, error) from error
        raise _core.error_in(response, self._key)

    def _unreachable(self, peer: httpx.URL | str, error: httpx.TransportError) -> NetworkError:
        _secrets.redact_chain(error, self._key)
        return _core.unreachable(_secrets.redacted(str(peer), self._key), error)


class Resource:
    """A group of operations."""

    def __init__(self, client: Client) -> None:
        self._client = client


class JobHelpers(Resource):
    """Operations on jobs that take several calls."""

    def wait(self, id: str, *, timeout: float | None = None) -> Job:
        """Waits until a job is completed, failed or cancelled, for at most `timeout` seconds."""
        pauses = _core.pauses(timeout)
        while True:
            call = Call("GET", f"/v1/jobs/{_core.segment(id)}")
            job = self._client.json(Job, call)
            if job.status in ("completed", "failed", "cancelled"):
                return job
            time.sleep(next(pauses))


class Pages(Generic[T]):
    """A list that is read page by page while you iterate over its items."""

    def __init__(self, client: Client, item: type[T], call: Call) -> None:
        self._client, self._item, self._call = client, item, call

    def __iter__(self) -> Iterator[T]:
        for page in self.pages():
            for item in page.data:
                yield item

    def pages(self) -> Iterator[Page[T]]:
        """Yields the pages instead of their items."""
        call = self._call
        while True:
            body = self._client.json(dict[str, Any], call)
            cursor = body.get("next_cursor")
            yield Page([_core.decode(self._item, item) for item in body["data"]], cursor)
            if cursor is None:
                return
            call = replace(call, query={**call.query, "cursor": cursor})

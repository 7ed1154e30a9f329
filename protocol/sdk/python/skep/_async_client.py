"""The connection to a cluster. `_client.py` is made from this file."""

from __future__ import annotations

import asyncio
import copy
import json
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any, Generic, TypeVar

import httpx

from . import _core, _secrets
from ._connections import AsyncConnections
from ._core import Attempts, Call, EventReader, Page
from .errors import ApiError, NetworkError, SkepError
from .types import Job

T = TypeVar("T")
Self = TypeVar("Self", bound="AsyncClient")


class AsyncClient:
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
        http_client: httpx.AsyncClient | None = None,
    ) -> None:
        self._nodes = _core.nodes_of(base_url)
        self._preferred = 0
        self._key = _secrets.checked_key(key or os.environ.get("SKEP_KEY"))
        self._tenant = tenant
        self._timeout = timeout
        self._retry_for = retry_for
        self._connections = AsyncConnections(http_client)

    @property
    def _http(self) -> httpx.AsyncClient:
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

    async def close(self) -> None:
        """Closes the connections."""
        await self._http.aclose()

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def json(self, kind: type[T], call: Call) -> T:
        """Sends a call and reads the response as JSON."""
        return _core.decode(kind, json.loads(await self.text(call)))

    async def text(self, call: Call) -> str:
        """Sends a call and reads the response as text."""
        return (await self._send(call)).text

    async def content(self, call: Call) -> bytes:
        """Sends a call and reads the response as bytes."""
        return (await self._send(call)).content

    async def lines(self, call: Call) -> AsyncIterator[str]:
        """Sends a call and yields the lines of the response as they arrive."""
        async for line in self._lines_of(await self._send(call, stream=True)):
            yield line

    async def events(self, kind: type[T], call: Call) -> AsyncIterator[T]:
        """Yields the data of a stream of events, which goes on at another node if one is lost."""
        reader = EventReader(call.last_event_id)
        call = replace(call, accept="text/event-stream")
        while True:
            response = await self._send(call, stream=True)
            if response.status_code == httpx.codes.NO_CONTENT:
                return
            try:
                async for line in self._lines_of(response):
                    if data := reader.read(line):
                        yield _core.decode(kind, json.loads(data))
            except NetworkError:
                self._preferred = (self._preferred + 1) % len(self._nodes)
            if reader.last_id == call.last_event_id:
                await asyncio.sleep(_core.PAUSE_MAX)
            call = replace(call, last_event_id=reader.last_id)

    async def _lines_of(self, response: httpx.Response) -> AsyncIterator[str]:
        rest = ""
        try:
            async for text in response.aiter_text():
                *lines, rest = (rest + text).split("\n")
                for line in lines:
                    yield line
            if rest:
                yield rest
        except httpx.TransportError as error:
            raise self._unreachable(response.url, error) from error
        finally:
            await response.aclose()

    async def _send(self, call: Call, *, stream: bool = False) -> httpx.Response:
        """Sends a call until it succeeds or another try cannot help."""
        return await self._repeat(
            lambda node: self._send_once(call, node, stream), is_sent_once=call.is_sent_once
        )

    async def _repeat(
        self, attempt: Callable[[str], Awaitable[T]], *, is_sent_once: bool = False
    ) -> T:
        attempts = Attempts(self._retry_for, len(self._nodes))
        while True:
            node = self._preferred
            try:
                return await attempt(self._nodes[node])
            except SkepError as error:
                pause = attempts.pause_after(error)
                if pause is None:
                    raise
                if not isinstance(error, ApiError) or error.status >= 500:
                    self._preferred = (node + 1) % len(self._nodes)
                if is_sent_once and _core.may_have_applied(error):
                    raise
            await asyncio.sleep(pause)

    async def _send_once(self, call: Call, node: str, stream: bool) -> httpx.Response:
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
        return await self._exchange(request, node, stream=stream)

    def _timeouts(self, stream: bool) -> httpx.Timeout:
        silence = max(self._timeout, _core.STREAM_TIMEOUT) if stream else self._timeout
        return httpx.Timeout(silence, connect=min(self._timeout, _core.CONNECT_TIMEOUT))

    async def _exchange(self, request: httpx.Request, peer: str, **options: Any) -> httpx.Response:
        try:
            response = await self._http.send(request, **options)
            if response.is_success:
                return response
            await response.aread()
        except httpx.TransportError as error:
            raise self._unreachable(peer, error) from error
        raise _core.error_in(response, self._key)

    def _unreachable(self, peer: httpx.URL | str, error: httpx.TransportError) -> NetworkError:
        _secrets.redact_chain(error, self._key)
        return _core.unreachable(_secrets.redacted(str(peer), self._key), error)


class AsyncResource:
    """A group of operations."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client


class AsyncJobHelpers(AsyncResource):
    """Operations on jobs that take several calls."""

    async def wait(self, id: str, *, timeout: float | None = None) -> Job:
        """Waits until a job is completed, failed or cancelled, for at most `timeout` seconds."""
        pauses = _core.pauses(timeout)
        while True:
            call = Call("GET", f"/v1/jobs/{_core.segment(id)}")
            job = await self._client.json(Job, call)
            if job.status in ("completed", "failed", "cancelled"):
                return job
            await asyncio.sleep(next(pauses))


class AsyncPages(Generic[T]):
    """A list that is read page by page while you iterate over its items."""

    def __init__(self, client: AsyncClient, item: type[T], call: Call) -> None:
        self._client, self._item, self._call = client, item, call

    async def __aiter__(self) -> AsyncIterator[T]:
        async for page in self.pages():
            for item in page.data:
                yield item

    async def pages(self) -> AsyncIterator[Page[T]]:
        """Yields the pages instead of their items."""
        call = self._call
        while True:
            body = await self._client.json(dict[str, Any], call)
            cursor = body.get("next_cursor")
            yield Page([_core.decode(self._item, item) for item in body["data"]], cursor)
            if cursor is None:
                return
            call = replace(call, query={**call.query, "cursor": cursor})

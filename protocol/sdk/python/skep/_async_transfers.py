"""Streamed answers, uploads and downloads. `_transfers.py` is made from this file."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from dataclasses import replace

import httpx

from . import _files
from ._async_client import AsyncClient, AsyncResource
from ._core import Call, EventReader, decode, new_key, segment
from ._files import FilePath, replacing
from ._values import given
from .answers import AnswerDelta, AnswerDone, AnswerEvent
from .errors import NetworkError
from .types import CitedAnswer, Upload, UploadedFile, UploadUrl

#: Shortest limit for the silence while a node stores a file, in seconds.
FILES_TIMEOUT = 660.0


async def answer_events(client: AsyncClient, call: Call) -> AsyncIterator[AnswerEvent]:
    """Yields the events of an answer. Another node cannot continue it, so a cut is an error."""
    reader = EventReader(None)
    response = await client._send(replace(call, accept="text/event-stream"), stream=True)
    try:
        async for line in client._lines_of(response):
            data = reader.read(line)
            if data and reader.name == "delta":
                yield AnswerDelta(text=json.loads(data)["text"])
            elif data and reader.name == "done":
                yield AnswerDone(answer=decode(CitedAnswer, json.loads(data)))
                return
    finally:
        await response.aclose()
    raise NetworkError("the stream ended before the answer was complete")


async def save(client: AsyncClient, call: Call, path: FilePath) -> None:
    """Writes a response to a file as it arrives. After an error the file is as it was before."""

    async def attempt(node: str) -> None:
        with replacing(path) as file:
            sink = _files.AsyncSink(file)
            response = await client._send_once(call, node, stream=True)
            try:
                async for part in response.aiter_bytes():
                    await sink.write(part)
            except httpx.TransportError as error:
                raise client._unreachable(node, error) from error
            finally:
                await response.aclose()

    await client._repeat(attempt)


class AsyncUploadHelpers(AsyncResource):
    """Operations on files that take several calls."""

    async def upload(self, file: FilePath | bytes, /, *, name: str | None = None) -> UploadedFile:
        """Announces, sends and completes a file. Content that the tenant has is not sent again.

        The extension of `name` tells text, HTML, CSV and JSON Lines apart. The default is the name
        of the file.
        """
        source = _files.AsyncSource(file)
        name = name or source.name
        body = {
            "file_count": 1,
            "file_names": [name] if name else None,
            "sizes": [source.size],
            "sha256": [await source.sha256()],
            "ttl_minutes": 60,
        }
        announce = Call("POST", "/v1/uploads", body=given(body), key=new_key())
        [target] = (await self._client.json(Upload, announce)).upload_urls
        patient = self._client.with_options(timeout=max(self._client._timeout, FILES_TIMEOUT))
        if not target.exists:
            await patient._repeat(lambda node: _put(patient, node, target, source))
        complete = Call("POST", f"/v1/uploads/{segment(target.file_id)}/complete", key=new_key())
        return await patient.json(UploadedFile, complete)


async def _put(
    client: AsyncClient,
    node: str,
    target: UploadUrl,
    source: _files.AsyncSource,
) -> None:
    """Sends the content without the key: the signature in the URL is the credential."""
    address, _, query = target.upload_url.partition("?")
    path = f"/signed/files/{target.file_id}"
    # A bucket refuses content without a length.
    headers = {**target.headers, "Content-Length": str(source.size)}
    timeout = client._timeouts(stream=False)
    if address.endswith(path):
        url = f"{node}{path}?{query}"
        request = client._http.build_request(
            "PUT", url, headers=headers, content=source.parts(), timeout=timeout
        )
        await client._exchange(request, node)
        return
    # The headers, cookies and `auth` of the caller's `http_client` are meant for the nodes.
    request = httpx.Request(
        "PUT",
        target.upload_url,
        headers=headers,
        content=source.parts(),
        extensions={"timeout": timeout.as_dict()},
    )
    await client._exchange(request, address, auth=httpx.Auth())

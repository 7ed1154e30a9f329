"""Streamed answers, uploads and downloads. Made from `_async_transfers.py`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace

import httpx

from . import _files
from ._client import Client, Resource
from ._core import Call, EventReader, decode, new_key, segment
from ._files import FilePath, replacing
from ._values import given
from .answers import AnswerDelta, AnswerDone, AnswerEvent
from .errors import NetworkError
from .types import CitedAnswer, Upload, UploadedFile, UploadUrl

#: Shortest limit for the silence while a node stores a file, in seconds.
FILES_TIMEOUT = 660.0


def answer_events(client: Client, call: Call) -> Iterator[AnswerEvent]:
    """Yields the events of an answer. Another node cannot continue it, so a cut is an error."""
    reader = EventReader(None)
    response = client._send(replace(call, accept="text/event-stream"), stream=True)
    try:
        for line in client._lines_of(response):
            data = reader.read(line)
            if data and reader.name == "delta":
                yield AnswerDelta(text=json.loads(data)["text"])
            elif data and reader.name == "done":
                yield AnswerDone(answer=decode(CitedAnswer, json.loads(data)))
                return
    finally:
        response.close()
    raise NetworkError("the stream ended before the answer was complete")


def save(client: Client, call: Call, path: FilePath) -> None:
    """Writes a response to a file as it arrives. After an error the file is as it was before."""

    def attempt(node: str) -> None:
        with replacing(path) as file:
            sink = _files.Sink(file)
            response = client._send_once(call, node, stream=True)
            try:
                for part in response.iter_bytes():
                    sink.write(part)
            except httpx.TransportError as error:
                raise client._unreachable(node, error) from error
            finally:
                response.close()

    client._repeat(attempt)


class UploadHelpers(Resource):
    """Operations on files that take several calls."""

    def upload(self, file: FilePath | bytes, /, *, name: str | None = None) -> UploadedFile:
        """Announces, sends and completes a file. Content that the tenant has is not sent again.

        The extension of `name` tells text, HTML, CSV and JSON Lines apart. The default is the name
        of the file.
        """
        source = _files.Source(file)
        name = name or source.name
        body = {
            "file_count": 1,
            "file_names": [name] if name else None,
            "sizes": [source.size],
            "sha256": [source.sha256()],
            "ttl_minutes": 60,
        }
        announce = Call("POST", "/v1/uploads", body=given(body), key=new_key())
        [target] = (self._client.json(Upload, announce)).upload_urls
        patient = self._client.with_options(timeout=max(self._client._timeout, FILES_TIMEOUT))
        if not target.exists:
            patient._repeat(lambda node: _put(patient, node, target, source))
        complete = Call("POST", f"/v1/uploads/{segment(target.file_id)}/complete", key=new_key())
        return patient.json(UploadedFile, complete)


def _put(
    client: Client,
    node: str,
    target: UploadUrl,
    source: _files.Source,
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
        client._exchange(request, node)
        return
    # The headers, cookies and `auth` of the caller's `http_client` are meant for the nodes.
    request = httpx.Request(
        "PUT",
        target.upload_url,
        headers=headers,
        content=source.parts(),
        extensions={"timeout": timeout.as_dict()},
    )
    client._exchange(request, address, auth=httpx.Auth())

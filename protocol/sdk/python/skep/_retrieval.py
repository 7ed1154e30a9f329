"""The search that the retrievers for LangChain and LlamaIndex share."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from typing import Any, Literal

from ._api import Skep
from ._async_api import AsyncSkep
from .types import PassageHit, SearchPassages

Mode = Literal["hybrid", "text", "vector"]


def search(client: Skep, body: SearchPassages, include_quarantined: bool) -> list[PassageHit]:
    """The hits of a search."""
    return _kept(client.search.passages(**body), include_quarantined)


async def search_async(
    client: Skep, async_client: AsyncSkep | None, body: SearchPassages, include_quarantined: bool
) -> list[PassageHit]:
    """The hits of a search. Without an `async_client`, it runs on a thread."""
    if async_client is None:
        return await asyncio.to_thread(search, client, body, include_quarantined)
    return _kept(await async_client.search.passages(**body), include_quarantined)


def _kept(hits: Iterable[PassageHit], include_quarantined: bool) -> list[PassageHit]:
    return [hit for hit in hits if include_quarantined or not hit.quarantined]


def id_of(hit: PassageHit) -> str:
    """An id that changes whenever the text of the passage may have changed."""
    return f"{hit.document_id}:{hit.version}:{hit.start}-{hit.end}"


def metadata_of(hit: PassageHit) -> dict[str, Any]:
    """The metadata of the document, and the source of the passage, which metadata cannot forge."""
    return {
        **(hit.metadata if isinstance(hit.metadata, Mapping) else {}),
        "document_id": hit.document_id,
        "version": hit.version,
        "title": hit.title,
        "start": hit.start,
        "end": hit.end,
        "quarantined": bool(hit.quarantined),
    }

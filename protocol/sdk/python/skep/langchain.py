"""A retriever for LangChain. It needs the extra `skep[langchain]`."""

from __future__ import annotations

from typing import Any

from langchain_core.callbacks import (
    AsyncCallbackManagerForRetrieverRun,
    CallbackManagerForRetrieverRun,
)
from langchain_core.documents import Document
from langchain_core.retrievers import BaseRetriever
from pydantic import ConfigDict, Field

from . import _retrieval
from ._api import Skep
from ._async_api import AsyncSkep
from .types import PassageHit, SearchPassages

__all__ = ["SkepRetriever"]


class SkepRetriever(BaseRetriever):
    """Finds passages with `client.search.passages`, whose arguments are the fields.

    Passages in which a scan finds an attack are left out unless `include_quarantined` is set, so
    there may be fewer than `limit`. Async calls use `async_client`, or else `client` on a thread.
    """

    # A misspelled `filter` must not widen the search, and a key given by mistake must not show.
    model_config = ConfigDict(extra="forbid", hide_input_in_errors=True)

    # The clients have the key, so they stay out of logs and traces.
    client: Skep = Field(repr=False, exclude=True)
    async_client: AsyncSkep | None = Field(default=None, repr=False, exclude=True)
    collection: str | None = None
    filter: dict[str, Any] | None = None
    limit: int | None = None
    mode: _retrieval.Mode | None = None
    rerank: bool | None = None
    include_quarantined: bool = False

    def _get_relevant_documents(
        self, query: str, *, run_manager: CallbackManagerForRetrieverRun, **options: Any
    ) -> list[Document]:
        hits = _retrieval.search(self.client, self._body(query, options), self.include_quarantined)
        return [_document(hit) for hit in hits]

    async def _aget_relevant_documents(
        self, query: str, *, run_manager: AsyncCallbackManagerForRetrieverRun, **options: Any
    ) -> list[Document]:
        hits = await _retrieval.search_async(
            self.client, self.async_client, self._body(query, options), self.include_quarantined
        )
        return [_document(hit) for hit in hits]

    def _body(self, query: str, options: dict[str, Any]) -> SearchPassages:
        # LangChain reads `verbose` itself, and passes it on.
        unknown = options.keys() - {"collection", "filter", "limit", "mode", "rerank", "verbose"}
        if unknown:
            raise TypeError(f"a search has no argument {min(unknown)!r}")
        return SearchPassages(
            query=query,
            collection=options.get("collection", self.collection),
            filter=options.get("filter", self.filter),
            limit=options.get("limit", self.limit),
            mode=options.get("mode", self.mode),
            rerank=options.get("rerank", self.rerank),
        )


def _document(hit: PassageHit) -> Document:
    metadata = {**_retrieval.metadata_of(hit), "score": hit.score}
    return Document(id=_retrieval.id_of(hit), page_content=hit.text, metadata=metadata)

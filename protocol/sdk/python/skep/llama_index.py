"""A retriever for LlamaIndex. It needs the extra `skep[llama-index]`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from llama_index.core.base.base_retriever import BaseRetriever
from llama_index.core.callbacks.base import CallbackManager
from llama_index.core.schema import (
    NodeRelationship,
    NodeWithScore,
    QueryBundle,
    RelatedNodeInfo,
    TextNode,
)

from . import _retrieval
from ._api import Skep
from ._async_api import AsyncSkep
from .types import PassageHit, SearchPassages

__all__ = ["SkepRetriever"]


class SkepRetriever(BaseRetriever):
    """Finds passages with `client.search.passages`, whose arguments it takes.

    Passages in which a scan finds an attack are left out unless `include_quarantined` is set, so
    there may be fewer than `limit`. Async calls use `async_client`, or else `client` on a thread.
    """

    def __init__(
        self,
        client: Skep,
        *,
        async_client: AsyncSkep | None = None,
        collection: str | None = None,
        filter: Mapping[str, Any] | None = None,
        limit: int | None = None,
        mode: _retrieval.Mode | None = None,
        rerank: bool | None = None,
        include_quarantined: bool = False,
        callback_manager: CallbackManager | None = None,
    ) -> None:
        if not isinstance(client, Skep):
            raise TypeError("client must be a Skep; pass an AsyncSkep as async_client")
        super().__init__(callback_manager=callback_manager)
        self._client = client
        self._async_client = async_client
        self._include_quarantined = include_quarantined
        self._options = SearchPassages(
            query="", collection=collection, filter=filter, limit=limit, mode=mode, rerank=rerank
        )

    def _retrieve(self, query_bundle: QueryBundle) -> list[NodeWithScore]:
        hits = _retrieval.search(self._client, self._body(query_bundle), self._include_quarantined)
        return [_node(hit) for hit in hits]

    async def _aretrieve(self, query_bundle: QueryBundle) -> list[NodeWithScore]:
        hits = await _retrieval.search_async(
            self._client, self._async_client, self._body(query_bundle), self._include_quarantined
        )
        return [_node(hit) for hit in hits]

    def _body(self, query_bundle: QueryBundle) -> SearchPassages:
        return {**self._options, "query": query_bundle.query_str}


def _node(hit: PassageHit) -> NodeWithScore:
    metadata = _retrieval.metadata_of(hit)
    node = TextNode(
        id_=_retrieval.id_of(hit),
        text=hit.text,
        metadata=metadata,
        # LlamaIndex would put these into prompts, and `quarantined` covers only the text.
        excluded_llm_metadata_keys=list(metadata),
        excluded_embed_metadata_keys=list(metadata),
        start_char_idx=hit.start,
        end_char_idx=hit.end,
        relationships={NodeRelationship.SOURCE: RelatedNodeInfo(node_id=hit.document_id)},
    )
    return NodeWithScore(node=node, score=hit.score)

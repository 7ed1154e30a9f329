"""The HTTP clients that hold the connections to the nodes."""

from __future__ import annotations

import asyncio

import httpx


class Connections:
    """The given HTTP client, or a new one."""

    def __init__(self, given: httpx.Client | None) -> None:
        self.http = given or httpx.Client()


class AsyncConnections:
    """The given HTTP client, or one for each event loop."""

    def __init__(self, given: httpx.AsyncClient | None) -> None:
        self._given = given
        self._of_loops: dict[asyncio.AbstractEventLoop, httpx.AsyncClient] = {}

    @property
    def http(self) -> httpx.AsyncClient:
        """Connections belong to their event loop, and `asyncio.run` makes a new one each time."""
        if self._given is not None:
            return self._given
        loop = asyncio.get_running_loop()
        if loop not in self._of_loops:
            for ended in [other for other in list(self._of_loops) if other.is_closed()]:
                self._of_loops.pop(ended, None)
            self._of_loops[loop] = httpx.AsyncClient()
        return self._of_loops[loop]

"""Small queries over kept connections to one bus, without a thread. Each decision with an id makes one, so they must be cheap.

Only a 200 is taken here. Proxies, redirects and errors are left to `urllib`. A query changes nothing, so it may be sent again there.
"""

import asyncio
import ssl
import time
import urllib.request
from collections.abc import Mapping
from urllib.parse import urlsplit

from . import http1
from .wire import MESSAGE_BYTES_MAX, SILENCE_MAX, is_loopback

# Further queries wait in order.
CONNECTIONS_MAX = 16
# A gateway may drop a connection that is idle for more seconds, without a word.
IDLE_MAX = 4.0


class Queries:
    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self._url = urlsplit(address)
        self._host = http1.host_of(self._url)
        self._tls = (tls or ssl.create_default_context()) if self._url.scheme == "https" else None
        has_proxy = self._url.scheme in urllib.request.getproxies() and not urllib.request.proxy_bypass(self._url.netloc)
        self._is_usable = is_loopback(address) or not has_proxy
        self._places = asyncio.Semaphore(CONNECTIONS_MAX)
        # Each with the moment since which it is idle.
        self._idle: list[tuple[http1.Connection, float]] = []

    async def get(self, target: str, headers: Mapping[str, str]) -> bytes | None:
        """The body of a 200, or none if `urllib` must ask."""
        try:
            async with self._places, asyncio.timeout(SILENCE_MAX):
                return await self._ask(target, headers) if self._is_usable else None
        except OSError:
            return None

    def close(self) -> None:
        """A query that is under way closes its own connection."""
        self._is_usable = False
        while self._idle:
            self._idle.pop()[0].close()

    async def _ask(self, target: str, headers: Mapping[str, str]) -> bytes | None:
        connection, response = await self._connection(), http1.Response()
        try:
            await connection.exchange(http1.request("GET", self._host, target, headers), response, MESSAGE_BYTES_MAX)
            return response.body if response.status == 200 else None
        finally:
            if connection.is_reusable and self._is_usable:
                self._idle.append((connection, time.monotonic()))
            else:
                connection.close()

    async def _connection(self) -> http1.Connection:
        while self._idle:
            kept, idle_since = self._idle.pop()
            if kept.is_reusable and time.monotonic() < idle_since + IDLE_MAX:
                return kept
            kept.close()
        port = self._url.port or (443 if self._tls else 80)
        _, connection = await asyncio.get_running_loop().create_connection(http1.Connection, self._url.hostname or "", port, ssl=self._tls)
        return connection

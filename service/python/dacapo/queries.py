"""Small queries over kept connections to one bus, without a thread. Each decision with an id makes one, so they must be cheap.

Only the usual response is read here: a 200 with its length. Proxies, redirects and errors are left to `urllib`. A query changes
nothing, so it may be sent again there.
"""

import asyncio
import re
import ssl
import time
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import urlsplit

from .wire import SILENCE_MAX, is_loopback

# Further queries wait in order.
CONNECTIONS_MAX = 16
# A gateway may drop a connection that is idle for more seconds, without a word.
IDLE_MAX = 4.0

_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)\r\n", re.IGNORECASE)


@dataclass(slots=True)
class _Connection:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    idle_since: float = 0

    def close(self) -> None:
        self.writer.transport.abort()


class Queries:
    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self._url = urlsplit(address)
        self._tls = (tls or ssl.create_default_context()) if self._url.scheme == "https" else None
        has_proxy = self._url.scheme in urllib.request.getproxies() and not urllib.request.proxy_bypass(self._url.netloc)
        self._is_usable = is_loopback(address) or not has_proxy
        self._places = asyncio.Semaphore(CONNECTIONS_MAX)
        self._idle: list[_Connection] = []

    async def get(self, target: str, headers: Mapping[str, str]) -> bytes | None:
        """The body of a 200, or none if `urllib` must ask."""
        try:
            async with self._places, asyncio.timeout(SILENCE_MAX):
                return await self._ask(target, headers) if self._is_usable else None
        except (OSError, EOFError, asyncio.LimitOverrunError):
            return None

    def close(self) -> None:
        """A query that is under way closes its own connection."""
        self._is_usable = False
        while self._idle:
            self._idle.pop().close()

    async def _ask(self, target: str, headers: Mapping[str, str]) -> bytes | None:
        connection, body = await self._connection(), None
        try:
            body = await self._exchange(connection, target, headers)
            return body
        finally:
            if body is not None and self._is_usable:
                connection.idle_since = time.monotonic()
                self._idle.append(connection)
            else:
                connection.close()

    async def _connection(self) -> _Connection:
        while self._idle:
            kept = self._idle.pop()
            if time.monotonic() < kept.idle_since + IDLE_MAX and not kept.reader.at_eof():
                return kept
            kept.close()
        port = self._url.port or (443 if self._tls else 80)
        return _Connection(*await asyncio.open_connection(self._url.hostname, port, ssl=self._tls))

    async def _exchange(self, connection: _Connection, target: str, headers: Mapping[str, str]) -> bytes | None:
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        connection.writer.write(f"GET {target} HTTP/1.1\r\nHost: {self._url.netloc}\r\nAccept-Encoding: identity\r\n{lines}\r\n".encode())
        head = await connection.reader.readuntil(b"\r\n\r\n")
        if not head.startswith(b"HTTP/1.1 200 "):
            return None
        if length := _LENGTH.search(head):
            return await connection.reader.readexactly(int(length[1]))
        # A gateway sends bodies in chunks, so every query would be sent twice.
        self.close()
        return None

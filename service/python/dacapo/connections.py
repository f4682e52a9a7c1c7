"""The connections to one outside. They are on the side loop, so a handler that blocks does not make an attempt miss its timeout.

A request that gets no response may have arrived, also on a kept connection. So it is never sent again here, and a connection
is used again only on request, and only where that is unlikely to put a call in doubt:

* Its last response was read to the end, and nothing has come since.
* It has been idle only for a moment, since a gateway may drop it without a word.
* No kept connection has failed lately. Some servers close each connection without saying so.
* No new connection waits long for its first response. Some servers serve only a few at a time, and a kept one holds up the rest.
"""

import asyncio
import functools
import ipaddress
import math
import socket
import ssl
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from urllib.parse import SplitResult

from .calls import BODY_BYTES_MAX
from .http1 import Connection, Request, Response
from .side_loop import SideLoop

IDLE_MAX = 0.2
# A new connection that has no response after so many seconds may be waiting behind a kept one.
HELD_UP_AFTER = 0.5
# For so many seconds after a kept connection has failed, each attempt gets a new one.
DISTRUST = 600.0

_default_tls = functools.cache(ssl.create_default_context)


@dataclass(eq=False, slots=True)
class Exchange:
    """A request, and how far it has come."""

    request: Request
    ends_at: float
    """On the clock of the loop."""
    response: Response = field(default_factory=Response)
    may_be_sent: bool = False
    is_late: bool = False
    error: Exception | None = None


class Connections:
    """There are at most as many as attempts were under way at once. The private methods run on the thread."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None, *, are_kept: bool) -> None:
        self._host, self._is_secure, self._tls, self._are_kept = url.hostname or "", url.scheme == "https", tls, are_kept
        self._port, self._is_numeric = url.port or (443 if self._is_secure else 80), _is_numeric(self._host)
        self._side: SideLoop | None = None
        self._closed = asyncio.Event()
        self._under_way: set[asyncio.Task[None]] = set()
        self._looking_up: asyncio.Task[list[str]] | None = None
        # The exchanges on new connections, with their beginnings. The oldest is first.
        self._unanswered: dict[Exchange, float] = {}
        # The idle connections, with their last moments and what closes them then. The latest is last.
        self._idle: dict[Connection, tuple[float, asyncio.TimerHandle]] = {}
        self._distrusted_until = -math.inf

    async def carry_out(self, exchange: Exchange) -> None:
        """Returns when the exchange has ended. Raises `RuntimeError` if no thread can be started."""
        if not (side := self._side):
            # The certificates take long to load, and the thread has heartbeats to send.
            self._tls = (self._tls or _default_tls()) if self._is_secure else None
            side = self._side = SideLoop(self._serve)
            side.start()
        ended = asyncio.Event()
        side.call(self._begin, exchange, functools.partial(side.call_home, ended.set))
        await ended.wait()

    def close(self) -> None:
        """Ends the exchanges that are under way."""
        if self._side:
            self._side.call(self._closed.set)

    async def _serve(self) -> None:
        await self._closed.wait()
        while self._idle:
            self._close_idle(next(iter(self._idle)))
        if tasks := [task for task in (*self._under_way, self._looking_up) if task and task.cancel()]:
            await asyncio.wait(tasks)

    def _begin(self, exchange: Exchange, tell_end: Callable[[], None]) -> None:
        def end(task: asyncio.Task[None]) -> None:
            self._under_way.remove(task)
            tell_end()

        self._under_way.add(task := asyncio.create_task(self._run(exchange)))
        task.add_done_callback(end)

    async def _run(self, exchange: Exchange) -> None:
        connection = kept = self._take_idle()
        if not kept:
            self._unanswered[exchange] = time.monotonic()
        try:
            async with asyncio.timeout_at(exchange.ends_at) as limit:
                connection = kept or await self._connect()
                exchange.may_be_sent = True
                await connection.exchange(exchange.request, exchange.response, BODY_BYTES_MAX)
        except Exception as error:
            exchange.is_late, exchange.error = limit.expired(), error
            if kept and not exchange.is_late:
                self._distrusted_until = time.monotonic() + DISTRUST
        finally:
            self._unanswered.pop(exchange, None)
            if connection:
                self._keep_or_close(connection)

    async def _connect(self) -> Connection:
        *others, last = [self._host] if self._is_numeric else await self._addresses()
        for address in others:
            try:
                return await self._connect_to(address)
            except ssl.SSLError:
                # The next address may only refuse the connection, which would hide this.
                raise
            except OSError:
                continue
        return await self._connect_to(last)

    async def _connect_to(self, address: str) -> Connection:
        name = self._host if self._tls else None
        _, connection = await asyncio.get_running_loop().create_connection(Connection, address, self._port, ssl=self._tls, server_hostname=name)
        return connection

    async def _addresses(self) -> list[str]:
        """Attempts that overlap share one look-up, so one that hangs takes one thread."""
        if not self._looking_up or self._looking_up.done():
            self._looking_up = asyncio.create_task(self._look_up())
            # Its error counts as seen, also if all who wait for it have run out of time.
            self._looking_up.add_done_callback(lambda task: task.cancelled() or task.exception())
        return await asyncio.shield(self._looking_up)

    async def _look_up(self) -> list[str]:
        """The loop's own few threads would make the bus and other outsides wait behind one that hangs, and the program's exit too."""
        found = Future[list[str]]()
        found.set_running_or_notify_cancel()
        threading.Thread(target=_resolve, args=(self._host, found), name="dacapo-names", daemon=True).start()
        return await asyncio.wrap_future(found)

    def _take_idle(self) -> Connection | None:
        while self._idle:
            connection, (until, closing) = self._idle.popitem()
            closing.cancel()
            if connection.is_reusable and self._distrusted_until < time.monotonic() < until:
                return connection
            connection.close()
        return None

    def _keep_or_close(self, connection: Connection) -> None:
        now = time.monotonic()
        if self._are_kept and connection.is_reusable and now < next(iter(self._unanswered.values()), now) + HELD_UP_AFTER:
            self._idle[connection] = now + IDLE_MAX, asyncio.get_running_loop().call_later(IDLE_MAX, self._close_idle, connection)
        else:
            connection.close()

    def _close_idle(self, connection: Connection) -> None:
        self._idle.pop(connection)[1].cancel()
        connection.close()


def _resolve(host: str, found: Future[list[str]]) -> None:
    try:
        found.set_result([str(address[0]) for *_, address in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)])
    except Exception as error:
        found.set_exception(error)


def _is_numeric(host: str) -> bool:
    try:
        return bool(ipaddress.ip_address(host))
    except ValueError:
        return False

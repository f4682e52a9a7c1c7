"""The connections to one outside. Each has a thread, so a handler that blocks does not make an attempt miss its timeout.

A request that gets no response may have arrived, also on a kept connection. So it is never sent again here, and a connection
is used again only on request, and only where that is unlikely to put a call in doubt:

* Its last response was read to the end, and nothing has come since.
* It has been idle only for a moment, since a gateway may drop it without a word.
* No kept connection has failed lately. Some servers close each connection without saying so.
* No new connection waits long for its first response. Some servers serve only a few at a time, and a kept one holds up the rest.
"""

import contextlib
import math
import queue
import socket
import ssl
import threading
import time
from collections.abc import Callable
from http.client import HTTPConnection
from typing import Literal, Protocol

IDLE_MAX = 0.2
# A new connection that has no response after so many seconds may be waiting behind a kept one.
HELD_UP_AFTER = 0.5
# For so many seconds after a kept connection has failed, each attempt gets a new one.
DISTRUST = 600.0

Condition = Literal["reusable", "spent", "broken"]


class Work(Protocol):
    def run(self, connection: HTTPConnection) -> Condition: ...

    def end(self) -> None:
        """Is called when the connection is free for the next work."""


class Connections:
    """There are at most as many as attempts were under way at once."""

    def __init__(self, make: Callable[[], HTTPConnection], *, are_kept: bool) -> None:
        self._make, self._are_kept = make, are_kept
        # The new connections that wait for their first responses, and since when.
        self._unanswered: dict[HTTPConnection, float] = {}
        # The idle threads with their inboxes, the latest last. Whoever takes one out decides what it does next.
        self._idle: dict[threading.Thread, queue.SimpleQueue[Work]] = {}
        self._distrusted_until = -math.inf

    def begin(self, work: Work) -> None:
        """Raises `RuntimeError` if no thread can be started."""
        with contextlib.suppress(KeyError):
            thread, inbox = self._idle.popitem()
            # A fork leaves the threads behind.
            if thread.is_alive():
                return inbox.put(work)
        threading.Thread(target=self._serve, args=(self._make(), work), name="dacapo-call", daemon=True).start()

    def _serve(self, connection: HTTPConnection, work: Work) -> None:
        thread, inbox = threading.current_thread(), queue.SimpleQueue[Work]()
        with contextlib.closing(connection):
            while True:
                self._run(connection, work)
                self._idle[thread], idle_since = inbox, time.monotonic()
                work.end()
                try:
                    work = inbox.get(timeout=IDLE_MAX)
                except queue.Empty:
                    if self._idle.pop(thread, None):
                        return
                    work = inbox.get()
                if connection.sock and not self._may_reuse(connection.sock, idle_since):
                    connection.close()

    def _run(self, connection: HTTPConnection, work: Work) -> None:
        was_kept = connection.sock is not None
        if not was_kept:
            self._unanswered[connection] = time.monotonic()
        try:
            condition = work.run(connection)
        finally:
            self._unanswered.pop(connection, None)
        if condition == "broken" and was_kept:
            self._distrusted_until = time.monotonic() + DISTRUST
        if condition != "reusable" or not self._are_kept or self._is_any_held_up():
            connection.close()

    def _is_any_held_up(self) -> bool:
        # Other threads change the original.
        oldest = min(self._unanswered.copy().values(), default=math.inf)
        return time.monotonic() >= oldest + HELD_UP_AFTER

    def _may_reuse(self, kept: socket.socket, idle_since: float) -> bool:
        return self._distrusted_until < time.monotonic() < idle_since + IDLE_MAX and _is_silent(kept)


def _is_silent(kept: socket.socket) -> bool:
    """Whether the other side has neither closed it nor sent anything."""
    try:
        kept.setblocking(False)
        kept.recv(1)
    except OSError as error:
        return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
    return False

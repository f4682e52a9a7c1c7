"""Publishing and reading."""

import contextlib
import os
import ssl
from collections.abc import AsyncGenerator, Iterable, Mapping
from typing import Literal, Self, get_args

from . import step_report
from .changes import Change, changes
from .client import Client
from .errors import log
from .events import Event, History, Mark, NewEvent, Receipt, listed
from .exact import Numbers
from .guards import Guards, note_read_of_events
from .link import origin
from .wire import Settings


class Bus:
    """A connection to a bus that outlasts its restarts. Use it with `async with`, or call `start` and `stop`.

    `address` may name several buses, with commas; its default is `DACAPO_BUS`, and that of `token` is `DACAPO_TOKEN`. `source`
    says who publishes. A call raises `Unanswered` after `timeout` seconds. With `numbers="decimal"` every number in the data of
    events is read as a `Decimal`; otherwise only one that a float would change.
    """

    def __init__(
        self,
        address: str | None = None,
        *,
        source: str = "python",
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        numbers: Numbers = "native",
    ) -> None:
        if numbers not in get_args(Numbers):
            raise ValueError(f'numbers cannot be read as {numbers!r}; choose "native" or "decimal"')
        address = address or os.environ.get("DACAPO_BUS") or "http://127.0.0.1:7171"
        token = (token or os.environ.get("DACAPO_TOKEN", "")).strip()
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._bus_client = self._new_bus_client(source, Settings([origin(it) for it in address.split(",")], headers, tls, timeout, numbers))

    async def start(self) -> None:
        """Begins to connect."""
        if (former := self._bus_client).is_spent:
            self._bus_client = self._new_bus_client(former.source, former.settings)
            await former.stop()
        await self._bus_client.start()

    async def stop(self) -> None:
        """Ends the connection, and the calls and streams that use it. `start` makes a new one."""
        await self._bus_client.stop()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def publish(self, *events: NewEvent, guards: Mapping[str, int] | None = None) -> list[Receipt]:
        """Publishes all events or none. `guards` are keys that were only read, with the versions that they must still have."""
        step_report.published(self._bus_client.source, events)
        async with self._bus_client.in_time():
            return await self._bus_client.publish(events, Guards(guards or {}))

    async def read(self, key: str, *, after: int = 0, types: Iterable[str] = ()) -> History:
        """The events of a key after a version, of these types or of all."""
        note_read_of_events()
        async with self._bus_client.in_time():
            return await self._bus_client.read(key, after, listed(types))

    async def query(
        self,
        *,
        key: str | None = None,
        types: Iterable[str] = (),
        correlation: str | None = None,
        source: str | None = None,
        id: str | None = None,
        order: Literal["asc", "desc"] = "asc",
    ) -> AsyncGenerator[Event, None]:
        """The events in the log for which all conditions hold."""
        note_read_of_events()
        given = {"key": key, "type": listed(types), "correlation": correlation, "source": source, "id": id, "order": order, "limit": 1000}
        if empty := next((name for name, value in given.items() if value == ""), None):
            log.warning("a query with an empty %s finds nothing; give None for no condition", empty)
            return
        while True:
            async with self._bus_client.in_time():
                events, given["cursor"] = await self._bus_client.query({name: value for name, value in given.items() if value is not None})
            for event in events:
                yield event
            if given["cursor"] is None:
                return

    async def follow(self, *, types: Iterable[str] = (), after: Event | None = None, live: bool = True) -> AsyncGenerator[Event, None]:
        """The log from its beginning or after an event, without gap or overlap; with `live`, also what comes later.

        It waits for the bus however long that is away, and raises `LogReplaced` if the last event is not there any more.
        """
        note_read_of_events()
        async with contextlib.aclosing(self._bus_client.follow(listed(types), Mark.of(after) if after else None, live)) as events:
            async for event in events:
                yield event

    def changes(self, *, types: Iterable[str] = (), after: str | None = None, live: bool = True) -> AsyncGenerator[Change, None]:
        """Follows the log for a read model: events of these types, forgotten persons, and a replaced log.

        Commit the `checkpoint` of each change together with its rows, and give it as `after` at the next start. It ends at `stop`.
        """
        note_read_of_events()
        return changes(self._bus_client, listed(types), after, live)

    def _new_bus_client(self, source: str, settings: Settings) -> Client:
        return Client(source, settings)

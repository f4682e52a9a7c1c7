"""Publishing and reading."""

import asyncio
import contextlib
import os
import ssl
import urllib.error
import urllib.request
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping, Sequence
from http.client import HTTPException
from typing import Literal, Self
from urllib.parse import urlencode

from . import exact
from .errors import BusError, Inconsistent, LogReplaced, Refused, Unanswered
from .events import Event, Frame, History, NewEvent, Receipt
from .link import Link, Lost, answer, log


class Bus:
    """A connection to a bus that outlasts its restarts. Use it with `async with`, or call `start` and `stop`.

    `address` may name several buses, with commas; its default is `DACAPO_BUS`, and that of `token` is `DACAPO_TOKEN`. `source`
    says who publishes. A call raises `Unanswered` after `timeout` seconds.
    """

    def __init__(
        self,
        address: str | None = None,
        *,
        source: str = "python",
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
    ) -> None:
        address = address or os.environ.get("DACAPO_BUS") or "http://127.0.0.1:7171"
        token = (token or os.environ.get("DACAPO_TOKEN", "")).strip()
        self._link = Link(address, token, tls, greet=self._greet, hear=self._hear, lose=self._lose)
        self._source, self._timeout = source, timeout
        self._running: asyncio.Task[None] | None = None
        self._resumed = asyncio.Event()
        # The latest event that was seen, and how often the log was found without it.
        self._latest: Event | None = None
        self._replacements = 0

    async def start(self) -> None:
        """Begins to connect."""
        self._running = self._running or asyncio.create_task(self._link.run())
        await asyncio.sleep(0)

    async def stop(self) -> None:
        """Ends the connection for good."""
        if self._running:
            self._running.cancel()
            await asyncio.wait([self._running])

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def publish(self, *events: NewEvent, guards: Mapping[str, int] | None = None) -> list[Receipt]:
        """Publishes all events or none. `guards` are keys that were only read, with the versions that they must still have."""
        frame = {"kind": "publish", "events": [event.to_frame(self._source) for event in events], "guards": guard_frames(guards or {})}
        rests_on_log, replacements = bool(guards) or any(event.expectation is not None for event in events), self._replacements
        async with self._in_time():
            while True:
                await self._link.usable()
                if rests_on_log and replacements != self._replacements:
                    raise LogReplaced()
                resumed = self._resumed
                with contextlib.suppress(Lost):
                    match receipts := (await self._link.ask(frame))["receipts"]:
                        case [{"status": "throttled"}, *_]:
                            await resumed.wait()
                        case [{"status": "inconsistent", "key": key, "head": head}, *_]:
                            raise Inconsistent(key, head)
                        case [{"status": "refused", "reason": reason, "message": message}, *_]:
                            raise Refused(reason, message)
                        case _:
                            return [Receipt(it["position"], it["version"], it["status"] == "duplicate") for it in receipts]

    async def read(self, key: str, *, after: int = 0, types: Iterable[str] = ()) -> History:
        """The events of a key after a version, of these types or of all."""
        wanted = list(types)
        async with self._in_time():
            while True:
                await self._link.usable()
                with contextlib.suppress(Lost):
                    return await self._read(key, after, wanted)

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
        given = {"key": key, "type": list(types), "correlation": correlation, "source": source, "id": id, "order": order, "limit": 1000}
        while True:
            page = await self._get(f"/v1/events?{urlencode({name: value for name, value in given.items() if value}, doseq=True)}")
            for event in page["events"]:
                yield Event.of_frame(event)
            if page["next_place"] is None:
                return
            given["cursor"] = page["next_place"]

    async def follow(self, *, types: Iterable[str] = (), after: Event | None = None, live: bool = True) -> AsyncGenerator[Event, None]:
        """The log from its beginning or after an event, without gap or overlap; with `live`, also what comes later.

        It waits for the bus however long that is away, and raises `LogReplaced` if the last event is not there any more.
        """
        wanted = list(types)
        while True:
            await self._link.usable()
            with contextlib.suppress(Lost):
                if after and not await self._has(after):
                    raise LogReplaced()
                await self._link.usable()
                rebuild = {"kind": "rebuild", "after": after.position if after else 0, "types": wanted, "follow": live, "credit": 2}
                number, pages = self._link.request(rebuild)
                try:
                    while (page := await answer(pages))["kind"] == "events" or live:
                        for after in self._seen(page):
                            yield after
                        if page["kind"] == "events":
                            self._link.send({"kind": "credit", "request": number, "credit": 1})
                    return
                finally:
                    self._link.send({"kind": "credit", "request": number, "credit": 0})
                    self._link.forget(number)

    async def _read(self, key: str, after: int, types: list[str]) -> History:
        """Reads over the present connection, so that all pages are of one log."""
        events: list[Event] = []
        while True:
            page = await self._link.ask({"kind": "read", "what": {"key": {"key": key, "after": after, "types": types}}})
            events += self._seen(page)
            if not page.get("more"):
                return History(events, next((head["version"] for head in page.get("heads", ())), 0))
            after = events[-1].version

    def _seen(self, page: Frame) -> list[Event]:
        events = [Event.of_frame(event) for event in page.get("events", ())]
        if events and (not self._latest or events[-1].position > self._latest.position):
            self._latest = events[-1]
        return events

    async def _has(self, event: Event) -> bool:
        page = await self._link.ask({"kind": "read", "what": {"key": {"key": event.key, "after": event.version - 1}}})
        found = [(it["id"], it["position"], it["time"]) for it in page.get("events", ())[:1]]
        return found == [(event.id, event.position, event.time)]

    async def _get(self, target: str) -> Frame:
        def get() -> bytes:
            request = urllib.request.Request(self._link.address + target, headers=self._link.headers)
            with urllib.request.urlopen(request, timeout=self._link.silence_max, context=self._link.tls) as response:
                return bytes(response.read())

        async with self._in_time():
            while True:
                # The link knows which bus leads.
                await self._link.usable()
                try:
                    return dict(exact.loads(await asyncio.to_thread(get)))
                except urllib.error.HTTPError as error:
                    if error.code == 409:
                        raise LogReplaced() from error
                    if error.code < 500 and error.code != 429:
                        problem = exact.loads(error.read())
                        raise Refused(problem["type"].rpartition(":")[2], f"{problem['detail']}; {problem['help']}") from error
                except (OSError, HTTPException) as error:
                    self._link.trouble = str(error)
                await asyncio.sleep(0.1)

    @contextlib.asynccontextmanager
    async def _in_time(self) -> AsyncIterator[None]:
        if not self._running:
            raise BusError("this client was not started; use `async with`, or call `start`")
        try:
            async with asyncio.timeout(self._timeout):
                yield
        except TimeoutError:
            raise Unanswered(f"no answer from the bus at {self._link.address} in {self._timeout} s: {self._link.trouble}") from None

    async def _greet(self) -> None:
        if self._latest and not await self._has(self._latest):
            log.warning("the bus at %s has another log than before", self._link.address)
            self._latest, self._replacements = None, self._replacements + 1

    def _hear(self, frame: Frame) -> None:
        if frame["kind"] == "resume":
            self._resume()

    def _lose(self) -> None:
        self._resume()

    def _resume(self) -> None:
        self._resumed.set()
        self._resumed = asyncio.Event()


def guard_frames(guards: Mapping[str, int]) -> Sequence[Frame]:
    return [{"key": key, "version": version} for key, version in guards.items()]

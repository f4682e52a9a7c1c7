"""A client from its start to its stop: it publishes and reads, and knows whether the log is still the same."""

import asyncio
import contextlib
import itertools
import os
import urllib.error
import urllib.request
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from http.client import HTTPException
from typing import TypeVar
from urllib.parse import quote, urlencode

from . import exact
from .errors import BusError, Inconsistent, LogReplaced, Lost, Refused, Unanswered, log
from .events import Draft, Event, Frame, History, Mark, NewEvent, Receipt, is_name
from .guards import Guards
from .invalid_keys import InvalidKey
from .link import FINAL, Busy, Link, answer, refusal
from .queries import Queries
from .read_window import ReadWindow
from .wire import MESSAGE_BYTES, SILENCE_MAX, Settings, is_loopback

T = TypeVar("T")
# Is told up to where a reader has taken a stream of the present connection, and whether the log ended there.
Progress = Callable[[int, bool], None]
# The keys whose states a call still waits for, in order.
AwaitedKeys = dict[str, None]

# An error names so many of those.
KEYS_NAMED_MAX = 3
BEYOND_ALL_VERSIONS = 1 << 62


@dataclass(slots=True)
class Page:
    """Events of a key, its version, whether more events follow, and where the log ended."""

    events: list[Event]
    head: int
    has_more: bool
    position: int


class Client:
    def __init__(self, source: str, settings: Settings) -> None:
        self.source, self.settings = source, settings
        self.link = Link(settings, hello=self._hello, greet=self._greet, hear=self._hear, lose=self._lose)
        self.running: asyncio.Task[None] | None = None
        # How often the log was found without the latest event that was seen.
        self.replacements = 0
        # How many calls the program has made. Each may have brought it values.
        self.calls = 0
        self._latest: Mark | None = None
        self._resumed = asyncio.Event()
        self._reads = ReadWindow()
        self._pid, self._is_stopping = 0, False
        # Whether its service is stopping, and may outlast this connection.
        self._awaits_couriers = False
        self._openers: dict[bool, urllib.request.OpenerDirector] = {}
        self._queries: Queries | None = None

    @property
    def is_inherited(self) -> bool:
        """Whether it belongs to a loop that is closed, or to the process that forked this one."""
        return bool(self.running and (self._pid != os.getpid() or self.running.get_loop().is_closed()))

    @property
    def is_spent(self) -> bool:
        """Whether a start needs a new client."""
        return self._is_stopping or self._has_ended

    @property
    def _has_ended(self) -> bool:
        return self.is_inherited or bool(self.running and self.running.done())

    def connect(self) -> None:
        self.running, self._pid = asyncio.create_task(self.link.run()), os.getpid()

    async def start(self) -> None:
        if not self.running:
            self.connect()
        await asyncio.sleep(0)

    async def stop(self) -> None:
        if self.running and not self._has_ended:
            self._is_stopping = True
            self.running.cancel()
            await asyncio.wait([self.running])

    @contextlib.asynccontextmanager
    async def in_time(self, awaited: Collection[str] = ()) -> AsyncIterator[None]:
        if not self.running or self._pid != os.getpid():
            raise BusError("this client was not started in this process; use `async with`, or call `start`")
        self.calls += 1
        try:
            async with asyncio.timeout(self.settings.timeout) as limit:
                yield
        except TimeoutError:
            if not limit.expired():
                raise
            raise self._too_late(awaited) from None
        except BusError as error:
            if error is not self.link.failure or not (self.link.was_closed and self._awaits_couriers):
                raise
            # A caller that tries again at once must not keep the couriers from ending.
            await asyncio.sleep(0.01)
            raise Unanswered(f"{self.source} is stopping; repeat the request") from None

    async def repeated(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Makes an attempt over each connection, until one is answered."""
        while True:
            if not self.link.is_usable:
                await self.link.usable()
            try:
                return await attempt()
            except Lost:
                continue

    async def publish(
        self, events: Sequence[NewEvent | Draft], guards: Guards, check: Callable[[], None] = lambda: None, *, is_well_formed: bool = False
    ) -> list[Receipt]:
        """`check` runs before each attempt, and raises if the events must not be sent any more."""
        frame = {"kind": "publish", "events": [event.to_frame(self.source) for event in events], **guards.to_frame()}
        rests_on_log, replacements = bool(guards.versions) or any(event.expectation is not None for event in events), self.replacements

        async def attempt() -> list[Receipt]:
            check()
            if rests_on_log and replacements != self.replacements:
                raise LogReplaced()
            resumed = self._resumed
            match receipts := (await self.link.ask(frame, is_well_formed=is_well_formed))["receipts"]:
                case [{"status": "throttled"}, *_]:
                    await resumed.wait()
                    raise Busy()
                case [{"status": "inconsistent", "key": key, "head": head}, *_]:
                    raise Inconsistent(key, head)
                case [{"status": "refused", "reason": reason, "message": message}, *_]:
                    raise Refused(reason, message)
            return [Receipt(it["position"], it["version"], it["status"] == "duplicate") for it in receipts]

        return await self.repeated(attempt)

    async def page(self, key: str, after: int, types: Sequence[str]) -> Page:
        """Reads over the present connection."""
        if not is_name(key):
            raise InvalidKey(key)
        wire = self.link.wire
        is_well_formed = type(after) is int and 0 <= after <= BEYOND_ALL_VERSIONS and all(map(is_name, types))
        async with self._reads:
            if wire is not self.link.wire:
                raise Lost()
            frame = {"kind": "read", "what": {"key": {"key": key, "after": after, "types": list(types)}}}
            page = await self.link.ask(frame, is_well_formed=is_well_formed)
            self._reads.note(page[MESSAGE_BYTES])
        head = next((head["version"] for head in page.get("heads", ())), 0)
        return Page([self.seen(event) for event in page.get("events", ())], head, page.get("more", False), page["position"])

    async def read(self, key: str, after: int = 0, types: Sequence[str] = ()) -> History:
        async def attempt() -> History:
            events: list[Event] = []
            while True:
                page = await self.page(key, events[-1].version if events else after, types)
                events += page.events
                if not page.has_more:
                    return History(events, page.head)

        return await self.repeated(attempt)

    async def query(self, conditions: Frame) -> tuple[list[Event], str | None]:
        """A page, and the cursor of the next."""
        target = f"/v1/events?{urlencode(conditions, doseq=True)}"
        page = await self.repeated(lambda: self._get(target))
        return [self._event(event) for event in page["events"]], page["next_place"]

    async def event(self, id: str) -> Event | None:
        target = f"/v1/events?id={quote(id)}"
        page = await self.repeated(lambda: self._get_small(target))
        return self._event(page["events"][0]) if page["events"] else None

    async def follow(self, types: Sequence[str], after: Mark | None, live: bool, progress: Progress | None = None) -> AsyncGenerator[Event, None]:
        has_waited = False
        while True:
            await self.link.usable()
            number = 0
            try:
                if after and not await self._has(after):
                    raise LogReplaced()
                rebuild = {"kind": "rebuild", "after": after.position if after else 0, "types": types, "follow": live, "credit": 2}
                number, pages = self.link.request(rebuild)
                wire = self.link.wire
                while (page := await answer(pages))["kind"] == "events" or live:
                    for frame in page.get("events", ()):
                        # What a slow reader has left of a former connection may be of a former log.
                        if wire is not self.link.wire:
                            raise Lost()
                        after = Mark.of(event := self.seen(frame))
                        yield event
                        if progress and wire is self.link.wire:
                            progress(event.position, False)
                    if page["kind"] == "events":
                        if progress and wire is self.link.wire:
                            progress(page["position"], not page.get("more"))
                        self.link.send({"kind": "credit", "request": number, "credit": 1})
                return
            except Busy as why:
                if not has_waited:
                    log.warning("a follower waits: %s", why)
                has_waited = True
            except Lost:
                pass
            finally:
                if number:
                    self.link.send({"kind": "credit", "request": number, "credit": 0})
                    self.link.forget(number)

    async def catch_up(self) -> int:
        """Waits until all has arrived that the bus sent before it read the last frame. A ping could overtake that.

        Returns where the log ends.
        """
        page = await self.link.ask({"kind": "read", "what": {"key": {"key": self.source, "after": BEYOND_ALL_VERSIONS}}})
        return int(page["position"])

    def seen(self, frame: Frame) -> Event:
        """An event that came over the present connection."""
        event = self._event(frame)
        if not self._latest or event.position > self._latest.position:
            self._latest = Mark.of(event)
        return event

    def _too_late(self, awaited: Collection[str]) -> Unanswered:
        link, seconds = self.link, self.settings.timeout
        if not awaited:
            return Unanswered(f"no response from the bus at {link.address} in {seconds} s: {link.trouble}")
        keys, more = ", ".join(itertools.islice(awaited, KEYS_NAMED_MAX)), len(awaited) - KEYS_NAMED_MAX
        keys += f" and {more} more" if more > 0 else ""
        why = "repeat the request, or read fewer keys" if link.is_usable else f"no response from the bus at {link.address}: {link.trouble}"
        return Unanswered(f"after {seconds} s, {self.source} still waits for the states of {keys}; {why}")

    def _event(self, frame: Frame) -> Event:
        frame["data"] = exact.as_data(frame.get("data"), self.settings.numbers)
        return Event.of_frame(frame)

    async def _has(self, mark: Mark) -> bool:
        page = await self.link.ask({"kind": "read", "what": {"key": {"key": mark.key, "after": mark.version - 1}}})
        return [Mark.of(Event.of_frame(event)) for event in page.get("events", ())[:1]] == [mark]

    def _query_headers(self) -> dict[str, str]:
        # The link knows which bus leads. If that has just become a standby, it must not answer from behind.
        return self.settings.headers | ({"Dacapo-Min-Position": str(self._latest.position)} if self._latest else {})

    async def _get_small(self, target: str) -> Frame:
        self._queries = self._queries or Queries(self.link.address, self.settings.tls)
        body = await self._queries.get(target, self._query_headers())
        if body is not None:
            return dict(exact.loads(body, self.settings.numbers))
        # Another bus may lead by now.
        await self.link.usable()
        return await self._get(target)

    async def _get(self, target: str) -> Frame:
        request, opener = urllib.request.Request(self.link.address + target, headers=self._query_headers()), self._opener()

        def get() -> tuple[int, bytes]:
            try:
                response = opener.open(request, timeout=SILENCE_MAX)
            except urllib.error.HTTPError as error:
                response = error
            with response:
                return response.status, response.read()

        try:
            status, body = await asyncio.to_thread(get)
        except (OSError, HTTPException) as error:
            self.link.trouble = str(error)
        else:
            if status == 200:
                return dict(exact.loads(body, self.settings.numbers))
            if status == 409:
                raise LogReplaced()
            if status < 500 and status != 429:
                raise _problem(status, body)
        await asyncio.sleep(0.1)
        raise Lost()

    def _opener(self) -> urllib.request.OpenerDirector:
        if (is_direct := is_loopback(self.link.address)) not in self._openers:
            proxies = urllib.request.ProxyHandler({} if is_direct else None)
            self._openers[is_direct] = urllib.request.build_opener(proxies, urllib.request.HTTPSHandler(context=self.settings.tls))
        return self._openers[is_direct]

    def _hello(self) -> Frame | None:
        return None

    async def _greet(self) -> None:
        if self._latest and not await self._has(self._latest):
            log.warning("the bus at %s has another log than before", self.link.address)
            self._latest, self.replacements = None, self.replacements + 1

    def _hear(self, frame: Frame) -> None:
        match frame["kind"]:
            case "pong":
                pass
            case "resume":
                self._resume()
            case "closing":
                raise Lost(frame["reason"])
            case "error":
                raise refusal(frame) if frame["code"] in FINAL else Lost(refusal(frame))
            case kind:
                log.warning("the bus has sent a frame of the kind %s, which this client does not expect; upgrade the client", kind)

    def _lose(self) -> None:
        if self._queries:
            self._queries.close()
            self._queries = None
        self._resume()

    def _resume(self) -> None:
        self._resumed.set()
        self._resumed = asyncio.Event()


def _problem(status: int, body: bytes) -> Refused:
    try:
        problem = exact.loads(body)
        return Refused(problem["type"].rpartition(":")[2], f"{problem['detail']}; {problem['help']}")
    except (ValueError, LookupError, TypeError):
        return Refused("unknown", f"a query got {status} from something that is no bus; let proxies pass on all of /v1")

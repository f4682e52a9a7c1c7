"""The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of."""

import asyncio
import contextlib
import itertools
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic
from weakref import WeakValueDictionary

from .client import Client, Page
from .definition import Definition
from .dropped_types import DroppedTypes
from .errors import LogReplaced, log
from .events import Event
from .fold_report import FoldReport
from .step import Known as Known
from .step import S as S

KEYS_MAX = 100_000


@dataclass(slots=True)
class _Entry(Known[S]):
    head: int = 0
    """The key has this version or a later one."""
    changed: int = 0
    """The latest version that is known to be of a folded type."""
    seen: int = 0
    """That of the last event that it has taken in. Later versions were only told as heads."""
    asked: int = 0
    """When the latest read began that reached the key's end."""
    is_doubted: bool = False


class Skips:
    """The events that administrators let a service do without."""

    def __init__(self, client: Client) -> None:
        self.positions: set[int] = set()
        self._client = client

    async def refresh(self) -> bool:
        """Returns whether there are new ones."""
        count = len(self.positions)
        skips = await self._client.read(f"$service/{self._client.source}", types=["$Skipped", "$UnreadableSkipped"])
        self.positions = {int(event.data["position"]) for event in skips.events if "position" in event.data}
        return len(self.positions) != count


class States(Generic[S]):
    def __init__(self, definition: Definition[S], client: Client, skips: Skips, dropped: DroppedTypes) -> None:
        # It grows at each forgetting, and whenever all states are dropped or doubted. What was read before that must not be used.
        self.generation = 0
        self.report: FoldReport | None = None
        self._definition, self._client, self._skips, self._dropped = definition, client, skips, dropped
        self._entries: OrderedDict[str, _Entry[S]] = OrderedDict()
        self._reading: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._clock = itertools.count(1)
        self._forgetting = 0

    def counted_types(self) -> list[str]:
        """The types whose events change a state, or end it."""
        return [*self._definition.folds, *sorted(self._dropped.types)]

    async def current(self, key: str) -> Known[S]:
        """It has all events that were in the log when it was asked for."""
        now = next(self._clock)
        return await self._fetch(key, lambda it: it.asked > now)

    async def cached(self, key: str) -> Known[S]:
        """It may be stale; the bus then answers the completion with a conflict."""
        now = next(self._clock)
        return await self._fetch(key, lambda it: it.asked > now or it.version >= it.head and not it.is_doubted)

    async def at(self, event: Event) -> Known[S]:
        """Up to and with this event. A cache that is asked so is asked in no other way, since no fold can be undone."""
        if (entry := self._entries.get(event.key)) and entry.version > event.version:
            self._drop(event.key)
        return await self._fetch(event.key, lambda it: it.version >= event.version, until=event.version)

    def is_past(self, key: str, version: int, is_whole: bool) -> bool:
        """Whether a key is known to have a later event of a folded type, or of any type if it `is_whole`."""
        if not (entry := self._entries.get(key)):
            return False
        return (max(entry.version, entry.head) if is_whole else entry.changed) > version

    def is_between(self, key: str, previous: int, version: int) -> bool:
        """Whether a key's state is at hand, has the version `previous`, and lacks this one."""
        entry = self._entries.get(key)
        return entry is not None and previous <= entry.version < version

    def pass_over(self, key: str, version: int) -> None:
        """Takes a state to a version up to which no event is folded."""
        self._entries[key].version = version

    def offer(self, event: Event, previous: int, how: str = "live") -> None:
        """Applies an event, unless its key's state lacks the one before it, which has the version `previous`."""
        entry = self._entries.get(event.key)
        if self._definition.folds and (entry.version if entry else 0) >= previous:
            self._apply(self._entry(event.key), event, how)
        self.moved(event.key, event.version, event.type)

    def moved(self, key: str, head: int, type: str | None = None) -> None:
        """`type` is that of the event at this head, if it is known."""
        if entry := self._entries.get(key):
            entry.head = max(entry.head, head)
            if type in self._definition.folds:
                entry.changed = max(entry.changed, head)

    def doubt(self, key: str) -> None:
        """Has a state compared with the log before its next use."""
        if entry := self._entries.get(key):
            entry.is_doubted = True

    def doubt_all(self) -> None:
        """Keeps what was folded, and takes the heads back: a restore may undo those and still leave every event that was seen."""
        self.generation += 1
        for entry in self._entries.values():
            entry.version = entry.head = entry.changed = entry.seen
            entry.asked, entry.is_doubted = 0, True

    def clear(self, forgetting: int, keys: list[str] | None = None) -> None:
        """Drops the states of these keys, or all. `forgetting` is the position of the latest one that new states will obey."""
        if keys is None:
            if self.report and self._entries:
                self.report.dropped(None)
            self._entries.clear()
        for key in keys or ():
            if key in self._entries:
                self._drop(key)
        self.generation, self._forgetting = self.generation + 1, forgetting

    async def rebuild(self) -> None:
        """Folds the whole log. If states are dropped meanwhile, it begins again."""
        generation = None
        # It would not see the events of dropped types.
        while self._definition.folds and not self._dropped.types and generation != self.generation:
            await self._client.repeated(self._client.catch_up)
            generation, previous = self.generation, dict[str, int]()
            with contextlib.suppress(LogReplaced):
                async with contextlib.aclosing(self._client.follow(list(self._definition.folds), None, live=False)) as events:
                    async for event in events:
                        if generation != self.generation:
                            break
                        if event.key in previous or len(previous) < KEYS_MAX:
                            self._rebuild_with(event, previous.get(event.key, 0))
                            previous[event.key] = event.version

    def _rebuild_with(self, event: Event, previous: int) -> None:
        try:
            self.offer(event, previous, "rebuilt")
        except Exception:
            log.exception("%s cannot fold %s of %s", self._definition.name, event.type, event.key)

    async def _fetch(self, key: str, suffices: Callable[[_Entry[S]], bool], until: int | None = None) -> Known[S]:
        self._definition.demand_states()
        if not ((entry := self._entries.get(key)) and suffices(entry)):
            # One read of a key at a time: those who wait may find that it was enough for them, too.
            async with self._reading.setdefault(key, asyncio.Lock()):
                while not ((entry := self._entries.get(key)) and suffices(entry)):
                    await self._client.repeated(lambda: self._read_on(key, until))
        self._entries.move_to_end(key)
        return entry

    async def _read_on(self, key: str, until: int | None) -> None:
        before, generation, asked = self._entries.get(key), self.generation, next(self._clock)
        page = await self._client.page(key, before.version if before else 0, self.counted_types())
        if generation != self.generation or before and before is not self._entries.get(key):
            return
        if until and page.head < until:
            raise LogReplaced()
        try:
            self._take(self._entry(key), page, asked, until or page.head)
        except Exception:
            if not await self._skips.refresh():
                raise

    def _take(self, entry: _Entry[S], page: Page, asked: int, until: int) -> None:
        entry.head = max(entry.head, page.head)
        for event in page.events:
            if event.version <= until:
                self._apply(entry, event, "hydrated")
        if not page.has_more or page.events and page.events[-1].version >= until:
            entry.version, entry.asked, entry.is_doubted = max(entry.version, until), asked, False

    def _apply(self, entry: _Entry[S], event: Event, how: str) -> None:
        if event.version <= entry.version:
            return
        if event.type in self._dropped.types and event.position not in self._skips.positions:
            self._drop(event.key)
            raise self._dropped.refusal(event)
        if fold := self._definition.folds.get(event.type):
            try:
                entry.state = fold(entry.state, self._definition.formed(event))
            except BaseException as error:
                if not isinstance(error, Exception) or event.position not in self._skips.positions:
                    self._drop(event.key)
                    raise
            entry.changed = max(entry.changed, event.version)
            if self.report:
                self.report.applied(event, entry.version, how, self._forgetting, entry.state, fold)
        entry.version = entry.seen = event.version

    def _entry(self, key: str) -> _Entry[S]:
        if key not in self._entries:
            self._entries[key] = _Entry(self._definition.initial())
        self._entries.move_to_end(key)
        if len(self._entries) > KEYS_MAX:
            self._drop(next(iter(self._entries)))
        return self._entries[key]

    def _drop(self, key: str) -> None:
        del self._entries[key]
        if self.report:
            self.report.dropped(key)

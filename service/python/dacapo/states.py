"""The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of.

A state weighs as much as the events that were folded into it. Whenever that has doubled, the state is measured, and weighs no more than
it has. So a small state with a long history stays light, and measuring costs about as much as folding.
"""

import asyncio
import contextlib
import itertools
from collections import OrderedDict
from collections.abc import Callable, Container
from dataclasses import dataclass
from typing import Generic
from weakref import WeakValueDictionary

from .client import Client, Page
from .copies import Uncopyable
from .definition import Definition
from .dropped_types import DroppedTypes
from .errors import LogReplaced, log
from .events import Event
from .fold_report import FoldReport
from .sizes import size_of
from .snapshots import NOT_COPIED, Snapshot
from .step import Known as Known
from .step import S as S

KEYS_MAX = 100_000
# An instance has two caches. With its deliveries and reads, it stays under 512 MiB.
STATES_BYTES_MAX = 64 << 20
# Without these, a huge state would be folded again after each use of another.
KEPT_WHATEVER_SIZE = 8
# A lighter state is not worth measuring.
MEASURED_FROM_BYTES = 1024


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
    weight: int = 0
    measured_at: int = MEASURED_FROM_BYTES
    """The weight at which it is measured next."""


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
        self.definition, self._client, self._skips, self._dropped = definition, client, skips, dropped
        self._entries: OrderedDict[str, _Entry[S]] = OrderedDict()
        self._reading: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._clock = itertools.count(1)
        self._forgetting = self._weight = 0
        self._snapshots: list[Snapshot[S]] = []
        # The latest end of the log that a page has told of.
        self._end = 0
        self._has_warned_of_copies = False

    def counted_types(self) -> list[str]:
        """The types whose events change a state, or end it."""
        return [*self.definition.folds, *sorted(self._dropped.types)]

    async def current(self, key: str) -> Known[S]:
        """It has all events that were in the log when it was asked for."""
        now = next(self._clock)
        return await self._fetch(key, lambda it: it.asked > now)

    async def cached(self, key: str) -> Known[S]:
        """It may be stale; the bus then answers the completion with a conflict."""
        now = next(self._clock)
        return await self._fetch(key, lambda it: it.asked > now or it.version >= it.head and not it.is_doubted)

    async def at(self, key: str, version: int) -> Known[S]:
        """Up to and with this version. A cache that is asked so is asked in no other way, since no fold can be undone."""
        if (entry := self._entries.get(key)) and entry.version > version:
            self._drop(key)
        return await self._fetch(key, lambda it: it.version >= version, until=version)

    async def private_state(self, key: str, known: Known[S]) -> S:
        """A state that only the caller has. It is of the version that `known` has at the call."""
        try:
            return known.private_state()
        except Uncopyable as why:
            if not self._has_warned_of_copies:
                self._has_warned_of_copies = True
                advice = "keep only data in it, or read it by `step.state_without_copy`"
                log.warning("a state of %s cannot be copied (%s), so each read folds it anew, which is slow; %s", self.definition.name, why, advice)
        return await self._fold_anew(key, known.version)

    def open_snapshot(self, keys: Container[str] | None) -> Snapshot[S]:
        """It watches these keys, or all, until it is closed."""
        self._snapshots.append(snapshot := Snapshot[S](keys))
        return snapshot

    def close_snapshot(self, snapshot: Snapshot[S]) -> None:
        if not snapshot.is_void:
            snapshot.is_void = True
            self._snapshots.remove(snapshot)

    async def locate(self, snapshot: Snapshot[S]) -> None:
        """Gives a new snapshot its position."""
        self.definition.demand_states()
        if snapshot.position is None:
            end = await self._client.repeated(self._client.catch_up)
            # A later page may have overtaken that response.
            snapshot.position = max(end, self._end)

    async def on_snapshot(self, snapshot: Snapshot[S], key: str) -> Known[S] | None:
        """A state that no fold changes. None if the snapshot is void."""
        if snapshot.is_void or (position := snapshot.position) is None:
            return None
        if not (known := snapshot.kept.get(key)):
            entry = await self._fetch(key, lambda it: it.through >= position or key in snapshot.kept or snapshot.is_void)
            known = snapshot.kept.get(key) or snapshot.keep(key, entry)
        if known.state is NOT_COPIED and not snapshot.is_void:
            known.state = await self._fold_anew(key, known.version)
        return None if snapshot.is_void else known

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
        """Applies an event, unless its key's state lacks the one before it, which has the version `previous`, or a snapshot holds it."""
        entry = self._entries.get(event.key)
        is_held = self._snapshots and any(it.position is None and it.watches(event.key) for it in self._snapshots)
        if self.definition.folds and (entry.version if entry else 0) >= previous and not is_held:
            self._apply(self._entry(event.key), event, how)
        self.moved(event.key, event.version, event.type)

    def moved(self, key: str, head: int, type: str | None = None) -> None:
        """`type` is that of the event at this head, if it is known."""
        if entry := self._entries.get(key):
            entry.head = max(entry.head, head)
            if type in self.definition.folds:
                entry.changed = max(entry.changed, head)

    def doubt(self, key: str) -> None:
        """Has a state compared with the log before its next use."""
        if entry := self._entries.get(key):
            entry.is_doubted = True

    def doubt_all(self) -> None:
        """Keeps what was folded, and takes the heads back: a restore may undo those and still leave every event that was seen."""
        self._next_generation()
        self._end = 0
        for entry in self._entries.values():
            entry.version = entry.head = entry.changed = entry.seen
            entry.asked, entry.through, entry.is_doubted = 0, 0, True

    def clear(self, forgetting: int, keys: list[str] | None = None) -> None:
        """Drops the states of these keys, or all. `forgetting` is the position of the latest one that new states will obey."""
        if keys is None:
            if self.report and self._entries:
                self.report.dropped(None)
            self._entries.clear()
            self._weight = 0
        for key in keys or ():
            if key in self._entries:
                self._drop(key)
        self._forgetting = forgetting
        self._next_generation()

    async def rebuild(self) -> None:
        """Folds the whole log. If states are dropped meanwhile, it begins again."""
        generation = None
        # It would not see the events of dropped types.
        while self.definition.folds and not self._dropped.types and generation != self.generation:
            await self._client.repeated(self._client.catch_up)
            generation, previous = self.generation, dict[str, int]()
            with contextlib.suppress(LogReplaced):
                async with contextlib.aclosing(self._client.follow(list(self.definition.folds), None, live=False)) as events:
                    async for event in events:
                        if generation != self.generation:
                            break
                        if event.key in previous or len(previous) < KEYS_MAX:
                            self._rebuild_with(event, previous.get(event.key, 0))
                            previous[event.key] = event.version

    def _next_generation(self) -> None:
        self.generation += 1
        while self._snapshots:
            self._snapshots.pop().is_void = True

    async def _fold_anew(self, key: str, version: int) -> S:
        if version == 0:
            return self.definition.new_state()
        return (await States(self.definition, self._client, self._skips, self._dropped).at(key, version)).state

    def _rebuild_with(self, event: Event, previous: int) -> None:
        try:
            self.offer(event, previous, "rebuilt")
        except Exception:
            log.exception("%s cannot fold %s of %s", self.definition.name, event.type, event.key)

    async def _fetch(self, key: str, suffices: Callable[[_Entry[S]], bool], until: int | None = None) -> Known[S]:
        self.definition.demand_states()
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
        entry.head, self._end = max(entry.head, page.head), max(self._end, page.position)
        for event in page.events:
            if event.version <= until:
                self._apply(entry, event, "hydrated")
        if not page.has_more or page.events and page.events[-1].version >= until:
            entry.version, entry.asked, entry.is_doubted = max(entry.version, until), asked, False
        if not page.has_more:
            entry.through = max(entry.through, page.position)

    def _apply(self, entry: _Entry[S], event: Event, how: str) -> None:
        if event.version <= entry.version:
            return
        if event.type in self._dropped.types and event.position not in self._skips.positions:
            self._drop(event.key)
            raise self._dropped.refusal(event)
        if fold := self.definition.folds.get(event.type):
            for snapshot in self._snapshots:
                snapshot.before_fold(event.key, event.position, entry, entry.weight)
            entry.since = event.position
            try:
                entry.state = fold(entry.state, self.definition.formed(event))
            except BaseException as error:
                if not isinstance(error, Exception) or event.position not in self._skips.positions:
                    self._drop(event.key)
                    raise
            entry.changed = max(entry.changed, event.version)
            if self.report:
                self.report.applied(event, entry.version, how, self._forgetting, entry.state, fold)
            self._weigh(entry, event)
        entry.version = entry.seen = event.version

    def _entry(self, key: str) -> _Entry[S]:
        if key not in self._entries:
            self._entries[key] = _Entry(self.definition.new_state())
            self._make_room(key)
        self._entries.move_to_end(key)
        return self._entries[key]

    def _weigh(self, entry: _Entry[S], folded: Event) -> None:
        weight = entry.weight + size_of(folded.data) + sum(map(len, folded.attributes.values())) + len(folded.id)
        if weight >= entry.measured_at:
            weight = size_of(entry.state, weight)
            entry.measured_at = max(2 * weight, weight + MEASURED_FROM_BYTES)
        self._weight, entry.weight = self._weight + weight - entry.weight, weight
        self._make_room(folded.key)

    def _make_room(self, in_use: str) -> None:
        """Drops the states that were used longest ago. One that is being read stays, or its read would never end."""
        while len(self._entries) > KEYS_MAX or (self._weight > STATES_BYTES_MAX and len(self._entries) > KEPT_WHATEVER_SIZE):
            if not (oldest := next((key for key in self._entries if key != in_use and key not in self._reading), None)):
                return
            self._drop(oldest)

    def _drop(self, key: str) -> None:
        self._weight -= self._entries.pop(key).weight
        if self.report:
            self.report.dropped(key)

"""Sees to it that all states that a step reads hold at one position of the log.

A step first runs on the cache. The bus checks the guarded states of a step that commits. The others must share a position with them.
If that is not known, all are read again at one position. If one differs there, the step runs again on that snapshot, which serves any key.
"""

import asyncio
from collections.abc import Awaitable, Callable, Container, Iterable
from typing import Generic

from .client import AwaitedKeys
from .recorded_reads import RecordedReads
from .snapshots import Snapshot
from .states import States
from .step import Known, S, Step

# Half of the reads that a client has in flight, so that a wide read does not hold up all others.
KEYS_AT_ONCE = 64


class Reads(Generic[S]):
    """Those of one run of a step. After its end, they are no longer noted, and get current states."""

    def __init__(self, states: States[S], awaited: AwaitedKeys, snapshot: Snapshot[S] | None = None) -> None:
        self.states, self.awaited, self.snapshot = states, awaited, snapshot
        self.has_ended = False
        # It is there while a campaign may run the step again.
        self.recorded: RecordedReads[S] | None = None
        self._generation = states.generation
        # Each key's first read, and its `since` then.
        self._first: dict[str, tuple[Known[S], int]] = {}
        self._never_guarded: set[str] = set()
        # The run may have seen two states of one key.
        self._has_changed = False

    @property
    def _is_lost(self) -> bool:
        return self._has_changed and not self.has_ended

    def current(self, key: str) -> Awaitable[Known[S]]:
        # A run that cannot count any more only shows its keys, so it need not wait for each of them.
        return self._one(key, self.states.cached if self._is_lost and key not in self._first else self.states.current)

    def cached(self, key: str) -> Awaitable[Known[S]]:
        return self._one(key, self.states.cached)

    def unguarded(self, key: str) -> Awaitable[Known[S]]:
        self._never_guarded.add(key)
        return self.current(key)

    async def together(self, keys: list[str]) -> list[Known[S]]:
        """States at one position, which no fold changes."""
        if self.recorded and (replayed := self.recorded.replay(keys)):
            return replayed
        found = await self._all_on(self.snapshot, keys) if self.snapshot else None
        while found is None:
            snapshot = self.states.open_snapshot(set(keys))
            try:
                found = await self._all_on(snapshot, keys)
            finally:
                self.states.close_snapshot(snapshot)
            for known in (found or {}).values():
                known.is_private = True
        return [self._note(key, found[key]) for key in keys]

    def record(self) -> RecordedReads[S]:
        """Keeps the states that are read from now on, for a second run."""
        self.recorded = RecordedReads()
        return self.recorded

    def end(self) -> None:
        """To be called when the step's function has ended. A fold may have changed a state in its hands until now."""
        self.has_ended = True
        self._look_for_changes()

    async def have_held(self, guarded: Container[str]) -> bool:
        """Whether the run counts. If not, `snapshot` is the one for the next run."""
        unguarded = [key for key in self._first if key not in guarded or key in self._never_guarded]
        if len(self._first) < 2 or not unguarded:
            return True
        if self.are_unchanged() and self._share_position(unguarded):
            return True
        self.close()
        self.snapshot = self.states.open_snapshot(None)
        found = await self._all_on(self.snapshot, self._first)
        return found is not None and self.are_unchanged() and all(found[key].since == since for key, (_, since) in self._first.items())

    def are_unchanged(self) -> bool:
        """Whether the run has seen one state of each key, and none that was dropped meanwhile."""
        return not self._has_changed and self._generation == self.states.generation

    def close(self) -> None:
        if self.snapshot:
            self.states.close_snapshot(self.snapshot)

    def _look_for_changes(self) -> None:
        self._has_changed = self._has_changed or any(known.since != since for known, since in self._first.values())

    def _share_position(self, unguarded: list[str]) -> bool:
        """A guarded state holds up to the commit. `through` counts only while its state is the one that was read."""
        newest = max(since for _, since in self._first.values())
        return all(known.since == since and newest <= known.through for known, since in map(self._first.__getitem__, unguarded))

    async def _one(self, key: str, from_cache: Callable[[str], Awaitable[Known[S]]]) -> Known[S]:
        if self.recorded and (replayed := self.recorded.replay([key])):
            return replayed[0]
        self.awaited[key] = None
        try:
            known = await self.states.on_snapshot(self.snapshot, key) if self.snapshot else None
            known = known or await from_cache(key)
        except Exception:
            self.awaited.pop(key, None)
            raise
        self.awaited.pop(key, None)
        return self._note(key, known)

    def _note(self, key: str, known: Known[S]) -> Known[S]:
        if self.has_ended:
            return known
        if first := self._first.get(key):
            self._has_changed |= first[1] != known.since
        else:
            self._first[key] = known, known.since
            # At each power of two, so that all looks together cost no more than the reads.
            if len(self._first) > 2 and len(self._first).bit_count() == 1:
                self._look_for_changes()
        return self.recorded.record(key, known) if self.recorded else known

    async def _all_on(self, snapshot: Snapshot[S], keys: Iterable[str]) -> dict[str, Known[S]] | None:
        """None if the snapshot has become void."""
        wanted, found = dict.fromkeys(keys), dict[str, Known[S]]()
        left = iter(wanted)

        async def read_on() -> None:
            for key in left:
                if not (known := await self.states.on_snapshot(snapshot, key)):
                    return
                found[key] = known
                self.awaited.pop(key, None)

        self.awaited.update(wanted)
        await self.states.locate(snapshot)
        readers = [asyncio.create_task(read_on()) for _ in range(min(KEYS_AT_ONCE, len(wanted)))]
        try:
            await asyncio.gather(*readers)
        finally:
            for reader in readers:
                reader.cancel()
        return None if snapshot.is_void else found


async def run_at_one_position(states: States[S], awaited: AwaitedKeys, run: Callable[[Reads[S]], Awaitable[Step[S]]]) -> Step[S]:
    """Returns the first run that counts, or raises what that raises."""
    reads = Reads(states, awaited)
    try:
        while True:
            try:
                step = await run(reads)
            except Exception:
                # A function that has not ended has run out of time.
                if not reads.has_ended or await reads.have_held(guarded=()):
                    raise
            else:
                if await reads.have_held(step._read):
                    return step
            reads = Reads(states, awaited, reads.snapshot)
    finally:
        reads.close()

"""Steps of one instance take turns on the keys that they share, so that they do not make each other fail again and again.

A step first runs freely, which shows its keys. Then it queues at all of them at once, so no two wait for each other. If what it
has read is stale by its turn, it runs again while the others wait. Turns only save work: the bus judges every commit.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, Self

from .client import AwaitedKeys, Client
from .reads import Reads, run_at_one_position
from .states import States
from .step import S, Step

READS, WRITES = 1, 2
# A run that takes this much longer than twice the one before it loses its turn: it may hang, or wait for one who waits for it.
LAPSE_AFTER = 1.0
# The run in its turn from which a step has the other queues paused. Decisions yield later, since somebody waits for them.
HANDLERS_YIELD_AT, DECISIONS_YIELD_AT = 2, 4
# After so many runs a step queues anew. Other writers may keep it failing for ever, and it must not hold up its keys for so long.
RUNS_IN_TURN_MAX = 8
# After so many runs a step is sent even if it is known to be stale. The bus then counts its conflicts, and tells of them.
QUIET_RUNS_MAX = 3


class _Ticket:
    def __init__(self, uses: dict[str, int]) -> None:
        self.uses, self.awaited, self.granted = uses, set(uses), asyncio.Event()


class Turns:
    """A queue for each key. Neighbours that only read it, or only write it, have their turns together."""

    def __init__(self, yields_at: int = HANDLERS_YIELD_AT) -> None:
        self.yields_at = yields_at
        self._queues: dict[str, list[_Ticket]] = {}
        self._paused_for: set[_Ticket] = set()

    def join(self, uses: dict[str, int]) -> _Ticket:
        ticket = _Ticket(uses)
        for key in uses:
            self._queues.setdefault(key, []).append(ticket)
            self._grant(key, len(self._queues[key]) - 1)
        return ticket

    def leave(self, ticket: _Ticket) -> None:
        for key in ticket.uses:
            queue = self._queues[key]
            del queue[place := queue.index(ticket)]
            self._grant(key, place)
            if not queue:
                del self._queues[key]

    def pause(self, rival: _Ticket) -> None:
        """Grants no further turn on the keys of a ticket of other queues."""
        self._paused_for.add(rival)

    def resume(self, rival: _Ticket) -> None:
        if rival in self._paused_for:
            self._paused_for.remove(rival)
            for key in rival.uses:
                self._grant(key, 0)

    def _grant(self, key: str, start: int) -> None:
        if any(key in rival.uses for rival in self._paused_for):
            return
        queue = self._queues.get(key, [])
        for place in range(start, len(queue)):
            ticket, ahead = queue[place], queue[place - 1]
            is_shared = key not in ahead.awaited and ahead.uses[key] == ticket.uses[key] != READS | WRITES
            if key not in ticket.awaited or not (place == 0 or is_shared):
                return
            ticket.awaited.remove(key)
            if not ticket.awaited:
                ticket.granted.set()


class Turn(Generic[S]):
    """The place of one delivery or decision, which it keeps over its runs until its commit is answered.

    `rivals` are other queues for the same keys. If it keeps failing in its own turn, they pause for it.
    """

    def __init__(self, turns: Turns, states: States[S], client: Client, rivals: Turns) -> None:
        self._turns, self._states, self._client, self._rivals = turns, states, client, rivals
        self._ticket: _Ticket | None = None
        self._has_strayed, self._took, self._runs, self._runs_in_turn = False, 0.0, 0, 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._leave()

    async def step(self, run: Callable[[Reads[S]], Awaitable[Step[S]]], awaited: AwaitedKeys | None = None) -> Step[S]:
        """Runs until a step has its turn, and nothing is known against it. Send that at once."""
        loop, states = asyncio.get_running_loop(), self._states
        while True:
            generation, calls, began = states.generation, self._client.calls, loop.time()
            if self._runs_in_turn == RUNS_IN_TURN_MAX:
                self._leave()
            if self._ticket:
                self._runs_in_turn += 1
                if self._runs_in_turn == self._rivals.yields_at:
                    self._rivals.pause(self._ticket)
            lapse = self._ticket and loop.call_later(LAPSE_AFTER + 2 * self._took, self._leave)
            try:
                step = await run_at_one_position(states, {} if awaited is None else awaited, run)
            finally:
                if lapse:
                    lapse.cancel()
            self._took = loop.time() - began
            # It may also have read through its service, without a guard.
            has_read = step._has_seen_states or bool(step._events) and calls != self._client.calls
            await self._queue_for(step)
            await self._client.link.hear_notices()
            is_void = has_read and generation != states.generation
            is_stale = any(states.is_past(key, version, step._reach.is_whole) for key, version in step._read.items())
            self._runs += 1
            if not is_void and (not is_stale or self._runs > QUIET_RUNS_MAX):
                return step

    async def _queue_for(self, step: Step[S]) -> None:
        uses = dict.fromkeys(step._read, READS)
        for event in step._events:
            uses[event.key] = uses.get(event.key, 0) | WRITES
        if ticket := self._ticket:
            if all(ticket.uses.get(key, 0) & use == use for key, use in uses.items()):
                return
            # A new state often leads to other keys, such as that of the next invoice. That gets one try in this turn.
            if not self._has_strayed:
                self._has_strayed = True
                return
        self._leave()
        if uses:
            self._ticket, self._has_strayed = self._turns.join(uses), False
            await self._ticket.granted.wait()

    def _leave(self) -> None:
        if self._ticket:
            self._turns.leave(self._ticket)
            self._rivals.resume(self._ticket)
        self._ticket, self._runs_in_turn = None, 0

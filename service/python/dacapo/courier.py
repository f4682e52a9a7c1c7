"""Makes the calls of one service to one outside.

To the bus it is a service of its own, which completes the delivery of a requested call with the outcome. Between attempts it
pauses the delivery at the bus. So an outside that is down fails no handler, parks no key, and takes no place from other keys.

Only attempts and the pauses after them use up a call's deadline. The bus adds to the delivered `deadline_ms` what the call has
waited there, and the courier adds the wait for its turn.
"""

import asyncio
import contextlib
import math
import random
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any, Self

from . import calls, ids, key_lifetime
from .answered import Answered
from .broken_bodies import BrokenBodies
from .bus_clock import BusClock, is_from_old_bus
from .call_keys import PLACE
from .calls import Outcome
from .client import BEYOND_ALL_VERSIONS
from .definition import Definition
from .doubt import BusPast, Doubt, is_final
from .errors import BusError, Lost, Refused, log
from .events import Event, Frame, Mark
from .instance import Instance, Options
from .key_lifetime import FOR_EVER, KEY_FORGOTTEN, LIFETIME_MISSING, Histories
from .lanes import Delivery, Pause
from .outside import Outside, Reply
from .pace import Pace
from .reads import Reads
from .recall import GiveBack, Recall
from .side_tasks import detached_context
from .step import Step
from .turns import Turn
from .wire import GIVE_BACK, PAUSES_GRANTED, Settings

PAUSE_FIRST, PAUSE_MAX = 0.2, 30.0
# The longest `Retry-After` that a held call obeys, since no deadline bounds it.
HELD_PAUSE_MAX = 600.0
# A courier that is asked to end waits so long for its open attempts. Kubernetes kills after 30 s by default.
DRAIN_MAX = 20.0
# If the earlier calls of a key are not read by then, a refusal is in doubt.
READ_MAX = 5.0
# The most credit that a bus gives by default.
ATTEMPTS_KEPT_MAX = 1024
# Beyond so many calls, the progress of one is derived from its next delivery, as after a restart.
PROGRESS_KEPT_MAX = 16_384


@dataclass(slots=True)
class _Progress:
    """How far a call has come. Times are on the monotonic clock."""

    committed: float
    failures: int
    deadline_ms: float = 0
    """Counts from the commit, and includes the time in which no attempt could be made."""
    last_failure: str = ""
    not_before: float = -math.inf
    """What `Retry-After` has asked for. A bus that restarts ends a pause early."""
    held_for: float = 0
    """From the commit to the end of its last wait for credentials, or for a provider that has processed nothing. The deadline is so much later."""
    doubt: Doubt = field(default_factory=Doubt)
    broken_bodies: BrokenBodies = field(default_factory=BrokenBodies)
    earlier: list[float] | None = None
    """The times of the calls that it repeats, by the bus's clock. None unless they were read."""
    has_delayed_response: bool = False

    def left(self, limit_ms: float) -> float:
        """The seconds until a limit that counts from the commit."""
        return self.committed + float(limit_ms) / 1000 - time.monotonic()

    def to_deadline(self) -> float:
        return self.left(self.deadline_ms) + self.held_for

    def pause(self, seconds: float, why: str) -> Pause:
        return Pause(math.ceil(seconds * 1000), why, is_untried=self.doubt.is_untried)

    def next_pause(self) -> float:
        return min(PAUSE_FIRST * 2.0 ** min(self.failures - 1, 20), PAUSE_MAX) * random.uniform(0.5, 1)

    def expired(self) -> Outcome:
        last = f"; last: {self.last_failure}" if self.last_failure else ""
        return Outcome(error=f"expired, so it is not sent; an earlier attempt may have taken effect{last}")


def _has_own_key(call: Event) -> bool:
    return PLACE not in call.attributes and bool(call.data["call"]["request"].get("idempotency_key"))


class _CourierStep(Step[None]):
    """A courier awaits all that it begins, so its step saves the cost of looking for other work."""

    async def _run(self, decision: Callable[[Self], Any]) -> object:
        return await decision(self)


class Courier(Instance[None]):
    def __init__(self, name: str, outside: Outside, options: Options, settings: Settings) -> None:
        definition = Definition(name, lambda: None, handlers={ids.CALL_REQUESTED + name: self._answer})
        credit = max(options.credit, outside.at_once or 0)
        options = replace(options, credit=credit, start="beginning", rebuild=False, handling_max=None, drain_max=DRAIN_MAX, retry_parked=False)
        # As decimals, the numbers in `about` come back as they were written.
        super().__init__(definition, options, replace(settings, numbers="decimal"))
        self._outside, self._pace = outside, Pace(outside.rate, outside.at_once)
        self._connections = outside.connections()
        # The latest attempt of each call outlasts its delivery, since the event may come again.
        self._attempts: dict[Mark, asyncio.Task[Reply | None]] = {}
        self._progress: dict[Mark, _Progress] = {}
        self._bus_past, self._recall = BusPast(), Recall()
        self._bus_clock, self._histories, self._answered = BusClock(), Histories(self.page), Answered(self)

    def connect(self) -> None:
        if self._outside.key_lifetime is None:
            log.warning(key_lifetime.line_to_add(self._outside.name))
        super().connect()

    async def stop(self) -> None:
        self._recall.leave()
        try:
            await super().stop()
        finally:
            while self._attempts:
                self._attempts.popitem()[1].cancel()
            self._connections.close()

    def _hello(self) -> Frame:
        notes = {"notes_attempts": True} if self._outside.key_lifetime == 0 else {}
        return super()._hello() | {"pauses": True, "courier": True} | notes

    async def _greet(self) -> None:
        replacements = self.replacements
        try:
            await super()._greet()
        finally:
            if self.replacements != replacements:
                self._bus_past.note_restore()

    async def _drained(self) -> None:
        await self._recall.last_delivery()
        await super()._drained()

    def _hear(self, frame: Frame) -> None:
        if frame.get("request") == GIVE_BACK:
            return self._recall.note_request()
        if frame["kind"] == "welcome":
            self._bus_past.note_welcome(frame)
        if frame["kind"] == "deliver":
            self._note_delivery(frame["event"])
        elif frame["kind"] in ("welcome", "events"):
            # The log may be another, or have lost personal values.
            self._histories, self._answered = Histories(self.page), Answered(self)
        if frame.get("request") == PAUSES_GRANTED:
            self._bus_past.inherited = frame["position"]
        else:
            super()._hear(frame)

    def _note_delivery(self, call: Frame) -> None:
        attributes = call.get("attributes", {})
        if is_from_old_bus(attributes):
            why = "the bus is older than 0.8.0, since it delivered a call without its time"
            raise Refused("bus_too_old", f"the courier {self.source} cannot make calls: {why}; upgrade the bus, then start this service again")
        self._bus_clock.hear(call["position"], attributes)
        self._recall.note_delivery()
        if self._is_stopping:
            # A new session has the credit of its `hello`.
            self.link.send({"kind": "credit", "credit": 0})

    async def _handle(self, delivery: Delivery) -> None:
        self._progress_of(delivery.event).doubt.note_delivery(delivery, self._bus_past)
        await super()._handle(delivery)
        self._attempts.pop(mark := Mark.of(delivery.event), None)
        self._progress.pop(mark, None)

    def _step_for(self, event: Event, turn: Turn[None]) -> Awaitable[Step[None]]:
        """A courier reads no state and runs no handler of the user. So its step needs no turn, and no task of its own."""
        reads = Reads(self.states, {})
        return _CourierStep(self.source, reads.cached, reads.together)._take(lambda step: self._answer(event, step), self._answer, event)

    def _event(self, frame: Frame) -> Event:
        """Whole numbers are exact as they are, and only other ones need to be decimals."""
        return Event.of_frame(frame)

    async def _answer(self, event: Event, step: Step[None]) -> None:
        if await self._answered.has(event):
            return
        progress = self._progress_of(event)
        progress.deadline_ms = max(progress.deadline_ms, float(event.data["call"]["deadline_ms"]))
        outcome = await self._outcome_of(event, progress)
        if progress.doubt.is_in_doubt(outcome.status):
            outcome = replace(outcome, in_doubt=True)
        if outcome.status and not outcome.succeeded:
            effect = "may have taken effect" if outcome.in_doubt else "is refused"
            log.warning("a call of %s for %s ends with status %d, and %s", self.source, event.key, outcome.status, effect)
        step.emit(event.data["answer"], event.key, calls.answered(event.data, outcome))

    async def _outcome_of(self, event: Event, progress: _Progress) -> Outcome:
        try:
            return progress.broken_bodies.response(await self._call(event, progress))
        except (GiveBack, Pause) as interruption:
            if progress.broken_bodies.first:
                return progress.broken_bodies.first
            if isinstance(interruption, Pause):
                raise
        raise progress.pause(0, "")

    async def _call(self, event: Event, progress: _Progress) -> Outcome:
        mark, call = Mark.of(event), event.data["call"]
        is_forgotten = any(it and not it.startswith("call.about") for it in event.attributes.get("forgotten", "").split(","))
        while mark in self._attempts or not is_forgotten:
            if (early := progress.not_before - time.monotonic()) > 0:
                await self._pause(progress, early, progress.last_failure)
            if mark not in self._attempts:
                await self._read_earlier_calls(event, progress)
            has_turn = mark in self._attempts or await self._has_turn(call, progress)
            if has_turn and mark not in self._attempts and self._is_key_forgotten(event, progress):
                return await self._end_unsent(event, progress)
            if not has_turn or not (reply := await asyncio.shield(self._attempts.get(mark) or self._begin(event, progress))):
                log.error("a call of %s for %s has expired", self.source, event.key)
                return progress.expired()
            # Either clock ends the retries: the monotonic one stands still while a machine sleeps.
            progress.committed = min(progress.committed, time.monotonic() - self._age(event))
            outcome = reply.outcome
            progress.doubt.note_reply(call, reply)
            lacks_body = progress.broken_bodies.asks_again(call, reply, self._outside.key_lifetime)
            if not lacks_body and await self._is_last(event, progress, reply):
                # The body may repeat the values.
                return Outcome(outcome.status, error="its personal values were forgotten") if is_forgotten else outcome
            self._attempts.pop(mark, None)
            progress.failures += 1
            progress.last_failure = f"status {outcome.status}" if outcome.status else str(outcome.error)
            if lacks_body:
                progress.last_failure += f", but {outcome.error}"
            if not is_forgotten and (last := await self._wait_to_repeat(event, progress, reply)):
                return last
        return Outcome(error="its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect")

    async def _has_turn(self, call: Frame, progress: _Progress) -> bool:
        """Waits for it, unless the call expires first."""
        began, within = time.monotonic(), progress.left(call.get("expiry_ms", math.inf))
        if not self._pace.has_limit:
            self._recall.check()
            return within > 0
        async with self._recall.interrupting():
            has_turn = await self._pace.admits(within)
        progress.deadline_ms += (time.monotonic() - began) * 1000
        return has_turn

    async def _read_earlier_calls(self, event: Event, progress: _Progress) -> None:
        if (self._outside.key_lifetime or 0) >= FOR_EVER or progress.earlier is not None or progress.doubt.is_asked_again is False:
            return
        if not _has_own_key(event):
            return
        history = await self.repeated(lambda: self._histories.of(event))
        progress.earlier = history.before(event)

    def _is_key_forgotten(self, event: Event, progress: _Progress) -> bool:
        """Gives the call back instead, if only the own clock says that it is too late for an attempt."""
        now, lifetime = self._bus_clock.now(), self._outside.key_lifetime or 0
        first = key_lifetime.first_possible_effect(event, progress.doubt.may_have_acted, progress.earlier or [])
        forgotten_at = first + key_lifetime.usable_part(lifetime, event)
        expires_at = event.time / 1e6 + float(event.data["call"].get("expiry_ms", math.inf)) / 1000
        if now < min(forgotten_at, expires_at) <= self._bus_clock.at_the_latest():
            self._bus_clock.ask_again(event.position)
            raise progress.pause(0, "the courier asks for the bus's time")
        return forgotten_at <= now < expires_at

    async def _end_unsent(self, event: Event, progress: _Progress) -> Outcome:
        if progress.broken_bodies.first:
            return progress.broken_bodies.first
        if self._outside.key_lifetime is None:
            progress.failures += 1
            raise progress.pause(progress.next_pause(), LIFETIME_MISSING)
        left = key_lifetime.response_delay(event, len(progress.earlier or [])) - self._age(event)
        if left > 0 and not progress.has_delayed_response:
            progress.has_delayed_response = True
            await self._pause(progress, left, KEY_FORGOTTEN)
        log.error("a call of %s for %s is %s", self.source, event.key, KEY_FORGOTTEN)
        return Outcome(error=f"{KEY_FORGOTTEN}; an earlier attempt may have taken effect")

    async def _is_last(self, event: Event, progress: _Progress, reply: Reply) -> bool:
        """Whether the status of this reply is the call's response."""
        call, status, doubt = event.data["call"], reply.outcome.status, progress.doubt
        if self._outside.holds(reply) or not is_final(call, status):
            return False
        if doubt.depends_on_earlier_calls(status):
            doubt.is_asked_again = await self._is_asked_again(event)
        if doubt.retries_conflict(status):
            # The outside may be busy with an earlier attempt.
            longest_pause = min(PAUSE_FIRST * 2.0 ** min(progress.failures, 20), PAUSE_MAX)
            expires_first = progress.left(call.get("expiry_ms", math.inf)) <= max(longest_pause, reply.retry_after)
            return expires_first or progress.to_deadline() <= reply.retry_after
        return True

    async def _is_asked_again(self, event: Event) -> bool:
        request = event.data["call"]["request"]
        if not request:
            # It was forgotten, so nobody can tell.
            return True
        if not (key := request.get("idempotency_key")):
            return False
        with contextlib.suppress(TimeoutError, BusError, Lost):
            async with asyncio.timeout(READ_MAX):
                return (await self._histories.of(event)).may_have_used(key, before=event.version)
        return True

    async def _wait_to_repeat(self, event: Event, progress: _Progress, reply: Reply) -> Outcome | None:
        """Returns the outcome instead, if there can be no other attempt."""
        call, why, at_least = event.data["call"], progress.last_failure, reply.retry_after
        to_deadline, to_expiry = progress.to_deadline(), progress.left(call.get("expiry_ms", math.inf))
        if is_held := self._outside.holds(reply):
            why = progress.last_failure = f"{why}, held until the credentials work"
            at_least = min(at_least, HELD_PAUSE_MAX)
        if is_held or self._renews_deadline(event, reply):
            wait = max(progress.next_pause(), at_least)
            progress.held_for = time.monotonic() + wait - progress.committed
        elif to_deadline <= at_least and progress.deadline_ms < call.get("expiry_ms", math.inf):
            log.error("a call of %s for %s failed, and its deadline allows no other attempt: %s", self.source, event.key, why)
            return Outcome(error=f"no final answer before the deadline; last: {why}")
        else:
            wait = max(min(progress.next_pause(), to_deadline), at_least)
        if to_expiry <= wait:
            log.error("a call of %s for %s failed, and expires before its next attempt: %s", self.source, event.key, why)
            return progress.expired()
        log.warning("a call of %s for %s failed, and is repeated in %d ms: %s", self.source, event.key, wait * 1000, why)
        progress.not_before = time.monotonic() + at_least
        await self._pause(progress, wait, why)
        return None

    def _renews_deadline(self, event: Event, reply: Reply) -> bool:
        """An attempt that cannot have acted uses up no default deadline, for up to 30 days."""
        is_unprocessed = reply.outcome.status in (425, 429) or reply.sent != "perhaps"
        is_in_time = (self._age(event) + reply.retry_after) * 1000 < calls.WAIT_MS_MAX
        return is_unprocessed and calls.has_default_deadline(event) and is_in_time

    async def _pause(self, progress: _Progress, seconds: float, why: str) -> None:
        if not progress.broken_bodies.first:
            raise progress.pause(seconds, why)
        async with self._recall.interrupting():
            await asyncio.sleep(seconds)

    def _progress_of(self, event: Event) -> _Progress:
        if (mark := Mark.of(event)) not in self._progress:
            if len(self._progress) >= PROGRESS_KEPT_MAX:
                del self._progress[next(iter(self._progress))]
            # If the wall clock is wrong, the deadline is still between now and its whole length.
            self._progress[mark] = _Progress(time.monotonic() - self._age(event), 0)
        progress = self._progress[mark]
        progress.failures = max(progress.failures, self._lanes.attempt(event) - 1)
        return progress

    def _begin(self, event: Event, progress: _Progress) -> asyncio.Task[Reply | None]:
        calls.check(event.data)
        if len(self._attempts) >= ATTEMPTS_KEPT_MAX:
            oldest = next(iter(self._attempts))
            del self._attempts[oldest]
            if oldest in self._progress:
                self._progress[oldest].doubt.may_have_acted = True
        attempt = self._attempts[Mark.of(event)] = asyncio.create_task(self._attempt(event, progress), context=detached_context())
        self._pace.count(attempt)
        return attempt

    async def _attempt(self, event: Event, progress: _Progress) -> Reply | None:
        """None if the call has expired by either clock: the monotonic one stands still while a machine sleeps."""
        call = event.data["call"]
        if self._outside.key_lifetime == 0 and not await self._is_written_down(event):
            return Reply(Outcome(error="the bus has not written the attempt down"), "no")
        expiry_ms = float(call.get("expiry_ms", math.inf))
        if progress.left(expiry_ms) <= 0 or self._age(event) * 1000 >= expiry_ms:
            return None
        key = call["request"].get("idempotency_key") or event.attributes.get(ids.FACT) or ids.digest(event.id, seeds=(1, 2))
        headers = calls.with_trace(call["request"].get("headers", {}), event.attributes)
        request = call["request"] | {"idempotency_key": key, "headers": headers}
        return await self._outside.attempt(self._connections, event, request, float(call["timeout_ms"]) / 1000)

    async def _is_written_down(self, event: Event) -> bool:
        """The bus responds to a read when the note is durable. Before that, it takes the delivery back if it was not ours any more."""
        if not (delivery := self._lanes.delivery_of(event)):
            return False
        self.link.send(delivery.frame("extend") | {"attempts": True})
        try:
            await self.page(event.key, BEYOND_ALL_VERSIONS, ())
        except (Lost, BusError):
            return False
        return self._lanes.delivery_of(event) is delivery

    def _age(self, event: Event) -> float:
        return max(0, self._bus_clock.now() - event.time / 1e6)

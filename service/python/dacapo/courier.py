"""Makes the calls of one service to one outside.

To the bus it is a service of its own, which completes the delivery of a requested call with the outcome. Between attempts it
pauses the delivery at the bus. So an outside that is down fails no handler, parks no key, and takes no place from other keys.
A bus of 0.2.0 has no pauses, and the courier then keeps the delivery.
"""

import asyncio
import math
import random
import time
from dataclasses import dataclass, replace

from . import calls, ids
from .calls import Outcome
from .definition import Definition
from .errors import log
from .events import Event, Frame, Mark
from .instance import Instance, Options
from .lanes import Delivery, Pause
from .outside import Outside
from .pace import Pace
from .step import Step
from .wire import PAUSES_GRANTED, Settings

PAUSE_FIRST, PAUSE_MAX = 0.2, 30.0
# A courier that is asked to end waits so long for answers, so that a release seldom repeats a call.
DRAIN_MAX = 2.0
# The most credit that a bus gives by default.
ATTEMPTS_KEPT_MAX = 1024
# Beyond so many calls, the progress of one is derived from its next delivery, as after a restart.
PROGRESS_KEPT_MAX = 16_384


@dataclass(slots=True)
class _Progress:
    """How far a call has come. Times are on the monotonic clock."""

    committed: float
    failures: int
    last_failure: str = ""
    not_before: float = -math.inf
    """What `Retry-After` has asked for. A bus that restarts ends a pause early."""

    def left(self, limit_ms: float) -> float:
        """The seconds until a limit that counts from the commit."""
        return self.committed + float(limit_ms) / 1000 - time.monotonic()

    def next_pause(self) -> float:
        return min(PAUSE_FIRST * 2.0 ** min(self.failures - 1, 20), PAUSE_MAX) * random.uniform(0.5, 1)

    def expired(self) -> Outcome:
        last = f"; last: {self.last_failure}" if self.last_failure else ""
        return Outcome(error=f"expired, so it is not sent; an earlier attempt may have taken effect{last}")


class Courier(Instance[None]):
    def __init__(self, name: str, outside: Outside, options: Options, settings: Settings) -> None:
        definition = Definition(name, lambda: None, handlers={ids.CALL_REQUESTED + name: self._answer})
        credit = max(options.credit, outside.at_once or 0)
        options = replace(options, credit=credit, start="beginning", rebuild=False, handling_max=None, drain_max=DRAIN_MAX)
        # As decimals, the numbers in `about` come back as they were written.
        super().__init__(definition, options, replace(settings, numbers="decimal"))
        self._outside, self._pace = outside, Pace(outside.rate, outside.at_once)
        # The latest attempt of each call outlasts its delivery, since the event may come again.
        self._attempts: dict[Mark, asyncio.Task[tuple[Outcome, float] | None]] = {}
        self._progress: dict[Mark, _Progress] = {}
        self._may_pause = False

    async def stop(self) -> None:
        try:
            await super().stop()
        finally:
            while self._attempts:
                self._attempts.popitem()[1].cancel()

    def _hello(self) -> Frame:
        return super()._hello() | {"pauses": True}

    def _hear(self, frame: Frame) -> None:
        if frame.get("request") == PAUSES_GRANTED:
            self._may_pause = True
        else:
            super()._hear(frame)

    def _lose(self) -> None:
        super()._lose()
        self._may_pause = False

    async def _handle(self, delivery: Delivery) -> None:
        await super()._handle(delivery)
        self._attempts.pop(Mark.of(delivery.event), None)
        self._progress.pop(Mark.of(delivery.event), None)

    async def _answer(self, event: Event, step: Step[None]) -> None:
        # In a log that was imported, calls have their answers and no completions.
        answers = await self.read(event.key, event.version, [event.data["answer"]])
        if any(answer.causation == event.id and answer.source == self.source for answer in answers.events):
            return
        step.emit(event.data["answer"], event.key, calls.answered(event.data, await self._call(event, event.data["call"])))

    async def _call(self, event: Event, call: Frame) -> Outcome:
        mark, progress = Mark.of(event), self._progress_of(event)
        is_forgotten = any(it and not it.startswith("call.about") for it in event.attributes.get("forgotten", "").split(","))
        while mark in self._attempts or not is_forgotten:
            if (early := progress.not_before - time.monotonic()) > 0:
                await self._pause(early, progress.last_failure)
            has_turn = mark in self._attempts or await self._pace.admits(progress.left(call.get("expiry_ms", math.inf)))
            if not has_turn or not (reply := await asyncio.shield(self._attempts.get(mark) or self._begin(event, progress))):
                log.error("a call of %s for %s has expired", self.source, event.key)
                return progress.expired()
            outcome, at_least = reply
            if outcome.status and outcome.status < 500 and outcome.status not in (408, 425, 429, *call.get("retry_on", ())):
                # The body may repeat the values.
                return Outcome(outcome.status, error="its personal values were forgotten") if is_forgotten else outcome
            self._attempts.pop(mark, None)
            progress.failures += 1
            progress.last_failure = f"status {outcome.status}" if outcome.status else str(outcome.error)
            if not is_forgotten and (last := await self._wait_to_repeat(event, progress, at_least)):
                return last
        return Outcome(error="its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect")

    async def _wait_to_repeat(self, event: Event, progress: _Progress, at_least: float) -> Outcome | None:
        """Returns the outcome instead, if there can be no other attempt."""
        call, why = event.data["call"], progress.last_failure
        to_deadline, to_expiry = progress.left(call["deadline_ms"]), progress.left(call.get("expiry_ms", math.inf))
        if to_deadline <= at_least and call["deadline_ms"] < call.get("expiry_ms", math.inf):
            log.error("a call of %s for %s failed, and its deadline allows no other attempt: %s", self.source, event.key, why)
            return Outcome(error=f"no final answer before the deadline; last: {why}")
        wait = max(min(progress.next_pause(), to_deadline), at_least)
        if to_expiry <= wait:
            log.error("a call of %s for %s failed, and expires before its next attempt: %s", self.source, event.key, why)
            return progress.expired()
        log.warning("a call of %s for %s failed, and is repeated in %d ms: %s", self.source, event.key, wait * 1000, why)
        progress.not_before = time.monotonic() + at_least
        await self._pause(wait, why)
        return None

    async def _pause(self, seconds: float, why: str) -> None:
        if self._may_pause:
            raise Pause(math.ceil(seconds * 1000), why)
        await asyncio.sleep(seconds)

    def _progress_of(self, event: Event) -> _Progress:
        if (mark := Mark.of(event)) not in self._progress:
            if len(self._progress) >= PROGRESS_KEPT_MAX:
                del self._progress[next(iter(self._progress))]
            # The wall clock is asked once. If it is wrong, the deadline is still between now and its whole length.
            self._progress[mark] = _Progress(time.monotonic() - _age(event), 0)
        progress = self._progress[mark]
        if self._may_pause:
            progress.failures = max(progress.failures, self._lanes.attempt(event) - 1)
        return progress

    def _begin(self, event: Event, progress: _Progress) -> asyncio.Task[tuple[Outcome, float] | None]:
        calls.check(event.data)
        if len(self._attempts) >= ATTEMPTS_KEPT_MAX:
            del self._attempts[next(iter(self._attempts))]
        attempt = self._attempts[Mark.of(event)] = asyncio.create_task(self._attempt(event, progress))
        self._pace.count(attempt)
        return attempt

    async def _attempt(self, event: Event, progress: _Progress) -> tuple[Outcome, float] | None:
        """None if the call has expired by either clock: the monotonic one stands still while a machine sleeps."""
        call = event.data["call"]
        expiry_ms = float(call.get("expiry_ms", math.inf))
        if progress.left(expiry_ms) <= 0 or _age(event) * 1000 >= expiry_ms:
            return None
        key = call["request"].get("idempotency_key") or event.attributes.get(ids.FACT) or ids.digest(event.id, seeds=(1, 2))
        headers = calls.with_trace(call["request"].get("headers", {}), event.attributes)
        return await self._outside.attempt(call["request"] | {"idempotency_key": key, "headers": headers}, float(call["timeout_ms"]) / 1000)


def _age(event: Event) -> float:
    return max(0, time.time() - event.time / 1e6)

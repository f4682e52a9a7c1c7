"""Makes the calls of one service to one outside.

To the bus it is a service of its own, which keeps the delivery of a requested call until it has the outcome. So an outside that
is down fails no handler and parks no key.
"""

import asyncio
import random
import time
from dataclasses import replace

from . import calls, ids
from .calls import Outcome
from .definition import Definition
from .errors import log
from .events import Event, Frame, Mark
from .instance import Instance, Options
from .lanes import Delivery
from .outside import Outside
from .step import Step
from .wire import Settings

PAUSE_FIRST, PAUSE_MAX = 0.2, 30.0
# A courier that is asked to end waits so long for answers, so that a release seldom repeats a call.
DRAIN_MAX = 2.0
# The most credit that a bus gives by default.
ATTEMPTS_KEPT_MAX = 1024


class Courier(Instance[None]):
    def __init__(self, name: str, outside: Outside, options: Options, settings: Settings) -> None:
        definition = Definition(name, lambda: None, handlers={ids.CALL_REQUESTED + name: self._answer})
        options = replace(options, start="beginning", rebuild=False, handling_max=None, drain_max=DRAIN_MAX)
        # As decimals, the numbers in `about` come back as they were written.
        super().__init__(definition, options, replace(settings, numbers="decimal"))
        self._outside = outside
        # The latest attempt of each call outlasts its delivery, since the event may come again.
        self._attempts: dict[Mark, asyncio.Task[tuple[Outcome, float]]] = {}

    async def stop(self) -> None:
        try:
            await super().stop()
        finally:
            while self._attempts:
                self._attempts.popitem()[1].cancel()

    async def _handle(self, delivery: Delivery) -> None:
        await super()._handle(delivery)
        self._attempts.pop(Mark.of(delivery.event), None)

    async def _answer(self, event: Event, step: Step[None]) -> None:
        # In a log that was imported, calls have their answers and no completions.
        answers = await self.read(event.key, event.version, [event.data["answer"]])
        if any(answer.causation == event.id and answer.source == self.source for answer in answers.events):
            return
        step.emit(event.data["answer"], event.key, calls.answered(event.data, await self._call(event, event.data["call"])))

    async def _call(self, event: Event, call: Frame) -> Outcome:
        mark, pause = Mark.of(event), PAUSE_FIRST
        is_forgotten = any(it and not it.startswith("call.about") for it in event.attributes.get("forgotten", "").split(","))
        # The wall clock is asked once. If it is wrong, the deadline is still between now and its whole length.
        deadline = time.monotonic() + float(call["deadline_ms"]) / 1000 - max(0, time.time() - event.time / 1e6)
        while mark in self._attempts or not is_forgotten:
            outcome, at_least = await asyncio.shield(self._attempts.get(mark) or self._begin(event, call))
            if outcome.status and outcome.status < 500 and outcome.status not in (408, 425, 429, *call.get("retry_on", ())):
                # The body may repeat the values.
                return Outcome(outcome.status, error="its personal values were forgotten") if is_forgotten else outcome
            self._attempts.pop(mark, None)
            why, left = f"status {outcome.status}" if outcome.status else outcome.error, deadline - time.monotonic()
            if left <= at_least:
                log.error("a call of %s for %s failed, and its deadline allows no other attempt: %s", self.source, event.key, why)
                return Outcome(error=f"no final answer before the deadline; last: {why}")
            wait = min(max(pause * random.uniform(0.5, 1), at_least), left)
            log.warning("a call of %s for %s failed, and is repeated in %d ms: %s", self.source, event.key, wait * 1000, why)
            await asyncio.sleep(wait)
            pause = min(2 * pause, PAUSE_MAX)
        return Outcome(error="its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect")

    def _begin(self, event: Event, call: Frame) -> asyncio.Task[tuple[Outcome, float]]:
        calls.check(event.data)
        key = call["request"].get("idempotency_key") or event.attributes.get(ids.FACT) or ids.digest(event.id, seeds=(1, 2))
        if len(self._attempts) >= ATTEMPTS_KEPT_MAX:
            del self._attempts[next(iter(self._attempts))]
        attempt = self._outside.attempt(call["request"] | {"idempotency_key": key}, float(call["timeout_ms"]) / 1000)
        return self._attempts.setdefault(Mark.of(event), asyncio.create_task(attempt))

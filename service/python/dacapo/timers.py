"""Timers: an interval is a request of the instance to itself, whose answer must be the first event of a key of its own."""

import asyncio
import contextlib
import itertools
import math
import time
from typing import Generic, Literal

from . import call_keys, ids, lineages
from .decisions import Anew, Decisions, RequestNames
from .definition import Tick, Timer
from .errors import BusError, Inconsistent, Refused, Unanswered, log
from .events import NewEvent
from .guards import Guards
from .reads import Reads
from .step import S, Step

# The wall clock may jump, so it is looked at so often.
LOOK_EVERY = 1.0
HELD = "timers have no effect"
# A tick that has started again so often counts as failing, and goes on.
RESTARTS_MAX = 8
# Each report stays in the log, so a timer makes at most one in so many seconds.
REPORT_EVERY = 60.0
# The first and the longest delay before a tick that has failed is tried again.
RETRY_FIRST, RETRY_MAX = 1.0, 600.0


class Ticker(Generic[S]):
    """Runs one timer."""

    def __init__(self, decisions: Decisions[S], name: str, timer: Timer[S]) -> None:
        self.name = name
        # Why its latest tick has had no effect.
        self.trouble: str | None = None
        self._decisions, self._instance, self._timer = decisions, decisions.instance, timer
        self._was_held, self._reported_at = False, -math.inf

    async def run(self) -> None:
        """Ticks until it is cancelled."""
        instance, every_us, done = self._instance, self._timer.every_us, None
        task, retry_at, retry_delay = asyncio.current_task(), math.inf, 0.0
        while task and not task.cancelling() and not instance.link.failure:
            interval, passed_us = divmod(time.time_ns() // 1000, every_us)
            # What has taken effect in this interval may have gone with a former log.
            due = interval, instance.replacements
            if (due == done and time.monotonic() < retry_at) or not instance.link.is_usable:
                await asyncio.sleep(min((every_us - passed_us) / 1e6, LOOK_EVERY))
                continue
            try:
                async with asyncio.timeout(instance.options.handling_max):
                    await self._tick(interval)
                self.trouble = None
            except (Exception, asyncio.CancelledError) as error:
                if task.cancelling():
                    raise
                if isinstance(error, Unanswered | TimeoutError) and not instance.link.is_usable:
                    continue
                await self._failed(error)
            retry_delay = min(max(retry_delay * 2, RETRY_FIRST), RETRY_MAX) if self.trouble else 0.0
            done, retry_at = due, time.monotonic() + (retry_delay or math.inf)

    async def _tick(self, interval: int) -> None:
        service, restarts = self._instance.source, itertools.count()
        request, tick = RequestNames(service, f"timer {self.name}", str(interval)), Tick(self.name, interval * self._timer.every_us)

        async def run(reads: Reads[S]) -> Step[S]:
            if next(restarts) >= RESTARTS_MAX:
                await self._keeps_starting_again()
            return await self._decisions.step(reads)._take(lambda step: self._timer.handler(tick, step), self._timer.handler)

        with self._decisions.turn() as turn:
            # The answer is read also after its commit: only an event that was read shows later that the log is another.
            while not await self._is_answered(request):
                step = await turn.step(run)
                # After a failure, even a tick that does nothing is kept, so that the log shows the recovery.
                if not step._events and not step._read and not self.trouble:
                    return
                events, guards = step._demands(request.correlation)
                events = call_keys.assigned(request.correlation, events, in_request=self._instance.has_personal_fields)
                events = ids.of_tick(service, request.correlation, [*events, request.answer(step)])
                events = lineages.assigned(service, request.correlation, events, is_personal=self._instance.has_personal_fields, is_tick=True)
                try:
                    await self._decisions.commit(events, guards)
                except (Inconsistent, Anew):
                    pass
                except Refused as error:
                    # Another instance may have been quicker, and have decided otherwise under the same ids.
                    if error.reason not in ids.TAKEN or not await self._is_answered(request):
                        raise

    async def _is_answered(self, request: RequestNames) -> bool:
        return (await self._instance.read(request.key)).version > 0

    async def _failed(self, error: BaseException) -> None:
        if not (isinstance(error, Refused) and HELD in str(error)):
            log.error("the timer %s of %s fails; it is tried again", self.name, self._instance.source, exc_info=error)
            # The health check needs no token, and an error's text may hold personal values.
            if isinstance(error, Refused):
                await self._report("refused", "was refused by the bus")
            else:
                await self._report("error", "failed in its handler")
        elif not self._was_held:
            log.warning("%s", error)
            self._was_held = True

    async def _keeps_starting_again(self) -> None:
        why = "keeps starting again, since the keys that it reads keep changing; give each key a timer by `step.schedule`"
        if self.trouble != why:
            log.warning("the timer %s of %s %s", self.name, self._instance.source, why)
        await self._report("conflicts", why)

    async def _report(self, cause: Literal["error", "refused", "conflicts"], why: str) -> None:
        """The bus is told only the cause, since an error's text may hold personal values."""
        self.trouble = why
        if (now := time.monotonic()) >= self._reported_at + REPORT_EVERY:
            self._reported_at = now
            report = NewEvent("$TickFailed", f"$ticks/{self._instance.source}", {"timer": self.name, "cause": cause})
            # The timer goes on without its report, as when the bus has no space for it.
            with contextlib.suppress(BusError):
                await self._instance.publish([report], Guards({}))

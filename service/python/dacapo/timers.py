"""Timers: an interval is a request of the instance to itself, whose answer must be the first event of a key of its own."""

import asyncio
import contextlib
import time
from dataclasses import replace

from .decisions import Anew, Decisions, Request
from .definition import Tick, Timer
from .errors import Inconsistent, Refused, Unanswered, log
from .events import new_id
from .step import S

# The wall clock may jump, so it is looked at so often.
LOOK_EVERY = 1.0
HELD = "timers have no effect"


async def keep(decisions: Decisions[S], name: str, timer: Timer[S]) -> None:
    """Runs a timer until it is cancelled."""
    instance, done, was_held = decisions.instance, None, False
    task = asyncio.current_task()
    while task and not task.cancelling() and not instance.link.failure:
        interval, passed_us = divmod(time.time_ns() // 1000, timer.every_us)
        # What has taken effect in this interval may have gone with a former log.
        due = interval, instance.replacements
        if due == done or not instance.link.is_usable:
            await asyncio.sleep(min((timer.every_us - passed_us) / 1e6, LOOK_EVERY))
            continue
        try:
            async with asyncio.timeout(instance.options.handling_max):
                await _tick(decisions, name, timer, interval)
        except (Exception, asyncio.CancelledError) as error:
            if task.cancelling():
                raise
            if isinstance(error, Unanswered | TimeoutError) and not instance.link.is_usable:
                continue
            if not (isinstance(error, Refused) and HELD in str(error)):
                log.exception("the timer %s of %s fails; it is called again in its next interval", name, instance.source)
            elif not was_held:
                log.warning("%s", error)
                was_held = True
        done = due


async def _tick(decisions: Decisions[S], name: str, timer: Timer[S], interval: int) -> None:
    request, tick = Request(decisions.instance.source, f"timer {name}", str(interval)), Tick(name, interval * timer.every_us)
    with decisions.turn() as turn:
        while not (await decisions.instance.read(request.key)).version:
            step = await turn.step(lambda: decisions.step()._take(lambda step: timer.handler(tick, step)))
            if not step._events and not step._read:
                return
            events, guards = step._demands(new_id())
            with contextlib.suppress(Inconsistent, Anew):
                await decisions.commit([replace(it, correlation=request.correlation) for it in (*events, request.answer(step))], guards)
                return

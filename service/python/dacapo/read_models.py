"""Read models that a service runs.

* One that fails is tried again from its stored checkpoint, for ever. It passes over no change, but for a skipped unreadable event.
* It is *behind* if it takes longer than it may to reach an end of the log. No clocks are compared.
* Its position holds only for the connection over which it was reached, since the next one may lead to a restored log.
* Health check and bus are told positions, and no error's text, which may hold personal values.
"""

import asyncio
import contextlib
import inspect
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from . import step_report
from .changes import Appended, Change, Replaced, changes
from .definition import ReadModelSpec
from .errors import Behind, BusError, LogReplaced, described, log
from .events import Event, NewEvent
from .fold_report import report_read_model
from .guards import Guards
from .handlers import SLICE
from .instance import Instance
from .wire import Wire

T = TypeVar("T")

# Seconds between attempts.
PAUSE_MIN, PAUSE_MAX = 0.1, 5.0
# Seconds between reports to the bus. Each stays in the log, and `dacapo why` shows it for three minutes.
REPORTS_APART, REPORT_EVERY = 5.0, 60.0
# A position that is not reached in so many seconds is compared with the end of the log.
DOUBT_AFTER = 1.0


class ReadModel:
    """What `Service.read_model` returns."""

    def __init__(self, spec: ReadModelSpec, follower: Callable[[], "Follower | None"]) -> None:
        self._spec, self._follower = spec, follower

    async def reached(self, position: int | None = None, *, timeout: float | None = None) -> None:
        """Waits until it has taken the log up to a position; without one, all that the log has now.

        Raises `Behind` after `timeout` seconds, by default its `behind_max`, and `LogReplaced` if the log ends before the position.
        """
        if position is not None and (type(position) is not int or position < 0):
            raise ValueError(f"{position!r} is no position; give that of a decision or a receipt")
        if not (follower := self._follower()):
            raise Behind(f"the read model {self._spec.name} does not run; start its service")
        await follower.reach(position, self._spec.behind_max if timeout is None else timeout)


@dataclass(frozen=True, slots=True)
class _Failure:
    position: int
    text: str


class Follower:
    """Runs one read model in one instance."""

    def __init__(self, instance: Instance[Any], spec: ReadModelSpec) -> None:
        self._instance, self._spec = instance, spec
        self._title = f"the read model {spec.name} of {instance.source}"
        self._position, self._pause = 0, PAUSE_MIN
        self._wire: Wire | None = None
        self._event_in_hand: Event | None = None
        self._failure: _Failure | None = None
        self._has_caught_up = self._is_behind = False
        self._changed = asyncio.Event()

    def trouble(self) -> str | None:
        """Why its rows are not current."""
        if self._failure:
            return f"{self._title} fails at position {self._failure.position}"
        if self._is_behind:
            return f"{self._title} is more than {self._spec.behind_max} s behind, at position {self._position}"
        return None if self._has_caught_up else f"{self._title} is catching up, at position {self._position}"

    async def run(self) -> None:
        """Runs until it is cancelled, or its instance has ended."""
        self._tell_simulator()
        try:
            async with asyncio.TaskGroup() as tasks:
                for part in (self._keep_following(), self._watch(), self._keep_reporting()):
                    tasks.create_task(part)
        except* BusError:
            # The instance tells why it has ended.
            pass
        finally:
            self._tell_simulator(stopped=True)

    async def reach(self, position: int | None, seconds: float) -> None:
        try:
            async with asyncio.timeout(seconds):
                goal = await self._end_of_log() if position is None else position
                while not await self._until(lambda: self._has(goal), DOUBT_AFTER):
                    goal = min(goal, await self._end_of_log())
                    if position is not None and goal < position:
                        raise LogReplaced()
        except TimeoutError:
            why = self._instance.trouble() or self.trouble() or f"{self._title} is at position {self._position}"
            raise Behind(f"the rows are not current after {seconds} s: {why}") from None

    def _has(self, position: int) -> bool:
        return self._wire is not None and self._wire is self._instance.link.wire and self._position >= position

    async def _end_of_log(self) -> int:
        return await self._instance.repeated(self._instance.catch_up)

    async def _until(self, holds: Callable[[], bool], seconds: float) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not holds():
                    await self._changed.wait()
        return holds()

    def _wake(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    async def _keep_following(self) -> None:
        task = asyncio.current_task()
        while True:
            try:
                return await self._follow()
            except (Exception, asyncio.CancelledError) as error:
                if task and task.cancelling() or self._instance.link.failure:
                    return
                self._failed(error)
            await asyncio.sleep(self._pause)
            self._pause = min(2 * self._pause, PAUSE_MAX)

    async def _follow(self) -> None:
        self._event_in_hand = None
        checkpoint, slice_began = await awaited(self._spec.checkpoint()), time.monotonic()
        async with contextlib.aclosing(changes(self._instance, self._spec.types, checkpoint, True, self._passed)) as stream:
            async for change in stream:
                await self._take(change)
                # A long page must not keep requests and handlers waiting.
                if time.monotonic() > slice_began + SLICE:
                    await asyncio.sleep(0)
                    slice_began = time.monotonic()

    async def _take(self, change: Change) -> None:
        if isinstance(change, Replaced):
            self._position, self._has_caught_up = 0, False
        if not isinstance(change, Appended):
            await awaited(self._spec.take(change))
            return
        self._event_in_hand = change.event
        if formed := await self._instance.unless_skipped(change.event):
            await awaited(self._spec.take(Appended(formed, change.checkpoint)))
        self._event_in_hand = None

    def _passed(self, position: int, is_end: bool) -> None:
        self._position, self._wire = position, self._instance.link.wire
        self._has_caught_up |= is_end
        if self._failure and (is_end or position >= self._failure.position):
            log.warning("%s has recovered", self._title)
            self._failure, self._pause = None, PAUSE_MIN
        self._tell_simulator()
        self._wake()

    def _failed(self, error: BaseException) -> None:
        event = self._event_in_hand
        place = f"{event.type} of {event.key}" if event else "its checkpoint, a forgetting or a restore"
        failure = _Failure(event.position if event else self._position + 1, f"{place}: {described(error)}")
        if failure != self._failure:
            log.error("%s fails at %s; it is tried again from its checkpoint", self._title, place, exc_info=error)
            if event:
                step_report.failed(self._instance.source, "read_model", event, error)
        self._failure = failure
        self._tell_simulator()
        self._wake()

    async def _watch(self) -> None:
        while True:
            end, wire = await self._end_of_log(), self._instance.link.wire
            is_in_time = await self._until(lambda: self._has(end), self._spec.behind_max)
            # The time without a bus is not the read model's.
            if wire is self._instance.link.wire:
                self._is_behind = not is_in_time
                self._wake()
            if is_in_time:
                await asyncio.sleep(self._spec.behind_max / 2)
            else:
                self._tell_simulator()

    def _condition(self) -> str:
        if self._failure:
            return "failing"
        return "behind" if self._is_behind else "current"

    async def _keep_reporting(self) -> None:
        reported = "current"
        while True:
            await self._until(lambda: self._condition() != reported, REPORT_EVERY)
            if reported == self._condition() == "current":
                continue
            reported, position = self._condition(), self._failure.position if self._failure else self._position
            report = {"name": self._spec.name, **self._instance.identity, "condition": reported, "position": position}
            # The read model goes on without its report, as when the bus has no space for it.
            with contextlib.suppress(BusError):
                await self._instance.publish([NewEvent("$ReadModelReported", f"$read-models/{self._instance.source}", report)], Guards({}))
            await asyncio.sleep(REPORTS_APART)

    def _tell_simulator(self, *, stopped: bool = False) -> None:
        event = self._event_in_hand
        report_read_model(
            service=self._instance.source,
            name=self._spec.name,
            position=self._position,
            failure=self._failure and self._failure.text,
            taking=event and f"{event.type} of {event.key}",
            stopped=stopped,
        )


async def awaited(result: Awaitable[T] | T) -> T:
    """The result of a function of the user's, plain or async."""
    return await result if inspect.isawaitable(result) else result

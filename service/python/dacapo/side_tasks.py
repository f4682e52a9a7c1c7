"""The work that a step's function has started and not awaited. The step waits for that which refers to it, so that it commits whole.

* It waits for its open reads however long they take, and briefly for other tasks, callbacks and threads. If one outlasts that, it fails.
* It does not wait for work that cannot emit since it has no hold of the step, such as the keep-alive of a library's connection.
* It does not wait for the loser of a race or of a time-out, since the function has chosen to go on without that.
* If work that it waits for fails, the step fails.
"""

import asyncio
import contextlib
import threading
import weakref
from collections.abc import Awaitable
from contextvars import Context, ContextVar, copy_context
from typing import Any, TypeVar

from . import pending_work
from .coroutines import watched
from .pending_work import Future, Work

T = TypeVar("T")

# Each level of nested tasks takes up to three turns to pass a result on.
QUIET_TURNS = 16
# A step waits so many seconds for other work than reads. Its keys wait with it.
WAIT_MAX = 1.0
# The shortest and the longest pause before it looks for such work again.
PAUSE_MIN, PAUSE_MAX = 0.001, 0.02


class _Marker:
    """A task has a copy of its creator's context. So this outlives a step's function only if something was started there."""


_marker: ContextVar[_Marker | None] = ContextVar("dacapo_side_tasks")


def detached_context() -> Context:
    """The context for a callback or task that the client itself begins within a step. The step would otherwise wait for it."""
    context = copy_context()
    context.run(_marker.set, None)
    return context


class _OpenReads:
    """Each read of a step runs within this."""

    def __init__(self) -> None:
        # The tasks that have read or emitted, in order.
        self.users: dict[Future | None, None] = {}
        self.readers: list[asyncio.Task[Any] | None] = []

    def __enter__(self) -> None:
        self.readers.append(task := _current_task())
        self.users[task] = None

    def __exit__(self, *_: object) -> None:
        # A coroutine that a closed loop has left behind ends in no task.
        with contextlib.suppress(ValueError):
            self.readers.remove(_current_task())


class SideTasks:
    def __init__(self) -> None:
        self.reading = _OpenReads()
        self._marker: weakref.ref[_Marker] | None = None
        self._raced: list[Future] = []
        # The tasks that the running function has waited for.
        self._children: set[asyncio.Task[Any]] = set()

    def __enter__(self) -> None:
        """The step's function runs within this."""
        self._token = _marker.set(marker := _Marker())
        self._marker, self._older_threads = weakref.ref(marker), threading.enumerate()

    def __exit__(self, *_: object) -> None:
        self._children.clear()
        # A coroutine that a closed loop has left behind ends in another context.
        with contextlib.suppress(ValueError):
            _marker.reset(self._token)

    def watch(self, function: Awaitable[T]) -> Awaitable[T]:
        """Awaits the step's function, and notes the races that it waits for."""
        return watched(function, self._note_races)

    def note_use(self) -> None:
        """To be called when the step emits."""
        self.reading.users[_current_task()] = None

    async def settled(self, step: object) -> None:
        """To be awaited when the function has returned, if anything may still refer to the step."""
        if not _current_task():
            return
        # The function has had its chance to catch the errors of these.
        handled = {it for it in list(self.reading.users) if it and it.done() and not getattr(it, "_log_traceback", False)}
        waited, pause = 0.0, PAUSE_MIN
        if not (pending := self._pending(step)):
            # An older task may have got the step through a queue. It cannot be told from one that only keeps it, so it gets only these turns.
            await self._let_tasks_run()
            pending = self._pending(step) if self._has_open_read() else []
        while pending:
            await self._let_tasks_run()
            self._raise_failure(handled)
            if pending := self._pending(step):
                if waited >= WAIT_MAX and not self._has_open_read():
                    raise RuntimeError(
                        f"the step commits nothing, since {pending[0].name} can still emit {WAIT_MAX:g} s after the step's function has "
                        "returned; await that work or cancel it, or start it without the step if it is to outlive the step"
                    )
                await asyncio.sleep(pause := min(pause * 1.25, PAUSE_MAX))
                # Only pauses count, so a process that was stopped or busy loses no time.
                waited += 0 if self._has_open_read() else pause
        self._raise_failure(handled)

    def _note_races(self, function: object, future: object) -> None:
        if _current_task() not in self.reading.readers:
            self._raced += pending_work.raced_by(function, future)
            for child in pending_work.tasks_awaited_by(function, future):
                if child not in self._children:
                    self._children.add(child)
                    self._follow(child)

    def _follow(self, child: asyncio.Task[Any]) -> None:
        """Notes the races of a child after each of its turns. A callback that is added now runs behind the one that resumes it."""
        if child not in self._children or child.done():
            return
        if awaited := getattr(child, "_fut_waiter", None):
            if child not in self.reading.readers:
                self._note_races(child.get_coro(), awaited)
            awaited.add_done_callback(lambda _: self._follow(child), context=Context())
        else:
            child.get_loop().call_soon(self._follow, child, context=Context())

    def _losers(self) -> set[Future]:
        return pending_work.with_all_awaited(self._raced)

    def _has_open_read(self) -> bool:
        return bool(self.reading.readers) and not self._losers().issuperset(self.reading.readers)

    def _pending(self, step: object) -> list[Work]:
        marker, losers = self._marker() if self._marker else None, self._losers()

        def is_own(context: Context) -> bool:
            return marker is not None and context.get(_marker) is marker

        started = [*pending_work.started_on_threads(is_own, self._older_threads), *(pending_work.started_on_loop(is_own) if marker else ())]
        pending = [work for work in started if work.future not in losers and pending_work.refers_to(work, step)]
        self.reading.users.update(dict.fromkeys(work.future for work in pending))
        return pending or ([Work("a read", [])] if self._has_open_read() else [])

    async def _let_tasks_run(self) -> None:
        """Most tasks only read and emit, for which a few turns of the loop are enough."""
        for _ in range(QUIET_TURNS):
            await asyncio.sleep(0)

    def _raise_failure(self, handled: set[Future]) -> None:
        losers = self._losers()
        for future in list(self.reading.users):
            if future and future.done() and not future.cancelled() and future not in handled and future not in losers:
                future.result()


def _current_task() -> asyncio.Task[Any] | None:
    """A test may run a fixture without asyncio, and a thread may emit."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None

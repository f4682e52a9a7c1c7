"""The tasks that a step's function has started and not awaited. The step waits for their reads, so that it commits whole.

* It waits while a read is open, and then for a few turns of the loop, in which the tasks emit or begin the next read.
* It waits for nothing else, since a task may be meant to outlive it. What such a task emits later is not committed.
* If a task that has read fails meanwhile, the step fails.
"""

import asyncio
import contextlib
import weakref
from collections.abc import Awaitable
from contextvars import Context, ContextVar, copy_context
from typing import Any, TypeVar

T = TypeVar("T")

# Each level of nested tasks takes up to three turns to pass a result on.
QUIET_TURNS = 16


class _Marker:
    """A task has a copy of its creator's context. So this outlives a step's function only if something was started there."""


_marker: ContextVar[_Marker | None] = ContextVar("dacapo_side_tasks")


def detached_context() -> Context:
    """The context for a callback or task that the client itself begins within a step. The step would otherwise wait for it."""
    context = copy_context()
    context.run(_marker.set, None)
    return context


class SideTasks:
    def __init__(self) -> None:
        self._marker: weakref.ref[_Marker] | None = None
        self._readers: dict[asyncio.Task[Any] | None, None] = {}
        self._open_reads = self._quiet_turns = 0
        self._no_read_is_open: asyncio.Event | None = None

    def __enter__(self) -> None:
        """The step's function runs within this."""
        self._token = _marker.set(marker := _Marker())
        self._marker = weakref.ref(marker)

    def __exit__(self, *_: object) -> None:
        # A coroutine that a closed loop has left behind ends in another context.
        with contextlib.suppress(ValueError):
            _marker.reset(self._token)

    async def read(self, reading: Awaitable[T]) -> T:
        self._readers[_current_task()] = None
        self._open_reads += 1
        try:
            return await reading
        finally:
            self._open_reads, self._quiet_turns = self._open_reads - 1, 0
            if self._no_read_is_open and not self._open_reads:
                self._no_read_is_open.set()

    async def settled(self) -> None:
        """To be awaited when the function has returned."""
        if not (self._open_reads or self._may_be_running()) or not _current_task():
            return
        # The function has had its chance to catch the errors of these.
        ended_before = {task for task in self._readers if task and task.done()}
        while self._open_reads or (self._may_be_running() and self._quiet_turns < QUIET_TURNS):
            if self._open_reads:
                self._no_read_is_open = asyncio.Event()
                await self._no_read_is_open.wait()
            self._quiet_turns += 1
            await asyncio.sleep(0)
        for task in self._readers:
            if task and task.done() and not task.cancelled() and task not in ended_before:
                task.result()

    def _may_be_running(self) -> bool:
        return self._marker is not None and self._marker() is not None


def _current_task() -> asyncio.Task[Any] | None:
    """A test may run a fixture without asyncio."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None

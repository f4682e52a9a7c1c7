"""Runs the user's handlers: one of a key at a time, each within its time, and so that the loop turns between those that block."""

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable

from .side_tasks import detached_context

# When handlers have kept the loop for so many seconds, the others wait for its next turn.
SLICE = 0.02


class Handlers:
    def __init__(self, handling_max: float | None) -> None:
        self._handling_max = handling_max
        # A handler stays here until it has ended, also if it ignores that it was cancelled.
        self._running: dict[str, asyncio.Task[None]] = {}
        self._slice_began: float | None = None
        self._waiting: deque[object] = deque()

    @property
    def are_idle(self) -> bool:
        return not self._running

    async def run(self, key: str, handler: Callable[[], Awaitable[object]]) -> None:
        """Raises what the handler raises. If this is cancelled or late, it cancels the handler and does not wait for it."""
        if former := self._running.get(key):
            await asyncio.wait([former], timeout=self._handling_max)
            if not former.done():
                raise TimeoutError(f"an earlier handler of {key} was cancelled, and has not ended; let it end when it is cancelled")
        ended: asyncio.Future[BaseException | None] = asyncio.get_running_loop().create_future()

        def end(error: BaseException | None) -> None:
            if not ended.done():
                ended.set_result(error)

        def clear(_: object) -> None:
            del self._running[key]
            end(asyncio.CancelledError())

        task = self._running[key] = asyncio.create_task(self._call(handler, end))
        task.add_done_callback(clear)
        try:
            error = await ended
        finally:
            task.cancel()
        if isinstance(error, asyncio.CancelledError | GeneratorExit):
            raise RuntimeError(f"its handler has ended with {type(error).__name__}") from error
        if error is not None:
            raise error

    async def pace(self) -> None:
        """To be awaited before the user's code runs. Those who wait go on in order, so that busy keys cannot take every slice."""
        if self._waiting or self._is_slice_spent():
            self._waiting.append(place := object())
            try:
                while self._waiting[0] is not place or self._is_slice_spent():
                    await asyncio.sleep(0)
            finally:
                self._waiting.remove(place)
        if self._slice_began is None:
            self._slice_began = time.monotonic()
            asyncio.get_running_loop().call_soon(self._end_slice, context=detached_context())

    def _is_slice_spent(self) -> bool:
        return self._slice_began is not None and time.monotonic() > self._slice_began + SLICE

    def _end_slice(self) -> None:
        self._slice_began = None

    async def _call(self, handler: Callable[[], Awaitable[object]], end: Callable[[BaseException | None], None]) -> None:
        await self.pace()
        late = TimeoutError(f"its handler has taken more than {self._handling_max} s")
        limit = None if self._handling_max is None else asyncio.get_running_loop().call_later(self._handling_max, end, late)
        try:
            await handler()
            end(None)
        except BaseException as error:
            end(error)
        finally:
            if limit:
                limit.cancel()

"""When a courier gives its calls back: it was asked to end, or an operator has paused it.

* It then begins no attempt. A call that waits for its turn, or between attempts, stops waiting.
* The bus asks for the calls behind its last delivery. That holds until the next one.
* A courier that ends does not wait to be asked, and does not resume.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator

# A bus that hangs or is cut off does not ask.
ASKED_WITHIN = 1.0


class GiveBack(Exception):
    """Ends the work on a call that has no attempt under way."""


class Recall:
    def __init__(self) -> None:
        self._is_leaving, self._asked = False, asyncio.Event()
        self._waits: set[asyncio.Timeout] = set()

    def note_request(self) -> None:
        self._asked.set()
        self._interrupt()

    def note_delivery(self) -> None:
        self._asked.clear()

    def leave(self) -> None:
        self._is_leaving = True
        self._interrupt()

    async def last_delivery(self) -> None:
        """Waits until the bus says that no delivery follows."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ASKED_WITHIN):
                await self._asked.wait()

    @contextlib.asynccontextmanager
    async def interrupting(self) -> AsyncIterator[None]:
        """Raises `GiveBack` if the calls are recalled before or during a wait."""
        self.check()
        try:
            async with asyncio.timeout(None) as wait:
                self._waits.add(wait)
                try:
                    yield
                finally:
                    self._waits.discard(wait)
        except TimeoutError:
            raise GiveBack from None
        self.check()

    def check(self) -> None:
        if self._is_leaving or self._asked.is_set():
            raise GiveBack

    def _interrupt(self) -> None:
        while self._waits:
            self._waits.pop().reschedule(0)

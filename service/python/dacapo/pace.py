"""How many attempts a courier may make: in a second, and at once.

Attempts are spaced evenly, and idle time earns no burst, since outsides count in windows that we do not know.
"""

import asyncio
import math
import time
from typing import Any

# Less than one attempt a day.
RATE_MIN = 0.00001
# The most credit that a bus gives by default.
AT_ONCE_MAX = 1024


def flaw_of_pace(rate: float | None, at_once: int | None) -> str | None:
    if rate is not None and not (isinstance(rate, int | float) and RATE_MIN <= rate < math.inf):
        return f"its rate is out of range; give the attempts in a second, {RATE_MIN:.5f} or more"
    if at_once is not None and not (isinstance(at_once, int) and 1 <= at_once <= AT_ONCE_MAX):
        return f"its number of calls at once is out of range; choose between 1 and {AT_ONCE_MAX}"
    return None


class Pace:
    def __init__(self, rate: float | None, at_once: int | None) -> None:
        self._gap, self._at_once = 1 / rate if rate else 0, at_once or math.inf
        self.has_limit = bool(rate or at_once)
        self._next = -math.inf
        self._line = asyncio.Lock()
        self._under_way: set[asyncio.Task[Any]] = set()

    async def admits(self, within: float) -> bool:
        """Waits in line, for at most so many seconds. If it is true, call `count` before anything else is awaited."""
        try:
            async with asyncio.timeout(within if math.isfinite(within) else None), self._line:
                while len(self._under_way) >= self._at_once:
                    await asyncio.wait(self._under_way, return_when=asyncio.FIRST_COMPLETED)
                while (early := self._next - time.monotonic()) > 0:
                    await asyncio.sleep(early)
        except TimeoutError:
            return False
        return within > 0

    def count(self, attempt: asyncio.Task[Any]) -> None:
        if self.has_limit:
            self._next = time.monotonic() + self._gap
            self._under_way.add(attempt)
            attempt.add_done_callback(self._under_way.discard)

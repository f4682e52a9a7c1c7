"""It reads the clock twice: to see that a deadline lies ahead, and to sleep until then."""

import time

from serve import MISTAKE, serve, store


def add(number: int) -> None:
    # Answers leave on a grid of 50 ms, so that their times tell nothing.
    store(number)
    deadline = (time.monotonic() // 0.05 + 1) * 0.05
    while time.monotonic() < deadline:
        left = min(deadline - time.monotonic(), 0.01)
        time.sleep(left if MISTAKE else max(left, 0))


serve(add)

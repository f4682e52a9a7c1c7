"""How many reads may be in flight. The size of a page is known only when it comes, so the latest pages stand for the next."""

import asyncio
from collections import deque

from .wire import MESSAGE_BYTES_MAX

# Half of what a bus allows by default. Further reads wait here in order; at the bus, later ones would take their places.
READS_OPEN_MAX = 128
# Eight pages of the largest size.
READS_BYTES_MAX = 32 << 20


class ReadWindow:
    def __init__(self) -> None:
        self._open, self._page_bytes = 0, MESSAGE_BYTES_MAX
        self._waiting: deque[asyncio.Future[None]] = deque()

    async def __aenter__(self) -> None:
        if self._has_room() and not self._waiting:
            self._open += 1
            return
        self._waiting.append(place := asyncio.get_running_loop().create_future())
        try:
            await place
        except asyncio.CancelledError:
            if not place.cancelled():
                self._leave()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._leave()

    def note(self, page_bytes: int) -> None:
        """A large page narrows the window at once. Some twenty small ones open it fully."""
        self._page_bytes = max(page_bytes, self._page_bytes * 7 // 8)

    def _has_room(self) -> bool:
        return self._open < READS_OPEN_MAX and (self._open + 1) * self._page_bytes <= READS_BYTES_MAX

    def _leave(self) -> None:
        self._open -= 1
        while self._waiting and self._has_room():
            if not (place := self._waiting.popleft()).cancelled():
                place.set_result(None)
                self._open += 1

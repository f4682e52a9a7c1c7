"""How many reads may be in flight. The size of a page is known only when it comes, so the latest pages stand for the next."""

import asyncio

from .wire import MESSAGE_BYTES_MAX

# Half of what a bus allows by default. Further reads wait here in order; at the bus, later ones would take their places.
READS_OPEN_MAX = 128
# Eight pages of the largest size.
READS_BYTES_MAX = 32 << 20


class ReadWindow:
    def __init__(self) -> None:
        self._page_bytes = MESSAGE_BYTES_MAX
        self._places = self._places_max
        self._free = asyncio.Semaphore(self._places)

    @property
    def _places_max(self) -> int:
        return min(READS_OPEN_MAX, READS_BYTES_MAX // self._page_bytes)

    async def __aenter__(self) -> None:
        await self._free.acquire()
        while self._places > self._places_max:
            self._places -= 1
            await self._free.acquire()

    async def __aexit__(self, *_: object) -> None:
        self._free.release()

    def note(self, page_bytes: int) -> None:
        """A large page narrows the window at once. Some twenty small ones open it fully."""
        self._page_bytes = max(page_bytes, self._page_bytes * 7 // 8, 1)
        while self._places < self._places_max:
            self._places += 1
            self._free.release()

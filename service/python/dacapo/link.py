"""A connection to a bus that is made again whenever it is lost, and requests over it."""

import asyncio
import itertools
import random
import ssl
from collections.abc import Awaitable, Callable
from urllib.parse import urljoin, urlsplit

from websockets import InvalidStatus, WebSocketException

from . import exact
from .errors import BusError, Lost, Refused, log
from .events import Frame
from .inbox import Inbox
from .wire import GIVE_BACK, MESSAGE_BYTES_MAX, NOTICE, PAUSES_GRANTED, Settings, Wire

REDIRECTS_MAX = 4
# Only a person can help against these.
FINAL = {"unauthorized", "forbidden", "types_differ", "superseded", "reserved", "malformed"}

Answers = Inbox[Frame | None]


def origin(address: str) -> str:
    """`http://host:port` or `https://host:port`, however an address is written."""
    parts = urlsplit(address.strip() if "://" in address else f"http://{address.strip()}")
    if parts.scheme not in ("http", "https", "ws", "wss") or not parts.hostname:
        raise ValueError(f"{address!r} is no address of a bus; use http://host:7171 or https://host:7171")
    return f"{'https' if parts.scheme in ('https', 'wss') else 'http'}://{parts.netloc}"


def refusal(error: Frame) -> Refused:
    return Refused(error["code"], f"{error['message']}; {error['help']}")


class Link:
    """`hello` is the first frame of each connection, and `greet` runs before others may use it. `hear` gets what answers no request."""

    def __init__(
        self,
        settings: Settings,
        *,
        hello: Callable[[], Frame | None],
        greet: Callable[[], Awaitable[None]],
        hear: Callable[[Frame], None],
        lose: Callable[[], None],
    ) -> None:
        self.address = settings.addresses[0]
        self.trouble = "it has not answered"
        self.failure: BusError | None = None
        self.was_closed = False
        # The end of the present connection is expected, and final.
        self.is_leaving = False
        self.wire: Wire | None = None
        self._settings, self._hello, self._greet, self._hear, self._lose = settings, hello, greet, hear, lose
        self._numbers = itertools.count(1)
        self._answers: dict[int, Answers] = {}
        self._usable = asyncio.Event()
        self._failures = 0

    @property
    def is_usable(self) -> bool:
        return self._usable.is_set() and not self.failure

    async def run(self) -> None:
        """Keeps a connection until it is cancelled, or the bus refuses for good."""
        addresses, redirects = self._settings.addresses, 0
        following, told = itertools.cycle(addresses[1:] + addresses[:1]), dict[str, str]()
        try:
            while True:
                try:
                    await self._connect()
                except InvalidStatus as error:
                    if self._is_redirected(error) and redirects < REDIRECTS_MAX:
                        redirects += 1
                        continue
                except ssl.SSLCertVerificationError as error:
                    raise Refused("untrusted", f"{self.address}: {error.verify_message}; name its certificate in `tls`") from error
                except (OSError, WebSocketException, Lost) as error:
                    self.trouble = str(error) or "it has not answered"
                if self.is_leaving:
                    return
                if self._failures == 0 or told.get(self.address) != self.trouble:
                    log.warning("no connection to the bus at %s: %s", self.address, self.trouble)
                told[self.address], self.address, redirects = self.trouble, next(following), 0
                # Several buses take over within a second, and a longer pause would outlast that.
                longest = 0.2 if len(addresses) > 1 else 2.0
                await asyncio.sleep(min(0.02 * 2 ** min(self._failures, 8), longest) * random.uniform(0.5, 1))
                self._failures += 1
        except BusError as error:
            log.error("the bus at %s refuses: %s", self.address, error)
            self.failure = error
        except Exception as error:
            log.exception("the connection to the bus at %s has failed", self.address)
            self.failure = BusError(f"the connection to the bus at {self.address} has failed: {error!r}")
        finally:
            self.was_closed = not self.failure
            self.failure = self.failure or BusError("this client is closed")
            self._usable.set()

    async def usable(self) -> None:
        """Waits for a connection."""
        while not self._usable.is_set():
            await self._usable.wait()
        if self.failure:
            raise self.failure

    async def hear_notices(self) -> None:
        """Hears of the forgettings that have arrived while the loop was blocked."""
        while self.wire and self.wire.has_unread_notice:
            await asyncio.sleep(0)

    def send(self, frame: Frame, *, is_well_formed: bool = False) -> None:
        """Sends a frame if there is a connection. One that is known to be well-formed may share its message with others."""
        encoded = exact.for_wire(frame)
        if len(encoded) > MESSAGE_BYTES_MAX:
            raise Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once")
        if self.wire:
            self.wire.send(encoded.decode(), is_well_formed)

    def request(self, frame: Frame, *, is_well_formed: bool = False) -> tuple[int, Answers]:
        """Sends a request over the present connection. Returns its number, which is to be forgotten in the end, and its answers."""
        if not self.wire:
            raise Lost()
        number = next(self._numbers)
        self.send(frame | {"request": number}, is_well_formed=is_well_formed)
        return number, self._answers.setdefault(number, Inbox())

    def forget(self, number: int) -> None:
        self._answers.pop(number, None)

    async def ask(self, frame: Frame, *, is_well_formed: bool = False) -> Frame:
        """The one answer to a request."""
        number, answers = self.request(frame, is_well_formed=is_well_formed)
        try:
            return await answer(answers)
        finally:
            self.forget(number)

    def _is_redirected(self, error: InvalidStatus) -> bool:
        status, location = error.response.status_code, error.response.headers.get("Location")
        self.trouble = f"it answered {status}: {bytes(error.response.body).decode(errors='replace')[:300]}"
        if status in (401, 403, 421):
            raise Refused("unauthorized", self.trouble) from error
        if status != 307 or not location:
            return False
        leader = origin(urljoin(self.address, location))
        is_safe = leader.startswith("https") or not self.address.startswith("https")
        self.address = leader if is_safe else self.address
        return is_safe

    async def _connect(self) -> None:
        wire, tasks = Wire(self.address, self._settings, self._hello()), []
        try:
            await wire.receive()
            self.wire = wire
            tasks = [asyncio.create_task(part) for part in (self._open(), self._read(wire))]
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            self._end()
            await wire.close()

    async def _open(self) -> None:
        await self._greet()
        if self._failures:
            log.warning("connected to the bus at %s", self.address)
        self._failures, self.trouble = 0, "it has not answered"
        self._usable.set()

    async def _read(self, wire: Wire) -> None:
        while True:
            for frame in await wire.receive():
                if frame.get("request", NOTICE) in (NOTICE, PAUSES_GRANTED, GIVE_BACK):
                    self._hear(frame)
                # Otherwise whoever asked has given up.
                elif answers := self._answers.get(frame["request"]):
                    answers.put(frame)

    def _end(self) -> None:
        self.wire = None
        self._usable.clear()
        for answers in self._answers.values():
            answers.put(None)
        self._answers.clear()
        self._lose()


class Busy(Lost):
    """The bus cannot answer now; the connection stays."""


async def answer(answers: Answers) -> Frame:
    frame = await answers.get()
    if frame is None:
        raise Lost()
    if frame["kind"] == "error" and frame["code"] in ("unavailable", "limit_reached"):
        await asyncio.sleep(0.1)
        raise Busy(refusal(frame))
    if frame["kind"] == "error":
        raise refusal(frame)
    return frame

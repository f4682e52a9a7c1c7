"""One WebSocket to a bus, made again whenever it is lost."""

import asyncio
import itertools
import logging
import random
import ssl
from collections.abc import Awaitable, Callable
from urllib.parse import urljoin, urlsplit

from websockets import InvalidStatus, Subprotocol, WebSocketException
from websockets.asyncio.client import ClientConnection, connect

from . import exact
from .errors import BusError, Refused
from .events import Frame

log = logging.getLogger("dacapo")

MESSAGE_BYTES_MAX = 4 << 20
REDIRECTS_MAX = 4
# A third of the shortest heartbeat deadline that a bus has by default.
PING_EVERY = 0.5
# Only a person can help against these.
FINAL = {"unauthorized", "forbidden", "types_differ", "superseded", "reserved", "malformed"}


class Lost(Exception):
    """The connection has ended before the answer came."""


class _Connect(connect):
    def process_redirect(self, exc: Exception) -> Exception:
        # The link follows redirects itself, with its token.
        return exc


def origin(address: str) -> str:
    """`http://host:port` or `https://host:port`, however an address is written."""
    parts = urlsplit(address.strip() if "://" in address else f"http://{address.strip()}")
    if parts.scheme not in ("http", "https", "ws", "wss") or not parts.hostname:
        raise ValueError(f"{address!r} is no address of a bus; use http://host:7171 or https://host:7171")
    return f"{'https' if parts.scheme in ('https', 'wss') else 'http'}://{parts.netloc}"


def refusal(error: Frame) -> Refused:
    return Refused(error["code"], f"{error['message']}; {error['help']}")


class Link:
    """`greet` runs on each new connection before others may use it, `hear` gets what answers no request, and `lose` ends it."""

    def __init__(
        self,
        addresses: str,
        token: str | None,
        tls: ssl.SSLContext | None,
        *,
        greet: Callable[[], Awaitable[None]],
        hear: Callable[[Frame], None],
        lose: Callable[[], None],
    ) -> None:
        self._addresses = [origin(address) for address in addresses.split(",")]
        self.address = self._addresses[0]
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.tls = tls
        self.silence_max = 5.0
        self.trouble = "it has not answered"
        self.failure: BusError | None = None
        # The end of the present connection is expected, and final.
        self.is_leaving = False
        self._greet, self._hear, self._lose = greet, hear, lose
        self._numbers = itertools.count(1)
        self._answers: dict[int, asyncio.Queue[Frame | None]] = {}
        self._outbox: asyncio.Queue[str] | None = None
        self._usable = asyncio.Event()
        self._heard = 0.0

    async def run(self) -> None:
        """Keeps a connection until it is cancelled, or the bus refuses for good."""
        following, failures, redirects = itertools.cycle(self._addresses[1:] + self._addresses[:1]), 0, 0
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
                failures, redirects = 0 if self._usable.is_set() else failures + 1, 0
                self._end()
                if failures <= 1:
                    log.warning("no connection to the bus at %s: %s", self.address, self.trouble)
                self.address = next(following)
                # Several buses take over within a second, and a longer pause would outlast that.
                longest = 0.2 if len(self._addresses) > 1 else 2.0
                await asyncio.sleep(min(0.02 * 2 ** min(failures, 8), longest) * random.uniform(0.5, 1))
        except BusError as error:
            log.error("the bus at %s refuses: %s", self.address, error)
            self.failure = error
        finally:
            self.failure = self.failure or BusError("this client is closed")
            self._end()
            self._usable.set()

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
        is_secure = self.address.startswith("https")
        async with _Connect(
            f"ws{self.address.removeprefix('http')}/v1/bus",
            subprotocols=[Subprotocol("dacapo.v1+json")],
            additional_headers=self.headers,
            ssl=(self.tls or ssl.create_default_context()) if is_secure else None,
            compression=None,
            max_size=MESSAGE_BYTES_MAX,
            open_timeout=3,
            close_timeout=0.5,
            ping_interval=None,
        ) as socket:
            self._outbox, self._heard = asyncio.Queue(), asyncio.get_running_loop().time()
            parts = (self._read(socket), self._write(socket, self._outbox), self._keep_alive(), self._open())
            tasks = [asyncio.create_task(part) for part in parts]
            try:
                await asyncio.gather(*tasks)
            finally:
                for task in tasks:
                    task.cancel()

    async def _open(self) -> None:
        await self._greet()
        self._usable.set()

    async def _read(self, socket: ClientConnection) -> None:
        async for message in socket:
            self._heard, frames = asyncio.get_running_loop().time(), exact.loads(message)
            for frame in frames if isinstance(frames, list) else [frames]:
                if "request" in frame:
                    if answers := self._answers.get(frame["request"]):
                        answers.put_nowait(frame)
                elif frame["kind"] == "error" and "position" not in frame:
                    if frame["code"] in FINAL:
                        raise refusal(frame)
                    raise Lost(refusal(frame))
                elif frame["kind"] == "closing":
                    raise Lost(frame["reason"])
                else:
                    self._hear(frame)
        raise Lost("it has closed the connection")

    async def _write(self, socket: ClientConnection, outbox: asyncio.Queue[str]) -> None:
        while True:
            await socket.send(await outbox.get())

    async def _keep_alive(self) -> None:
        while asyncio.get_running_loop().time() < self._heard + self.silence_max:
            self.send({"kind": "ping", "nonce": 0})
            await asyncio.sleep(min(PING_EVERY, self.silence_max / 3))
        raise Lost("it has fallen silent")

    def _end(self) -> None:
        self._outbox = None
        self._usable.clear()
        for answers in self._answers.values():
            answers.put_nowait(None)
        self._answers.clear()
        self._lose()

    async def usable(self) -> None:
        """Waits for a connection."""
        while not self._usable.is_set():
            await self._usable.wait()
        if self.failure:
            raise self.failure

    def send(self, frame: Frame) -> None:
        """Sends a frame if there is a connection."""
        text = exact.dumps(frame)
        if len(text) > MESSAGE_BYTES_MAX:
            raise Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once")
        if self._outbox:
            self._outbox.put_nowait(text)

    def request(self, frame: Frame) -> tuple[int, asyncio.Queue[Frame | None]]:
        """Sends a request. Returns its number, which is to be forgotten in the end, and where its answers come."""
        number = next(self._numbers)
        self.send(frame | {"request": number})
        return number, self._answers.setdefault(number, asyncio.Queue())

    def forget(self, number: int) -> None:
        self._answers.pop(number, None)

    async def ask(self, frame: Frame) -> Frame:
        """The one answer to a request over the present connection."""
        if not self._outbox:
            raise Lost()
        number, answers = self.request(frame)
        try:
            return await answer(answers)
        finally:
            self.forget(number)


async def answer(answers: asyncio.Queue[Frame | None]) -> Frame:
    frame = await answers.get()
    if frame is None:
        raise Lost()
    if frame["kind"] == "error" and frame["code"] in ("unavailable", "limit_reached"):
        await asyncio.sleep(0.1)
        raise Lost(refusal(frame))
    if frame["kind"] == "error":
        raise refusal(frame)
    return frame

"""One WebSocket, on the side loop: it pings and extends deliveries also while a handler blocks the program's loop."""

import asyncio
import ipaddress
import ssl
import time
from collections import deque
from dataclasses import dataclass
from urllib.parse import urlsplit

from websockets import Subprotocol
from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.connection import broadcast

from . import exact
from .errors import Lost
from .events import Frame
from .inbox import Inbox
from .side_loop import SideLoop

MESSAGE_BYTES_MAX = 4 << 20
# Until a `welcome` tells the heartbeat deadline: a third of the shortest that a bus has by default.
PING_EVERY = 0.5
# However long the deadline is, since a gateway may drop an idle connection.
PING_EVERY_MAX = 1.5
# A loop's timers may be early by their resolution, and a shorter sleep would then repeat.
SLEEP_MIN = 0.01
SILENCE_MAX = 5.0
# The `request` of the frames in which the bus tells of personal fields, unasked.
NOTICE = (1 << 53) - 1
# The `request` of the frame in which it says that deliveries may be paused.
PAUSES_GRANTED = NOTICE - 1
# The `request` of the frame in which it asks a courier for the calls that have no attempt under way.
GIVE_BACK = NOTICE - 2
# Frames share a message up to this size. A larger one would save nothing more.
SHARED_BYTES_MAX = 64 << 10
# The socket is not read while so much waits for the loop. Open deliveries and reads seldom reach it, so a handler may still block.
INBOX_BYTES_MAX = 64 << 20
# After so many seconds, the thread looks again whether the loop has taken some.
LOOK_AGAIN_AFTER = 0.02
# Under this name, each frame gets the size of the message that it came in.
MESSAGE_BYTES = "message_bytes"


@dataclass(frozen=True, slots=True)
class Settings:
    """How a client reaches its buses. A loop that is blocked for `blocked_max` seconds hangs, and loses its connection."""

    addresses: list[str]
    headers: dict[str, str]
    tls: ssl.SSLContext | None
    timeout: float
    numbers: exact.Numbers
    blocked_max: float = 300


def is_loopback(address: str) -> bool:
    """Whether an address is of this machine, which no proxy can reach."""
    host = (urlsplit(address).hostname or "").rstrip(".")
    try:
        return (ip := ipaddress.ip_address(host)).is_loopback or ip.is_unspecified
    except ValueError:
        return host.rpartition(".")[2] == "localhost"


class Outbox:
    """Frames that wait for the socket, in order. Any thread may put, and one takes.

    The bus refuses a whole message if it cannot decode one frame. So only frames that are known to be well-formed share one.
    """

    def __init__(self) -> None:
        self._frames: deque[tuple[str, bool]] = deque()

    def put(self, text: str, is_well_formed: bool) -> None:
        self._frames.append((text, is_well_formed))

    def take(self) -> str | None:
        """The next message."""
        shared, size = [], 0
        while self._frames:
            text, is_well_formed = self._frames[0]
            size += len(text) if text.isascii() else len(text.encode())
            if not is_well_formed or size > SHARED_BYTES_MAX:
                break
            shared.append(text)
            self._frames.popleft()
        if shared:
            return shared[0] if len(shared) == 1 else f"[{','.join(shared)}]"
        return self._frames.popleft()[0] if self._frames else None


class _Connect(connect):
    def process_redirect(self, exc: Exception) -> Exception:
        # The link follows redirects itself, with its token.
        return exc


class Wire:
    """The public methods are for the loop that made it. The private ones run on the thread."""

    def __init__(self, address: str, settings: Settings, hello: Frame | None) -> None:
        self._address, self._settings = address, settings
        self._inbox: Inbox[list[Frame] | Exception] = Inbox()
        self._outbox = Outbox()
        self._socket: ClientConnection | None = None
        # Whether the thread is sure to look into the outbox again.
        self._is_writer_woken = False
        if hello:
            self._outbox.put(exact.dumps(hello), is_well_formed=False)
        self._welcomed, self._ended = asyncio.Event(), asyncio.Event()
        # The tokens of open deliveries, by their positions.
        self._open: dict[int, Frame] = {}
        self._silence_max, self._ping_every, self._extend_every = SILENCE_MAX, PING_EVERY, 10.0
        # When the bus and the program's loop last gave a sign of life.
        self._heard = self._pulse = time.monotonic()
        # Counts of messages: all that have arrived, up to the latest notice, and those that the loop has taken.
        self._arrived = self._with_notice = self._taken = 0
        self._bytes_arrived = self._bytes_taken = 0
        try:
            self._side = SideLoop(self._connect, self._tell_end)
        except RuntimeError as error:
            raise Lost(error) from error
        self._side.start()

    @property
    def has_unread_notice(self) -> bool:
        return self._taken < self._with_notice

    async def receive(self) -> list[Frame]:
        """The frames of the next message; first of all none, when the socket is open. Raises why it has ended."""
        frames = await self._inbox.get()
        if isinstance(frames, Exception):
            raise frames
        self._pulse, self._taken = time.monotonic(), self._taken + 1
        self._bytes_taken += frames[0][MESSAGE_BYTES] if frames else 0
        return frames

    def send(self, text: str, is_well_formed: bool) -> None:
        """The thread is woken at once, since the caller's loop may block next. The frames that come until it runs go together."""
        self._outbox.put(text, is_well_formed)
        if not self._is_writer_woken:
            self._is_writer_woken = True
            self._side.call(self._write)

    def release(self, position: int, token: Frame) -> None:
        """Extends a delivery no more."""
        self._side.call(self._release, position, token)

    async def close(self) -> None:
        self._side.cancel()
        await self._ended.wait()

    def _tell_end(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        why = error if isinstance(error, Exception) else Lost("it has closed the connection")
        self._side.call_home(self._inbox.put, why)
        self._side.call_home(self._ended.set)

    async def _connect(self) -> None:
        async with _Connect(
            f"ws{self._address.removeprefix('http')}/v1/bus",
            subprotocols=[Subprotocol("dacapo.v1+json")],
            additional_headers=self._settings.headers,
            ssl=await self._tls() if self._address.startswith("https") else None,
            proxy=None if is_loopback(self._address) else True,
            compression=None,
            max_size=MESSAGE_BYTES_MAX,
            open_timeout=3,
            close_timeout=0.5,
            ping_interval=None,
        ) as socket:
            self._socket = socket
            self._write()
            self._pass_on([], 0)
            tasks = [asyncio.create_task(part) for part in (self._read(socket), self._keep_alive(), self._extend())]
            try:
                await asyncio.gather(*tasks)
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

    async def _tls(self) -> ssl.SSLContext:
        """The certificates take long to load, and the thread has the heartbeats of other sockets to send."""
        if self._settings.tls:
            return self._settings.tls
        return await asyncio.to_thread(ssl.create_default_context)

    async def _read(self, socket: ClientConnection) -> None:
        async for message in socket:
            frames = exact.loads(message, self._settings.numbers)
            self._pass_on(frames if isinstance(frames, list) else [frames], len(message))
            while self._bytes_arrived - self._bytes_taken > INBOX_BYTES_MAX:
                await asyncio.sleep(LOOK_AGAIN_AFTER)
                # This silence is not the bus's.
                self._heard = time.monotonic()
        raise Lost("it has closed the connection")

    def _pass_on(self, frames: list[Frame], size: int) -> None:
        self._heard, self._arrived = time.monotonic(), self._arrived + 1
        self._bytes_arrived += size if frames else 0
        for frame in frames:
            frame[MESSAGE_BYTES] = size
            self._note(frame)
        self._side.call_home(self._inbox.put, frames)

    def _note(self, frame: Frame) -> None:
        match frame["kind"]:
            case "deliver":
                self._open[frame["event"]["position"]] = frame["token"]
            case "completed":
                self._open.pop(frame["position"], None)
            case "fenced":
                self._release(frame["position"], frame["token"])
            case "events" if frame["request"] == NOTICE:
                self._with_notice = self._arrived
            case "welcome":
                self._silence_max = frame["heartbeat_deadline_ms"] / 1000
                self._ping_every = min(self._silence_max / 3, PING_EVERY_MAX)
                self._extend_every = frame["delivery_deadline_ms"] / 3000
                self._welcomed.set()

    def _release(self, position: int, token: Frame) -> None:
        if self._open.get(position) == token:
            del self._open[position]

    def _write(self) -> None:
        self._is_writer_woken = False
        while self._socket and (message := self._outbox.take()):
            # Unlike `send`, it needs no task. It passes over a socket that has closed, which the reader tells of.
            broadcast([self._socket], message)

    def _send_own(self, frame: Frame) -> None:
        self._outbox.put(exact.dumps(frame), is_well_formed=False)
        self._write()

    async def _keep_alive(self) -> None:
        while (now := time.monotonic()) < self._heard + self._silence_max:
            if now > self._pulse + self._settings.blocked_max + self._silence_max:
                raise Lost(f"this program's event loop was blocked for more than {self._settings.blocked_max} s")
            self._send_own({"kind": "ping", "nonce": 0})
            # The last sleep ends when the silence is too long.
            await asyncio.sleep(min(self._ping_every, max(self._heard + self._silence_max - now, SLEEP_MIN)))
        raise Lost("it has fallen silent")

    async def _extend(self) -> None:
        await self._welcomed.wait()
        while True:
            await asyncio.sleep(self._extend_every)
            for position, token in self._open.items():
                self._send_own({"kind": "extend", "position": position, "token": token})

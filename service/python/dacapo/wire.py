"""One WebSocket, on a thread of its own: it pings and extends deliveries also while a handler blocks the program's loop."""

import asyncio
import contextlib
import ipaddress
import ssl
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import urlsplit

from websockets import ConnectionClosed, Subprotocol
from websockets.asyncio.client import ClientConnection, connect

from . import exact
from .errors import Lost
from .events import Frame
from .inbox import Inbox
from .side_tasks import detached_context

MESSAGE_BYTES_MAX = 4 << 20
# A third of the shortest heartbeat deadline that a bus has by default.
PING_EVERY = 0.5
SILENCE_MAX = 5.0
# The `request` of the frames in which the bus tells of personal fields, unasked.
NOTICE = (1 << 53) - 1
# The `request` of the frame in which it says that deliveries may be paused.
PAUSES_GRANTED = NOTICE - 1
# The `request` of the frame in which it asks a courier for the calls that have no attempt under way.
GIVE_BACK = NOTICE - 2
# Frames share a message up to this size. A larger one would save nothing more.
SHARED_BYTES_MAX = 64 << 10
# So long after a write, the thread looks for frames again by itself. A loop that blocks delays a frame by no more.
LOOK_AGAIN_AFTER = 0.02
# The socket is not read while so much waits for the loop. Open deliveries and reads seldom reach it, so a handler may still block.
INBOX_BYTES_MAX = 64 << 20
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


def has_threads() -> bool:
    """gevent and eventlet put greenlets in their place, in which no second loop can run."""
    return threading.get_ident.__module__ == "_thread"


def is_loopback(address: str) -> bool:
    """Whether an address is of this machine, which no proxy can reach."""
    host = (urlsplit(address).hostname or "").rstrip(".")
    try:
        return (ip := ipaddress.ip_address(host)).is_loopback or ip.is_unspecified
    except ValueError:
        return host.rpartition(".")[2] == "localhost"


def _new_loop_like(loop: asyncio.AbstractEventLoop) -> asyncio.AbstractEventLoop:
    """A program that has chosen uvloop gets its speed for the socket too."""
    return type(loop)() if type(loop).__module__ == "uvloop" else asyncio.new_event_loop()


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
    """The public methods are for the loop that made it. The private ones run on the thread, but for `_on_thread`."""

    def __init__(self, address: str, settings: Settings, hello: Frame | None) -> None:
        self._address, self._settings = address, settings
        self._home = asyncio.get_running_loop()
        self._loop = _new_loop_like(self._home) if has_threads() else self._home
        self._inbox: Inbox[list[Frame] | Exception] = Inbox()
        self._outbox, self._has_frames = Outbox(), asyncio.Event()
        # Whether the writer is sure to look into the outbox again.
        self._is_writer_woken = False
        self._will_look_again = False
        if hello:
            self._send_own(hello)
        self._welcomed, self._ended = asyncio.Event(), asyncio.Event()
        # The tokens of open deliveries, by their positions.
        self._open: dict[int, Frame] = {}
        self._silence_max, self._extend_every = SILENCE_MAX, 10.0
        # When the bus and the program's loop last gave a sign of life.
        self._heard = self._pulse = time.monotonic()
        # Counts of messages: all that have arrived, up to the latest notice, and those that the loop has taken.
        self._arrived = self._with_notice = self._taken = 0
        self._bytes_arrived = self._bytes_taken = 0
        self._task = self._loop.create_task(self._connect())
        self._task.add_done_callback(self._tell_end)
        if self._loop is not self._home:
            try:
                threading.Thread(target=self._run, name="dacapo-socket", daemon=True).start()
            except RuntimeError as error:
                self._loop.close()
                raise Lost(error) from error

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
        """Waking the thread costs more than a frame. So while it is busy, the frames of one turn of the caller's loop go together."""
        self._outbox.put(text, is_well_formed)
        if self._is_writer_woken:
            return
        self._is_writer_woken = True
        if self._will_look_again and not self._home.is_closed():
            self._home.call_soon(self._on_thread, self._has_frames.set, context=detached_context())
        else:
            # The caller's loop may block next.
            self._on_thread(self._has_frames.set)

    def release(self, position: int, token: Frame) -> None:
        """Extends a delivery no more."""
        self._on_thread(lambda: self._release(position, token))

    async def close(self) -> None:
        self._on_thread(self._has_frames.set)
        # One turn later, so that what was sent is written first.
        self._on_thread(lambda: self._loop.call_soon(self._task.cancel))
        await self._ended.wait()

    def _on_thread(self, work: Callable[[], object]) -> None:
        # If the thread has ended, `receive` tells why.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(work, context=detached_context())

    def _run(self) -> None:
        with contextlib.closing(self._loop):
            self._loop.run_until_complete(asyncio.wait([self._task]))
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())

    def _tell_end(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        why = error if isinstance(error, Exception) else Lost("it has closed the connection")
        # The program may have closed its loop without stopping the client.
        with contextlib.suppress(RuntimeError):
            self._home.call_soon_threadsafe(self._inbox.put, why)
            self._home.call_soon_threadsafe(self._ended.set)

    async def _connect(self) -> None:
        async with _Connect(
            f"ws{self._address.removeprefix('http')}/v1/bus",
            subprotocols=[Subprotocol("dacapo.v1+json")],
            additional_headers=self._settings.headers,
            ssl=(self._settings.tls or ssl.create_default_context()) if self._address.startswith("https") else None,
            proxy=None if is_loopback(self._address) else True,
            compression=None,
            max_size=MESSAGE_BYTES_MAX,
            open_timeout=3,
            close_timeout=0.5,
            ping_interval=None,
        ) as socket:
            self._pass_on([], 0)
            tasks = [asyncio.create_task(part) for part in (self._read(socket), self._write(socket), self._keep_alive(), self._extend())]
            try:
                await asyncio.gather(*tasks)
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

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
        self._home.call_soon_threadsafe(self._inbox.put, frames)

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
                self._extend_every = frame["delivery_deadline_ms"] / 3000
                self._welcomed.set()

    def _release(self, position: int, token: Frame) -> None:
        if self._open.get(position) == token:
            del self._open[position]

    async def _write(self, socket: ClientConnection) -> None:
        # The reader ends the connection, after the last frames of the bus.
        with contextlib.suppress(ConnectionClosed):
            while True:
                await self._has_frames.wait()
                self._has_frames.clear()
                if self._is_writer_woken and not self._will_look_again:
                    self._will_look_again = True
                    self._loop.call_later(LOOK_AGAIN_AFTER, self._look_again)
                self._is_writer_woken = False
                while message := self._outbox.take():
                    await socket.send(message)

    def _look_again(self) -> None:
        self._will_look_again = False
        self._has_frames.set()

    def _send_own(self, frame: Frame) -> None:
        self._outbox.put(exact.dumps(frame), is_well_formed=False)
        self._has_frames.set()

    async def _keep_alive(self) -> None:
        while (now := time.monotonic()) < self._heard + self._silence_max:
            if now > self._pulse + self._settings.blocked_max + self._silence_max:
                raise Lost(f"this program's event loop was blocked for more than {self._settings.blocked_max} s")
            self._send_own({"kind": "ping", "nonce": 0})
            await asyncio.sleep(min(PING_EVERY, self._silence_max / 3))
        raise Lost("it has fallen silent")

    async def _extend(self) -> None:
        await self._welcomed.wait()
        while True:
            await asyncio.sleep(self._extend_every)
            for position, token in self._open.items():
                self._send_own({"kind": "extend", "position": position, "token": token})

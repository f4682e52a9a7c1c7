"""Stands between a puppet and the bus, and watches, holds, changes and cuts. Plain HTTP passes as it is."""

import contextlib
import json
import socket
import threading

from . import until


class Relay:
    def __init__(self, bus_port):
        self.bus_port, self.listener = bus_port, socket.create_server(("127.0.0.1", 0))
        self.address = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        # The frames of both directions, as they came. No kind is used in both.
        self.frames = []
        # Takes each frame, and returns the one to pass on, or None.
        self.change = lambda frame: frame
        self.is_open, self.turned_away = True, 0
        self.lock, self.sockets, self.directions, self.wanted = threading.RLock(), [], [], None
        in_background(self._accept)

    def all(self, kind, **fields):
        return [it for it in self.frames[:] if it["kind"] == kind and fields.items() <= it.items()]

    def until(self, kind, count=1, **fields):
        """Returns the frame that makes so many of this kind."""
        return until(lambda: self.all(kind, **fields)[count - 1 :], f"{count} of {kind} {fields}")[0]

    def redelivered(self):
        return [it["event"]["id"] for it in self.all("deliver") if it["token"]["attempt"] > 1]

    def hold(self, kind, having=""):
        """Holds the next such frame with this text in it, and all behind it but heartbeats. The names in `only` do not count."""
        self.wanted = lambda frame: frame["kind"] == kind and having in json.dumps(frame | {"only": None})

    def held(self):
        return until(lambda: next((it.held for it in self.directions if it.held), None), "a frame to hold")[0]

    def release(self):
        """Passes on what is held, as one message."""
        with self.lock:
            for direction in self.directions:
                direction.send(direction.held)
                direction.held = []

    def tell(self, frame):
        """Sends the puppet a frame as if it were the bus's."""
        with self.lock:
            for direction in self.directions:
                if not direction.is_to_bus:
                    direction.send([frame])

    def cut(self, stay_closed=False):
        """Ends all connections. What is held is lost."""
        with self.lock:
            self.is_open = not stay_closed
            shut(*self.sockets)
            self.sockets, self.directions = [], []

    def close(self):
        self.cut(stay_closed=True)
        shut(self.listener)
        self.listener.close()

    def _accept(self):
        while True:
            in_background(self._serve, self.listener.accept()[0])

    def _serve(self, puppet):
        with puppet, socket.socket() as bus:
            with self.lock:
                if not self.is_open or bus.connect_ex(("127.0.0.1", self.bus_port)):
                    self.turned_away += 1
                    return
                self.sockets += [puppet, bus]
            for thread in [in_background(self._carry, puppet, bus, True), in_background(self._carry, bus, puppet, False)]:
                thread.join()

    def _carry(self, source, target, is_to_bus):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with source.makefile("rb") as reader, contextlib.suppress(OSError, EOFError):
            head = b""
            while not head.endswith(b"\r\n\r\n"):
                head += exactly(reader, 1)
            target.sendall(head)
            if b"upgrade: websocket" in head.lower():
                self.directions.append(direction := Direction(target, is_to_bus))
                while True:
                    self._pass(direction, *message(reader))
            while data := reader.read1():
                target.sendall(data)
        target.shutdown(socket.SHUT_WR)

    def _pass(self, direction, opcode, payload):
        with self.lock:
            if opcode != TEXT:
                return direction.write(opcode, payload)
            came, passing = json.loads(payload), []
            came = came if isinstance(came, list) else [came]
            for frame in filter(None, map(self.change, came)):
                if self.wanted and self.wanted(frame):
                    self.wanted = None
                    direction.held.append(frame)
                else:
                    (direction.held if direction.held and frame["kind"] not in ("ping", "pong") else passing).append(frame)
            self.frames += came
            # Numbers keep their digits unless a scenario touches the message.
            return direction.write(TEXT, payload) if passing == came else direction.send(passing)


TEXT = 1


class Direction:
    def __init__(self, target, is_to_bus):
        self.target, self.is_to_bus, self.held = target, is_to_bus, []

    def send(self, frames):
        if frames:
            self.write(TEXT, json.dumps(frames).encode())

    def write(self, opcode, payload):
        size = len(payload)
        code, length = (size, b"") if size < 126 else (126, size.to_bytes(2)) if size < 1 << 16 else (127, size.to_bytes(8))
        # A client must mask its messages. A mask of zeros changes nothing.
        head = bytes([0x80 | opcode, self.is_to_bus << 7 | code]) + length + bytes(4 * self.is_to_bus)
        with contextlib.suppress(OSError):
            self.target.sendall(head + payload)


def message(reader):
    """Reads a WebSocket message, and returns its opcode and payload."""
    first, second = exactly(reader, 2)
    size = second & 127
    if size >= 126:
        size = int.from_bytes(exactly(reader, 2 if size == 126 else 8))
    mask, payload = exactly(reader, 4 * (second >> 7)), exactly(reader, size)
    if mask:
        payload = (int.from_bytes(payload) ^ int.from_bytes((mask * (size // 4 + 1))[:size])).to_bytes(size)
    return first & 15, payload if first & 0x80 else payload + message(reader)[1]


def exactly(reader, size):
    if len(data := reader.read(size)) < size:
        raise EOFError
    return data


def shut(*sockets):
    for it in sockets:
        with contextlib.suppress(OSError):
            it.shutdown(socket.SHUT_RDWR)


def in_background(work, *arguments):
    """Runs until the work is done, or its socket is closed."""

    def run():
        with contextlib.suppress(OSError):
            work(*arguments)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread

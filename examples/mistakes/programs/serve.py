"""What the programs in Python have in common: a small HTTP server, a client, and a store that is right.

`PUT /numbers` adds the number in its body, and `GET /numbers` lists all.
"""

import os
import socket
import threading
from collections.abc import Callable, Iterable

MISTAKE = "MISTAKE" in os.environ

Add = Callable[[int], None]
Numbers = Callable[[], Iterable[int]]


def sync(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def store(number: int) -> None:
    """The store has an empty file for each number."""
    open(str(number), "w").close()
    sync(str(number))
    sync(".")


def stored() -> list[int]:
    return [int(name) for name in os.listdir() if name.isdigit()]


def load(path: str) -> set[int]:
    if not os.path.exists(path):
        return set()
    with open(path) as file:
        return {int(word) for word in file.read().split() if word.isdigit()}


def save(path: str, numbers: set[int], temporary: str = "new") -> None:
    """Replaces a file at once, and durably."""
    with open(temporary, "w") as file:
        file.write(" ".join(map(str, sorted(numbers))))
    sync(temporary)
    os.rename(temporary, path)
    sync(".")


def request(number: int) -> bytes:
    return b"PUT /numbers HTTP/1.1\r\ncontent-length: %d\r\n\r\n%d" % (len(str(number)), number)


def receive(connection: socket.socket) -> bytes:
    """A whole request or answer."""
    message = b""
    while True:
        head, end, body = message.partition(b"\r\n\r\n")
        length = head.lower().partition(b"content-length:")[2].partition(b"\r")[0]
        if end and len(body) >= int(length or 0):
            return message
        more = connection.recv(65536)
        if not more:
            raise ConnectionError("closed in the middle of a message")
        message += more


def forward(number: int, timeout: float | None = 1) -> None:
    """Has the host `store` add a number."""
    with socket.create_connection(("store", 80), timeout) as connection:
        connection.sendall(request(number))
        if not receive(connection).startswith(b"HTTP/1.1 200"):
            raise ConnectionError("the store has refused")


def answer(status: int, body: bytes) -> bytes:
    return b"HTTP/1.1 %d -\r\ncontent-length: %d\r\n\r\n%s" % (status, len(body), body)


def answer_to(message: bytes, add: Add, numbers: Numbers) -> bytes:
    try:
        if message.startswith(b"GET"):
            return answer(200, " ".join(map(str, numbers())).encode())
        add(int(message.partition(b"\r\n\r\n")[2]))
        return answer(200, b"")
    except OSError as error:
        return answer(503, str(error).encode())


def accept(handle: Callable[[socket.socket], object], threads: bool = False) -> None:
    def run(connection: socket.socket) -> None:
        with connection:
            connection.settimeout(1)
            try:
                handle(connection)
            except OSError as error:
                print("a customer has left:", error, flush=True)

    listener = socket.create_server(("", 80))
    while True:
        connection = listener.accept()[0]
        if threads:
            threading.Thread(target=run, args=[connection]).start()
        else:
            run(connection)


def serve(add: Add, numbers: Numbers = stored, threads: bool = False) -> None:
    accept(lambda connection: connection.sendall(answer_to(receive(connection), add, numbers)), threads)

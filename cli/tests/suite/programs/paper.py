"""A newsletter, its store and its provider. The arguments after the role switch on mistakes, and harmless things that look like some."""

import _socket as socket
import _thread
import os
import sys
import time

ROLE, *TRAITS = sys.argv[1:]
SECRET = os.urandom(8).hex() if "own-secret" in TRAITS else "5ec2e7f0a1b2c3d4"
kept: list[socket.socket] = []
cache: dict[int, list[str]] = {}
remembered: dict[str, str] = {}
lock = _thread.allocate_lock()


def connect(host: str) -> socket.socket:
    connection = socket.socket()
    connection.connect((host.encode(), 80))
    return connection


def ask(verb: str, name: str, item: str = "-") -> list[str]:
    """Returns a list of the store as it was before. `add` appends to it, and `set` does unless it has the item."""
    with lock:
        try:
            kept[:] = kept or [connect("store")]
            kept[0].sendall(f"{verb} {name} {item}\n".encode())
            reply = kept[0].recv(9999).decode()
            if not reply:
                raise ConnectionError("the store has gone")
            return reply.split()[1:]
        except OSError:
            if "keeps-connection" not in TRAITS:
                kept.clear()
            raise


def store(connection: socket.socket) -> None:
    while line := connection.recv(999).decode():
        verb, name, item = line.split()
        with lock, open(name + SECRET, "a+") as file:
            file.seek(0)
            items = file.read().split()
            if verb == "add" or verb == "set" and item not in items:
                file.write(item + " ")
        connection.sendall(" ".join(["ok", *items, "\n"]).encode())


def call(path: str) -> None:
    connection = connect("example.com")
    connection.sendall(f"POST {path} HTTP/1.1\r\nHost: example.com\r\nContent-Length: 0\r\n\r\n".encode())
    connection.recv(999)
    connection.close()


def handle(path: str, request: str) -> tuple[int, object]:
    if path in ("/token", "/login"):
        return 200, {"access_token": SECRET}
    if ROLE == "provider":
        return 200, {}
    if path == "/me":
        return 200 if SECRET in request else 401, {"host": socket.gethostname()}
    if path == "/join":
        ask("set", "readers", "ann")
        cache.clear()
        remembered["last"] = "ann"
        return 201, {}
    if path == "/last":
        return 200, [remembered["last"]]
    if "broken" in remembered:
        raise RuntimeError("the upgrade has failed")
    if path == "/cached":
        return 200, cache.setdefault(int(time.time()) // 3 if "brief-cache" in TRAITS else 0, ask("get", "readers"))
    return 200, ask("get", path[1:])


def respond(connection: socket.socket) -> None:
    request = connection.recv(9999).decode()
    try:
        status, value = handle(request.split()[1], request)
    except Exception as error:
        print(repr(error), file=sys.stderr)
        status, value = 500, {}
    body = repr(value).replace("'", '"')
    connection.sendall(f"HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    connection.close()


def start() -> None:
    if "single" in TRAITS and ask("set", "owner", "me"):
        sys.exit("another instance runs")
    ask("add" if "seeds" in TRAITS else "set", "plans", "free")
    if "heartbeat" in TRAITS:
        call("/heartbeat")
    for reader in ask("get", "readers"):
        if "token" in TRAITS:
            call("/token")
        if "migrates" in TRAITS:
            ask("set", "plans", "legacy")
        if "greets" in TRAITS or "greets-once" in TRAITS and not ask("set", "greeted", reader):
            call(f"/mail/{reader}")
        if "breaks" in TRAITS:
            remembered["broken"] = "yes"


def print_cards() -> None:
    while True:
        time.sleep(2)
        try:
            for reader in set(ask("get", "readers")) - set(ask("get", "cards")):
                ask("set", "cards", reader)
        except OSError:
            if "exits" in TRAITS:
                os._exit(1)
            if "loop-ends" in TRAITS:
                raise


def send_digests(seconds: int) -> None:
    while True:
        time.sleep(seconds - time.time() % seconds + 0.5)
        if "heartbeat" in TRAITS:
            call("/heartbeat")
        tick = str(time.time() // seconds)
        if "claims" not in TRAITS or tick not in ask("set", "ticks", tick):
            for reader in ask("get", "readers"):
                call(f"/mail/{reader}")


if ROLE == "app":
    time.sleep(0.1)
    start()
    if "cards" in TRAITS:
        _thread.start_new_thread(print_cards, ())
    if "digests" in TRAITS:
        _thread.start_new_thread(send_digests, (86400 if "nightly" in TRAITS else 20,))
listener = socket.socket()
listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
listener.bind(("0.0.0.0", 80))
listener.listen(99)
while True:
    accepted = socket.socket(fileno=listener._accept()[0])  # type: ignore[attr-defined]
    _thread.start_new_thread(store if ROLE == "store" else respond, (accepted,))

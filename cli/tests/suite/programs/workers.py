"""One lost update behind several kinds of servers and connections: `workers.py SERVER STORE`.

POST /shout reads a text and writes it back in capitals. It loses the letter that POST /append adds in between.
"""

import _sqlite3 as sqlite3
import queue
import socket
import sys
import threading
from collections.abc import Callable

SERVER, STORE = sys.argv[1:]
whole_request, one_call = threading.Lock(), threading.Lock()
jobs: queue.Queue[tuple[socket.socket, bytes]] = queue.Queue()
callers: queue.Queue[queue.Queue[str]] = queue.Queue()


def start(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments).start()


def sql(statement: str, *values: str) -> str:
    with one_call if STORE == "locked-sqlite" else threading.Lock():
        database = sqlite3.connect("text.db", isolation_level=None, timeout=60)
        rows = database.execute(statement, values).fetchall()
        database.close()
    return rows[0][0] if rows else ""


def redis(*words: str) -> str:
    reply: queue.Queue[str] = queue.Queue()
    with one_call:
        callers.put(reply)
        connection.sendall("".join([f"*{len(words)}\r\n", *(f"${len(it)}\r\n{it}\r\n" for it in words)]).encode())
        if STORE == "pool-of-one":
            return reply.get()
    return reply.get()


def hand_out_replies() -> None:
    lines = connection.makefile()
    for line in lines:
        callers.get().put(next(lines).strip() if line[0] == "$" and line[1] != "-" else "")


def with_sqlite(path: bytes) -> str:
    if path == b"/append":
        return sql("update texts set text = text || 'b'")
    if path == b"/visit":
        return sql("insert into visits values (1)")
    if path == b"/shout":
        return sql("update texts set text = ?", sql("select text from texts").upper())
    return sql("select text || (select count(*) from visits) from texts")


def with_redis(path: bytes) -> str:
    if path == b"/append":
        redis("GET", "session")
        return redis("APPEND", "text", "b")
    if path == b"/visit":
        return redis("INCR", "visits")
    if path == b"/shout":
        return redis("SET", "text", redis("GET", "text").upper())
    return redis("GET", "text") + redis("GET", "visits")


def respond(client: socket.socket, request: bytes) -> None:
    with client, whole_request if SERVER == "mutex" else threading.Lock():
        text = (with_sqlite if "sqlite" in STORE else with_redis)(request.split()[1])
        client.sendall(f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def serve(client: socket.socket) -> None:
    respond(client, client.recv(4096))


def forward(client: socket.socket) -> None:
    with client, socket.socket(socket.AF_UNIX) as upstream:
        upstream.connect("worker.sock")
        upstream.sendall(client.recv(4096))
        client.sendall(upstream.recv(4096))


def forever(work: Callable[[], None]) -> None:
    while True:
        work()


if "sqlite" in STORE:
    sql("create table if not exists texts as select 'a' as text")
    sql("create table if not exists visits (one)")
else:
    connection = socket.create_connection(("redis", 6379))
    start(hand_out_replies)
    redis("SETNX", "text", "a")
if SERVER == "proxy":
    worker = socket.socket(socket.AF_UNIX)
    worker.bind("worker.sock")
    worker.listen()
    start(forever, lambda: serve(worker.accept()[0]))
elif SERVER == "queue":
    start(forever, lambda: respond(*jobs.get()))
listener = socket.create_server(("0.0.0.0", 80))
while True:
    accepted = listener.accept()[0]
    if SERVER == "one-worker":
        serve(accepted)
    elif SERVER == "queue":
        jobs.put((accepted, accepted.recv(4096)))
    else:
        start(forward if SERVER == "proxy" else serve, accepted)

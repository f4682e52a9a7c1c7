"""Loses an update, and uses a file, SQLite and a peer. The argument says how it serves.

A comment `told:` has words of the action that its line causes.
"""

import sys

MODE = sys.argv[1]
if MODE == "gevent":
    __import__("gevent.monkey").monkey.patch_all()

import socket  # noqa: E402
import sqlite3  # noqa: E402
import threading  # noqa: E402
from typing import Any  # noqa: E402

REQUEST = b"GET /%s HTTP/1.1\r\n\r\n"
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nConnection: close\r\n\r\n%d"


def read() -> int:
    db = sqlite3.connect("/a.db")
    db.execute("select * from users").fetchall()
    [(count,)] = db.execute("select n from counts")  # told: users (id 1)
    db.close()
    return int(count)


def erhöhe(count: int) -> None:
    db = sqlite3.connect("/a.db", isolation_level=None)
    db.execute("update counts set n = ?", [count + 1])  # told: updates counts
    db.close()
    with open("/note", "wb", buffering=0) as note:
        note.write(b"counted")  # told: counted


def in_thread(client: socket.socket) -> None:
    with client:
        request, count = client.recv(999), read()
        if request.startswith(b"POST"):
            with socket.create_connection(("peer", 80)) as peer:
                peer.sendall(REQUEST % b"thread")  # told: GET /thread
                peer.recv(999)
            erhöhe(count)
        client.sendall(RESPONSE % count)


async def in_task(reader: Any, client: Any) -> None:
    request, count = await reader.read(999), read()
    if request.startswith(b"POST"):
        replies, peer = await asyncio.open_connection("peer", 80)
        peer.write(REQUEST % b"task")  # told: GET /task
        await replies.read(999)
        peer.close()
        replies, peer = await asyncio.open_connection("peer", 80)
        loop.call_soon(peer.write, REQUEST % b"nobody")
        await replies.read(999)
        peer.close()
        erhöhe(count)
    client.write(RESPONSE % count)
    client.close()


listener = socket.create_server(("", 80))
while MODE == "peer":
    with listener.accept()[0] as caller:
        if caller.recv(999):
            caller.sendall(RESPONSE % 0)
sqlite3.connect("/a.db").executescript(
    "create table users as select 1 id; create table counts as select 0 n"
)
while MODE in ("threads", "gevent"):
    threading.Thread(target=in_thread, args=listener.accept()[:1]).start()

import asyncio  # noqa: E402

loop = __import__(MODE).new_event_loop()
asyncio.set_event_loop(loop)
server = loop.run_until_complete(asyncio.start_server(in_task, sock=listener))
loop.run_forever()

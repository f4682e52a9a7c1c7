"""A jar of coins in SQLite. Each route has a lock of its own, so only two different routes lose an update."""

import collections
import os
import socket
import sqlite3
import threading

locks: dict[str, threading.Lock] = collections.defaultdict(threading.Lock)
# The program aborts if /light is not followed by /douse. These two share a lock.
fuse = threading.Timer(60, os.abort)


def sql(text: str) -> list[tuple[int]]:
    database = sqlite3.connect("jar.db", isolation_level=None, timeout=60)
    try:
        return database.execute(text).fetchall()
    finally:
        database.close()


def handle(path: str) -> tuple[int, str]:
    with locks["fuse" if path in ("/light", "/douse") else path]:
        if path == "/light" and fuse.ident is None:
            fuse.start()
        if path == "/douse":
            fuse.cancel()
        coins = sql("select coins from jar")[0][0]
        if path in ("/jar", "/favicon.ico"):
            return 200, f'{{"coins": {coins}}}'
        coins += -1 if path == "/take" else 5
        if coins < 0:
            return 409, "{}"
        sql(f"update jar set coins = {coins}")
        return 200, "{}"


def serve(connection: socket.socket) -> None:
    with connection:
        if words := connection.recv(9999).decode().split():
            is_refused = words[1] == "/stamp" and "X-StampID:" not in words
            status, body = (400, "{}") if is_refused else handle(words[1])
            connection.sendall(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


sql("create table if not exists jar as select 0 as coins")
listener = socket.create_server(("0.0.0.0", 8000))
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()

"""A guild with mistakes that only circumstances show, and correct routes that resemble them.

With the argument `fixed` it has no mistake, and with `provider` it is its own provider.
"""

import _thread
import json
import os
import socket
import sqlite3
import sys
import time

FIXED = "fixed" in sys.argv
SCHEMA = """
create table bills (id integer primary key, total, paid, state);
insert into bills values (1, 90, 0, 'open'), (2, 90, 0, 'open'), (3, 90, 0, 'open'), (4, 90, 0, 'open');
create table notes (id integer primary key, uuid, text);
create table till as select 0 as cash;
"""
db = sqlite3.connect("/guild.db", isolation_level=None, check_same_thread=False)
db.row_factory = sqlite3.Row
lock = _thread.allocate_lock()
cache: dict[str, tuple[float, object]] = {}
counts = {"views": 0, "unread": 1, "free": 8}


def sql(statement: str, *values: object) -> list[dict[str, object]]:
    return [dict(row) for row in db.execute(statement, values)]


def call(path: str, body: object) -> None:
    text = json.dumps(body)
    with socket.create_connection(("provider", 80), timeout=60) as link:
        head = f"POST {path} HTTP/1.1\r\nContent-Length: {len(text)}"
        link.sendall(f"{head}\r\n\r\n{text}".encode())
        link.recv(9999)


def change(action: str, bill: str, body: dict[str, str]) -> int:
    uuid = body.get("id") or body.get("idempotency_key")
    is_known = sql("select 1 from notes where uuid = ?", uuid)
    if FIXED and sql("select 1 from bills where id = ? and state = 'paid'", bill):
        return 409
    if action in ("pay", "part", "slice"):
        call("/charges", {"amount": 90 if action == "pay" else 30})
    if action in ("pay", "cash"):
        sql("update bills set state = 'paid' where id = ?", bill)
    if action == "cash":
        sql("update till set cash = cash + 90")
    if action == "part":
        sql("update bills set state = 'begun', paid = paid + 30 where id = ?", bill)
    if action == "slice":
        sql("update bills set state = 'begun' where id = ?", bill)
    if action in ("invite", "join"):
        call("/send", {"to": "ann@example.com"})
    is_repeat = is_known and (FIXED or action == "join")
    if action in ("draft", "order", "join", "comment", "slice") and not is_repeat:
        sql("insert into notes values (null, ?, ?)", uuid, action)
    counts["unread"] += 1
    if FIXED:
        cache.pop("cached", None)
    return 200


def read(name: str) -> object:
    if name in ("bills", "notes", "till"):
        return sql(f"select * from {name}")
    if name in ("views", "unread"):
        count = counts[name]
        counts[name] = count + 1 if name == "views" else 0
        return {name: count}
    # An entry that has expired is served once more.
    until, notes = cache.get(name, (0, read("notes")))
    if until < time.time():
        cache[name] = time.time() + (30 if name == "brief" else 3600), read("notes")
    return notes


def borrow() -> None:
    while counts["free"] <= 0:
        time.sleep(20)
    counts["free"] -= 1


def use_pool(name: str) -> int:
    if name != "nested" and counts["free"] <= 0:
        return 503
    borrow()
    time.sleep(0.1)
    if name == "nested" and not FIXED:
        borrow()
        counts["free"] += 1
    if name == "fragile" and counts["free"] <= 0 and not FIXED:
        os._exit(7)
    if name != "missing" or FIXED:
        counts["free"] += 1
    return 404 if name == "missing" else 200


def handle(method: str, path: str, body: str) -> tuple[int, object]:
    name, _, rest = path[1:].partition("/")
    if "provider" in sys.argv:
        return 200, {}
    if rest == "guarded":
        call("/introspect", {})
    if name == "pool":
        return use_pool(rest), {}
    with lock:
        if method == "GET":
            return 200, read(name)
        return change(name, rest, json.loads(body or "{}")), {}


def serve(link: socket.socket) -> None:
    with link, link.makefile() as lines:
        method, path, _ = lines.readline().split()
        head = dict(line.lower().split(":", 1) for line in iter(lines.readline, "\n"))
        status, value = handle(
            method, path, lines.read(int(head.get("content-length", 0)))
        )
        text = json.dumps(value)
        link.sendall(
            f"HTTP/1.0 {status} -\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()
        )


if not sql("select 1 from sqlite_master"):
    db.executescript(SCHEMA)
listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))

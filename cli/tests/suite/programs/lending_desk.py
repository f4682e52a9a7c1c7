"""Counts loans, returns and fines in SQLite. Fines and returns share a table, so they are a pair."""

import _socket
import _sqlite3
import _thread


def ask(sql: str) -> list[tuple[int]]:
    db = _sqlite3.connect("/db", isolation_level=None)
    try:
        return db.execute(sql).fetchall()
    finally:
        db.close()


def lend() -> None:
    ask("update shelf set n = n + 1")


def take_back() -> None:
    ask("update desk set n = n + 2")


def charge() -> None:
    ask("update desk set n = n + 3")


def serve(link: _socket.socket) -> None:
    method, path = link.recv(9999).decode().split()[:2]
    body = ""
    if method == "POST":
        {"loans": lend, "returns": take_back, "fines": charge}[path[1:]]()
    else:
        body = str([n for (n,) in ask("select n from shelf union all select n from desk")])
    link.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    link.close()


for table in ("shelf", "desk"):
    ask(f"create table if not exists {table} as select 40 as n")
server = _socket.socket()
server.bind(("", 80))
server.listen()
while True:
    _thread.start_new_thread(serve, (_socket.socket(fileno=server._accept()[0]),))  # type: ignore[attr-defined]

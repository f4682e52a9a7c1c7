"""A theatre's box office. It can sell its seat twice, and trusts the order of webhooks."""

import sqlite3
import _thread
import socket


def handle(db: sqlite3.Connection, method: str, folder: str, name: str) -> int:
    if folder == "seat":
        if db.execute("select 1 from guests where name != ?", [name]).fetchall():
            return 409
        db.execute("insert or ignore into guests values (?)", [name])
    elif method == "POST":
        db.execute("update plays set version = ?1", [int(name)])
    return 200


def serve(link: socket.socket) -> None:
    with link:
        method, path = link.recv(9999).decode().split()[:2]
        db = sqlite3.connect("/theatre.db", isolation_level=None, timeout=30)
        status = handle(db, method, *path.split("/")[1:])
        state = "select json_object('guests', (select count(*) from guests), 'version', version) from plays"
        body = db.execute(state).fetchall()[0][0] if method == "GET" else "{}"
        db.close()
        link.sendall(
            f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )


SCHEMA = (
    "create table guests (name primary key); create table plays as select 0 as version"
)
sqlite3.connect("/theatre.db").executescript(SCHEMA)
listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))

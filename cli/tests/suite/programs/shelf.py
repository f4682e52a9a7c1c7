"""A shelf in SQLite. A loan reads the stock and writes it back, so two at once lose an update."""

import _thread
import socket
import sqlite3


def connect() -> sqlite3.Connection:
    return sqlite3.connect("/shelf.db", isolation_level=None)


def lend(db: sqlite3.Connection) -> None:
    [(left,)] = db.execute("select books from shelf")
    db.execute("update shelf set books = ?", [left - 1])


def respond(link: socket.socket) -> None:
    with link:
        request, db, status, body = link.recv(9999).decode(), connect(), 200, "{}"
        if request.startswith("POST /loans "):
            lend(db)
        elif request.startswith("POST /fees "):
            db.execute("update shelf set coins = coins + 1")
        elif request.startswith("GET /shelf "):
            [(body,)] = db.execute("select json_object('books', books, 'coins', coins) from shelf")
        else:
            status = 404
        db.close()
        if request:
            link.sendall(f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


connect().execute("create table if not exists shelf as select 9 as books, 0 as coins")
server = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(respond, (server.accept()[0],))

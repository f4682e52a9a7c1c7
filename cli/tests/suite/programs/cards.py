"""Cards that are loaded, changed and saved whole. With `locked`, each request does that in one transaction."""

import _socket
import _sqlite3
import _thread
import os
import sys


def handle(target: str) -> tuple[int, str]:
    path, _, query = target.partition("?")
    _, action, number = path.split("/")
    db = _sqlite3.connect("cards.db", isolation_level=None)
    if "locked" in sys.argv:
        db.execute("begin immediate")
    [row] = db.execute("select * from cards where id = ?", [number]).fetchall()
    card = dict(zip(["id", "name", "colour", "failures"], row, strict=True))
    if action == "show":
        db.close()
        return 200, str(card)
    if action == "unlock":
        card["failures"] = 0 if query == "pin=4711" else card["failures"] + 1
    else:
        card.update([query.split("=")])
    db.execute("update cards set name = :name, colour = :colour, failures = :failures where id = :id", card)
    db.commit()
    db.close()
    return 401 if card["failures"] else 200, ""


def serve(descriptor: int) -> None:
    if words := os.read(descriptor, 9999).decode().split():
        status, body = handle(words[1])
        os.write(descriptor, f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    os.close(descriptor)


_sqlite3.connect("cards.db").executescript(
    "create table if not exists cards (id integer primary key, name, colour, failures);"
    "insert or ignore into cards values (1, '', '', 0), (2, '', '', 0)"
)
listener = _socket.socket()
listener.bind((b"0.0.0.0", 80))
listener.listen()
while True:
    _thread.start_new_thread(serve, (listener._accept()[0],))

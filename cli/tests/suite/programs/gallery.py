"""Two routes count visitors with one function, which loses updates. A third also checks a name, and then inserts it."""

import _socket
import _sqlite3
import _thread


def count(db: _sqlite3.Connection) -> None:
    [(seen,)] = db.execute("select seen from door").fetchall()
    db.execute("update door set seen = ?", [seen + 1])  # <b>##[group]


def sign(db: _sqlite3.Connection) -> None:
    [(inked,)] = db.execute("select inked from pen").fetchall()
    if not db.execute("select name from guests").fetchall():
        db.execute("insert into guests values ('ann')")
    db.execute("update pen set inked = ?", [inked + 1])


def serve(link: _socket.socket) -> None:
    path = link.recv(9999).decode().split()[1]
    db, status = _sqlite3.connect("/db", isolation_level=None), 200
    try:
        if path == "/front":
            count(db)
        elif path == "/back":
            count(db)
        else:
            sign(db)
    except _sqlite3.IntegrityError:
        status = 500
    db.close()
    link.sendall(b"HTTP/1.0 %d -\r\nContent-Length: 0\r\n\r\n" % status)
    link.close()


_sqlite3.connect("/db").executescript("""
    create table if not exists door as select 40 as seen;
    create table if not exists pen as select 70 as inked;
    create table if not exists guests (name text primary key);
""")
server = _socket.socket()
server.bind(("", 80))
server.listen()
while True:
    _thread.start_new_thread(serve, (_socket.socket(fileno=server._accept()[0]),))

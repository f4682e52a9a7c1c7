"""A depot on PostgreSQL. It locks bays in any order, and trusts its check that a label is free."""

import _thread
import socket
import sys
import time

import psycopg2


def connect():
    while True:
        try:
            return psycopg2.connect(host="db", user="postgres", sslmode="disable")
        except psycopg2.OperationalError:
            time.sleep(0.5)


def handle(db, verb: str, *names: str) -> int:
    if verb == "move":
        changes = list(zip(names, (-1, 1), strict=True))
        for bay, change in sorted(changes) if "advised" in sys.argv else changes:
            db.execute("update bays set n = n + %s where name = %s", [change, bay])
    else:
        db.execute("select label from bays order by name")
        if (names[1],) in db.fetchall():
            return 409
        db.execute("update bays set label = %s where name = %s", names[::-1])
    return 200


def serve(link: socket.socket) -> None:
    with link:
        words = link.recv(9999).decode().split()[1].split("/")[1:]
        db = connect()
        try:
            with db:
                status = handle(db.cursor(), *words)
        except psycopg2.Error as error:
            print(f"Error: {error}", flush=True)
            status = 500
        db.close()
        link.sendall(f"HTTP/1.0 {status} -\r\nContent-Length: 0\r\n\r\n".encode())


own = connect()
own.autocommit = True
sql = own.cursor()
sql.execute(
    "create table if not exists bays (name text primary key, n int, label text unique);"
    "insert into bays values ('a', 5), ('b', 5) on conflict do nothing"
)
listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))

"""A counter that loses updates and calls providers, and those providers. The argument is a role, or a store."""

import socket
import sqlite3
import sys
import threading
import time
from typing import TextIO

MODE = sys.argv[1]


def sql(*statements: str) -> sqlite3.Connection:
    db = sqlite3.connect("/a.db", isolation_level=None)
    db.executescript(";".join(statements))
    return db


def count(more: int) -> int:
    if MODE == "file":
        with open("/count.txt") as file:
            seen = int(file.read())
        if more:
            with open("/count.txt", "w") as file:
                file.write(str(seen + more))
        return seen
    db = sql()
    [(seen,)] = db.execute("select n from counts")
    if more:
        db.execute("update counts set n = ?, salt = random()", [seen + more])
    db.close()
    return seen


def pay() -> int:
    import http.client

    provider = http.client.HTTPSConnection("pay.example")
    provider.request("POST", "/charges", headers={"Content-Length": "2"})
    time.sleep(0.01)
    provider.send(b"{}")
    with provider.getresponse() as response:
        response.read()
        return response.status


def mail() -> int:
    import smtplib

    try:
        with smtplib.SMTP("mail", 80, "app", timeout=5) as server:
            server.sendmail("a@x", "b@y", "Subject: hi\n\nthere")
    except smtplib.SMTPDataError as error:
        return error.smtp_code
    except OSError:
        return 0
    return 250


def take_mail(peer: socket.socket, lines: TextIO) -> None:
    peer.sendall(b"220 hello\r\n")
    for line in lines:
        if line.upper() == "DATA\n":
            peer.sendall(b"354 go on\r\n")
            any(text == ".\n" for text in lines)
        peer.sendall(b"221 bye\r\n" if line == "QUIT\n" else b"250 ok\r\n")


def serve(peer: socket.socket) -> None:
    with peer, peer.makefile() as lines:
        if MODE == "mail":
            return take_mail(peer, lines)
        path = lines.readline().partition(" ")[2].partition(" ")[0]
        if "\n" in lines:
            body = str(ROUTES[path]() if path in ROUTES else lines.read(2))
            peer.sendall(
                f"HTTP/1.1 200 -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
            )


ROUTES = {
    "/show": lambda: count(0),
    "/add": lambda: count(1),
    "/later": lambda: threading.Timer(30, count, [1]).start(),
    "/pay": pay,
    "/mail": mail,
}

with open("/count.txt", "w") as first:
    first.write("0")
sql(
    f"pragma journal_mode = {MODE!r}",
    "create table counts as select 0 n, 0 salt",
    "create table others (n)",
).close()
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()

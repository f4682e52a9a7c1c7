"""A market with a mistake for each kind of trial: `app`, its `provider`, and its `test`, which writes its own rows."""

import json
import socket
import sqlite3
import sys
import threading
import time

visits = 0


def sql(statement, *values):
    db = sqlite3.connect("market.db", isolation_level=None, timeout=60)
    try:
        return db.execute(statement, values).fetchall()
    finally:
        db.close()


def ask(host, port, line):
    with socket.create_connection((host, port)) as link:
        link.sendall(f"{line} HTTP/1.1\r\nHost: {host}:{port}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())
        return link.makefile().read()


def handle(path):
    global visits
    match path:
        case "/sales":
            sql("update stall set stock = ?", sql("select stock from stall")[0][0] - 1)
        case "/visits":
            seen = visits
            time.sleep(0.05)
            visits = seen + 1
        case "/deposits":
            sql("update stall set till = till - 5")
            sql("update stall set safe = safe + 5")
        case "/receipts":
            ask("mail.example", 80, "POST /letters")
        case "/hooks/paid":
            sql("update stall set paid = paid + 10")
        case "/hooks/refunded":
            sql("update stall set paid = 0")
        case "/stall":
            row = sql("select stock, till, safe, paid from stall")[0]
            return dict(zip(["stock", "till", "safe", "paid"], row), visits=visits)
    return {}


def serve(link):
    with link:
        if words := link.recv(9999).decode().split():
            body = json.dumps(handle(words[1]))
            link.sendall(f"HTTP/1.0 200 -\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


if sys.argv[1] == "test":
    sql("insert into stall values (1, 40, 100, 0, 0)")
    for path in ["/sales", "/deposits", "/receipts", "/hooks/paid", "/hooks/refunded", "/visits"]:
        ask("localhost", 8080, f"POST {path}")
        ask("localhost", 8080, "GET /stall")
    sys.exit()
if sys.argv[1] == "app":
    sql("create table if not exists stall (id integer primary key, stock, till, safe, paid)")
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()

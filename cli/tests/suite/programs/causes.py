"""A server that keeps a list in a file, with a mistake for each kind of story, and its clients."""

import _socket as socket
import _thread
import os
import sys
import time


def listen(handle) -> None:
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind((b"0.0.0.0", 7000))
    listener.listen()
    while True:
        _thread.start_new_thread(handle, (socket.socket(fileno=listener._accept()[0]),))


def connect(host: bytes):
    while (link := socket.socket()).connect_ex((host, 7000)):
        time.sleep(0.05)
    return link


def serve(mistake: str) -> None:
    open("/items", "a").close()

    def handle(link) -> None:
        method, path = link.recv(999).decode().split()[:2]
        items = open("/items").read().split()
        if mistake == "stalls":
            print("ERROR " + "the cache is cold, " * 30 + "so the store is asked", flush=True)
            store = connect(b"store")
            store.send(b"fetch all\n")
            store.recv(9)
        if method == "PUT":
            time.sleep(1 if mistake == "races" else 0)
            with open("/items", "w") as file:
                time.sleep(5 if mistake == "truncates" and items else 0)
                file.write(" ".join([*items, path[1:]]))
        link.send(f"HTTP/1.0 200 -\r\n\r\n[{','.join(items)}]".encode())
        link.close()

    listen(handle)


def swallow() -> None:
    listen(lambda link: all(iter(lambda: link.recv(1 << 20), b"")))


def flood(count: str, size: str) -> None:
    link = connect(b"store")
    for _ in range(int(count)):
        link.sendall(b"x" * int(size) + b"\n")


def commit() -> None:
    import sqlite3

    for mode, page in ("delete", 4096), ("wal", 4096), ("wal", 8192), ("persist", 1024), ("truncate", 65536):
        script = f"pragma page_size = {page}; pragma journal_mode = {mode};"
        script += "create table t (n); insert into t values (1); update t set n = 2"
        spill = "insert into t values (zeroblob(3000));" * 30
        script += f"; pragma cache_size = 2; begin; {spill} rollback; create table u (n); insert into u values (3)"
        sqlite3.connect(f"/{mode}-{page}").executescript(script)
    with open("/api_key", "w") as file:
        file.write("sesame")


def client(adds: str) -> None:
    def ask(f: str, method: str, value: str) -> None:
        print('{"type":"invoke","f":"%s","value":%s}' % (f, value))
        link, body = connect(b"app"), '{"password":"hunter2","note":"<img src=x>"}'
        head = f"{method} /{value} HTTP/1.0\r\nAuthorization: Bearer sesame\r\nContent-Length: {len(body)}"
        link.send(f"{head}\r\n\r\n{body}".encode())
        answer = link.recv(999).decode().partition("\r\n\r\n")[2]
        print('{"type":"%s","f":"%s","value":%s}' % ("ok" if answer else "info", f, answer if f == "read" else value))

    for n in range(int(adds)):
        ask("add", "PUT", f"1{os.environ['DACAPO_CLIENT']}{n}")
    time.sleep(5)
    ask("read", "GET", "null")


globals()[sys.argv[1]](*sys.argv[2:])

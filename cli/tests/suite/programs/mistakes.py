"""An application with one well-known mistake in each route, its worker, and its provider. It imports little, to start fast."""

import _socket
import _sqlite3
import _thread
import os
import sys
import time
from typing import Any

HOOK = "/hooks/aB3dE5gH7jK9mN1pQ3sT5"
SCHEMA = """
create table if not exists stock as select 1 as seats, 0 as likes;
create table if not exists users (name);
create table if not exists stars (name unique);
create table if not exists jobs (state, since);
create table if not exists owners (name);
create table if not exists attempts as select 0 as used;
create table if not exists members (id integer primary key, email);
create table if not exists badges (member references members (id), colour);
"""


def sql(statement: str) -> list[Any]:
    database = _sqlite3.connect("/data/db", isolation_level=None)
    try:
        return database.execute(statement).fetchall()
    finally:
        database.close()


def transaction(statements: str) -> None:
    _sqlite3.connect("/data/db").executescript(f"begin immediate; {statements}; commit")


def send(host: bytes, port: int, text: str) -> None:
    link = _socket.socket()
    link.connect((host, port))
    link.sendall(text.encode())
    link.recv(999)
    link.close()


def call(header: str = "") -> None:
    send(b"pay", 80, f"POST {HOOK} HTTP/1.1\r\n{header}Content-Length: 0\r\n\r\n")


def redis(*words: str) -> None:
    send(b"redis", 6379, f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words))


def notify() -> None:
    time.sleep(1)
    call()


def visit() -> None:
    try:
        visits = int(os.read(os.open("/data/visits", os.O_RDONLY), 9))
    except FileNotFoundError:
        visits = 0
    new = f"/data/{_thread.get_ident()}"
    os.write(os.open(new, os.O_CREAT | os.O_TRUNC | os.O_WRONLY), b"%d" % (visits + 1))
    os.rename(new, "/data/visits")
    sql(f"update stock set likes = {visits + 1}")


def ship(has_keys: bool) -> None:
    for step in ("label", "pickup"):
        key = f"Idempotency-Key: {step}\r\n" if has_keys else ""
        send(b"pay", 80, f"POST /{step} HTTP/1.1\r\n{key}Content-Length: 0\r\n\r\n")
    sql("update stock set seats = 0")


def work(has_lease: bool) -> None:
    """Takes the jobs of the table `jobs`. A lease lasts 10 s."""
    while True:
        time.sleep(1)
        now = int(time.time())
        expired = f"state = 'taken' and since < {now - 10}" if has_lease else "0"
        if sql(f"update jobs set state = 'taken', since = {now} where state = 'new' or {expired} returning 1"):
            sql("update jobs set state = 'done', since = 0 where state = 'taken'")


def handle_as_advised(path: str) -> int:
    """Each route follows the advice that its mistake gets."""
    match path:
        case "/like":
            sql("update stock set likes = likes + 1")
        case "/users":
            sql("insert into stars values ('bob') on conflict do nothing")
        case "/stars":
            try:
                return handle(path)
            except _sqlite3.IntegrityError:
                return handle(path)
        case "/pay" if sql("update stock set seats = 0 where seats > 0 returning 1"):
            call()
        case "/ship" if sql("select 1 from stock where seats > 0"):
            ship(has_keys=True)
        case "/team" if not sql("select 1 from stars"):
            transaction("insert or ignore into stars values ('ann'); replace into owners (rowid, name) values (1, 'ann')")
        case "/job":
            transaction("insert into users values ('ann'); insert into jobs values ('new', 0)")
        case "/export":
            return handle(path)
    return 200


def handle(path: str) -> int:
    match path:
        case "/ship" if sql("select 1 from stock where seats > 0"):
            ship(has_keys=False)
        case "/export":
            sql("insert into jobs values ('new', 0)")
        case "/like":
            sql(f"update stock set likes = {sql('select likes from stock')[0][0] + 1}")
        case "/seat" if sql("select 1 from stock where seats > 0"):
            sql("update stock set seats = seats - 1")
        case "/users" | "/stars" if not sql(f"select 1 from {path[1:]} where name = 'ann'"):
            sql(f"insert into {path[1:]} values ('ann')")
        case "/pay" | "/pay-with-key" if sql("select 1 from stock where seats > 0"):
            call(f"Idempotency-Key: {os.urandom(4).hex()}\r\n" if path.endswith("key") else "")
            sql("update stock set seats = 0")
        case "/join" if not sql("select 1 from members"):
            sql("insert into members (email) values ('ann')")
            sql("insert into badges select max(id), 'green' from members")
        case "/refused":
            sql("update attempts set used = used + 1")
            return 429
        case "/limited" if not sql("select 1 from owners"):
            sql("update attempts set used = used + 1")
            call()
            sql(f"replace into owners (rowid, name) values (1, '{os.urandom(8).hex()}')")
        case "/visit":
            visit()
        case "/team":
            sql("insert into stars values ('ann')")
            sql("insert into owners values ('ann')")
        case "/job":
            redis("LPUSH", "jobs", "ann")
            sql("insert into users values ('ann')")
        case "/notify":
            _thread.start_new_thread(notify, ())
    return 200


def serve(descriptor: int) -> None:
    path = os.read(descriptor, 9999).decode().partition(" ")[2].partition(" ")[0]
    try:
        status = handle_as_advised(path) if "advised" in sys.argv else handle(path)
    except _sqlite3.Error:
        sys.excepthook(*sys.exc_info())
        status = 500
    os.write(descriptor, f"HTTP/1.0 {status} -\r\nContent-Length: 0\r\n\r\n".encode())
    os.close(descriptor)


while sys.argv[1] == "worker":
    redis("BRPOP", "jobs", "0")
    time.sleep(0.1)
    sql("insert into owners select name from users")
if sys.argv[1] == "app":
    print("logs in with", os.environ["MAIL_PASS"], os.environ.get("PAY_KEY"), flush=True)
    _sqlite3.connect("/data/db").executescript(SCHEMA)
    os.close(os.open(f"/data/started-{time.time_ns()}", os.O_CREAT | os.O_WRONLY))
if "with-jobs" in sys.argv:
    _thread.start_new_thread(work, ("advised" in sys.argv,))
listener: Any = _socket.socket()
listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
listener.bind((b"0.0.0.0", 80))
listener.listen()
while True:
    _thread.start_new_thread(serve, (listener._accept()[0],))

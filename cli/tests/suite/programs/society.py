"""A society. Its argument chooses a mistake, the twin without it, or a decoy."""

import _thread
import socket
import sqlite3
import sys
import time

MODE = sys.argv[1]
Response = tuple[int, str]
shared = {"visitor": ""}
open_pages: list[str] = []


def sql(text: str, *values: str) -> str:
    """Returns the first column of all rows."""
    db = sqlite3.connect("/society.db", isolation_level=None, timeout=30)
    try:
        return " ".join(sorted(str(row[0]) for row in db.execute(text, values)))
    finally:
        db.close()


def join(user: str) -> Response:
    if MODE == "personal" and user != "ann":
        return 403, ""
    take = "delete from invitations returning 1"
    if not sql(take if MODE == "twin" else "select 1 from invitations"):
        return 404, ""
    sql("insert or ignore into members values (?)", user)
    sql(take)
    return 200, ""


def members(_: str) -> Response:
    return 200, sql("select name from members")


def greeting(user: str) -> Response:
    if MODE == "busy" and open_pages:
        return 429, ""
    shared["visitor"] = user
    open_pages.append(user)
    time.sleep(0.05)
    load = len(open_pages) if MODE == "gauge" else 0
    open_pages.remove(user)
    name = shared["visitor"] if MODE == "bug" else user
    return 200, f'{{"name": "{name}", "load": {load}}}'


def enrol(_: str) -> Response:
    if MODE == "unique":
        sql("insert into members values ('ann')")
        return 201, ""
    is_first = not sql("select 1 from members")
    sql("insert into members select 'guest' || count(*) from members")
    if MODE == "bug" and not is_first:
        raise LookupError("the copy lags")
    return 201, ""


def hook_created(_: str) -> Response:
    sql("insert or ignore into plans values (1, 'new')")
    return 200, ""


def hook_paid(user: str) -> Response:
    if MODE == "twin":
        hook_created(user)
    if sql("update plans set state = 'paid' returning 1"):
        return 200, ""
    if MODE == "later":
        return 503, ""
    raise LookupError("no such plan")


def plan(_: str) -> Response:
    return 200, sql("select state from plans")


def donate(cookie: str) -> Response:
    notes = sql("select notes from visits where code = ?", cookie)
    coins = sql("select coins from jar") if MODE == "bug" else "coins"
    sql(f"update jar set coins = {coins} + 1")
    sql("replace into visits values (?, ?)", cookie, notes + "Thanks!")
    return 200, ""


def jar(cookie: str) -> Response:
    notes = sql("select notes from visits where code = ?", cookie)
    if MODE != "lasting":
        sql("update visits set notes = '' where code = ?", cookie)
    coins = sql("select coins from jar")
    return 200, f'{{"notes": "{notes}", "coins": {coins}}}'


def serve(link: socket.socket) -> None:
    with link:
        request = link.recv(9999).decode()
        user = request.partition("who=")[2].partition("\r")[0]
        try:
            status, body = globals()[request.split()[1][1:]](user)
        except (LookupError, sqlite3.Error) as error:
            print(repr(error), file=sys.stderr)
            status, body = 500, ""
        head = f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n"
        link.sendall((head + body).encode())


SCHEMA = """
create table if not exists members (name text primary key);
create table if not exists invitations as select 'golden' as kind;
create table if not exists plans (id integer primary key, state text);
create table if not exists visits (code text primary key, notes text);
create table if not exists jar as select 0 as coins;
"""
sqlite3.connect("/society.db").executescript(SCHEMA)
listener = socket.create_server(("", 80))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))

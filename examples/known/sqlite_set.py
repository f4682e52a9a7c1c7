"""Inserts rows into SQLite and checkpoints its log, while a second process checkpoints too."""

import os
import sqlite3
import time
from functools import partial

from history import SECONDS, do, in_the_end, turns

TABLES = 8


def connect() -> sqlite3.Connection:
    db = sqlite3.connect("/data/set.db", isolation_level=None)
    db.executescript("pragma journal_mode = wal; pragma synchronous = off; pragma mmap_size = 1000000")
    return db


def add(element: str, table: int) -> None:
    db.execute(f"insert into t{table} values (?)", [element])


def read() -> list[str]:
    db.execute("pragma wal_checkpoint(truncate)")
    return [element for table in range(TABLES) for (element,) in connect().execute(f"select * from t{table}")]


db = connect()
db.execute("create table large (id primary key, bytes)")
db.executescript("".join(f"create table t{table} (element);" for table in range(TABLES)))
db.close()
if os.fork() == 0:
    db, end = connect(), time.monotonic() + SECONDS
    while time.monotonic() < end:
        db.execute("select * from t0").fetchall()
        time.sleep(0.015)
        db.execute("pragma wal_checkpoint")
    os._exit(0)
db = connect()
for n, element in enumerate(turns()):
    do("add", element, partial(add, element, n % TABLES))
    if n % 4 == 0:
        # The log is long when it is reset, and then grows slowly.
        db.execute("replace into large values (1, randomblob(40000))")
        db.execute("pragma wal_checkpoint")
os.wait()
in_the_end("read", read)

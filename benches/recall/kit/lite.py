"""SQLite with durable commits. Outside of a transaction, each statement commits by itself."""

import os
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal

Row = dict[str, Any]


class Connection(sqlite3.Connection):
    def run(self, sql: str, *values: object) -> list[Row]:
        return [dict(row) for row in self.execute(sql, values)]

    def first(self, sql: str, *values: object) -> Row:
        """Empty if there is no row."""
        return next(iter(self.run(sql, *values)), {})


class Database:
    def __init__(self, name: str, journal: Literal["wal", "delete"], schema: str) -> None:
        self.path = f"{os.environ['DATA']}/{name}.db"
        self.idle: list[Connection] = []
        with self.connection() as db:
            db.run(f"pragma journal_mode = {journal}")
            if not db.run("select 1 from sqlite_master"):
                db.executescript(f"begin; {schema}; commit")

    @contextmanager
    def connection(self) -> Iterator[Connection]:
        try:
            db = self.idle.pop()
        except IndexError:
            db = Connection(self.path, timeout=30, isolation_level=None, check_same_thread=False)
            db.row_factory = sqlite3.Row
            db.run("pragma synchronous = extra")
        with db:
            yield db
        self.idle.append(db)

    @contextmanager
    def transaction(self) -> Iterator[Connection]:
        with self.connection() as db:
            db.run("begin immediate")
            yield db

    def run(self, sql: str, *values: object) -> list[Row]:
        with self.connection() as db:
            return db.run(sql, *values)

    def first(self, sql: str, *values: object) -> Row:
        with self.connection() as db:
            return db.first(sql, *values)

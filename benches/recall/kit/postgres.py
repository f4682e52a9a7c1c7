"""PostgreSQL at READ COMMITTED, with a pool."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import psycopg2

Row = dict[str, Any]


class Connection:
    def __init__(self) -> None:
        self.raw = psycopg2.connect(
            "user=postgres sslmode=disable gssencmode=disable connect_timeout=5",
            keepalives_idle=5,
            keepalives_interval=2,
            tcp_user_timeout=10_000,
            options="-c idle_in_transaction_session_timeout=10s",
        )

    def run(self, sql: str, *values: object) -> list[Row]:
        with self.raw.cursor() as cursor:
            cursor.execute(sql, values)
            names = [column.name for column in cursor.description or []]
            return [dict(zip(names, row, strict=True)) for row in cursor] if names else []

    def first(self, sql: str, *values: object) -> Row:
        """Empty if there is no row."""
        return next(iter(self.run(sql, *values)), {})


IDLE: list[Connection] = []


def any_connection() -> Connection:
    try:
        return IDLE.pop()
    except IndexError:
        return Connection()


def live_connection() -> Connection:
    while IDLE:
        with suppress(psycopg2.Error):
            db = any_connection()
            db.run("select 1")
            return db
    return Connection()


@contextmanager
def transaction(take: Callable[[], Connection] = live_connection) -> Iterator[Connection]:
    db = take()
    try:
        with db.raw:
            yield db
    finally:
        IDLE.append(db)

"""Finds the databases that only the test's process can read. Dacapo itself reads what is committed on a server.

These are the databases of Django, each SQLite, and those on which SQLAlchemy has a transaction that is never committed.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from itertools import chain
from typing import Any
from weakref import WeakKeyDictionary, WeakSet, ref

from . import rows
from .events import around, emit, noting
from .rows import Database

KINDS = {"postgresql": "postgres", "mysql": "mysql", "mariadb": "mysql", "sqlite": "sqlite"}

# A suite may make a database for each case. Only so many of the latest are looked at.
SQLITE_DATABASES_MAX = 8

# The path of each open connection. It is empty for a database in memory.
sqlite_paths: WeakKeyDictionary[Any, str] = WeakKeyDictionary()
# The path of each database, or its connection if it is in memory. The one that was used last comes first.
recent_sqlites: list[str | ref[Any]] = []

# The transactions of SQLAlchemy that have written, or that a session has joined.
transactions: WeakSet[Any] = WeakSet()

# The ids of the requests that have no response yet.
unanswered: set[int] = set()


def report_rows() -> list[str]:
    """Reports the tables that have changed, and returns the names of the databases that were read."""
    return report(list(of_django()) or chain(of_sqlalchemy(), of_sqlite()))


def report_opened(path: str) -> None:
    """Reports a file that a request is the first to open. It still has the rows from before that request."""
    with noting("the rows of a database were not read"):
        for name in report(of_file(path)):
            emit("opened", database=name)


def report(databases: Iterable[Database]) -> list[str]:
    names: list[str] = []
    for database in databases:
        with noting("the rows of a database were not read"), rows.reading(database) as reader:
            if reader.name not in names:
                reader.report_changes()
                if reader.tables:
                    names.append(reader.name)
    return names


def is_django() -> bool:
    return "django.test.client" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def of_django() -> Iterator[Database]:
    if not is_django():
        return
    for wrapper in sys.modules["django.db"].connections.all():
        if wrapper.alias == "default" and wrapper.connection is None:
            # A case may be forbidden to use the database.
            with suppress(Exception):
                wrapper.ensure_connection()
        if wrapper.connection is not None and wrapper.vendor in KINDS:
            name = str(wrapper.settings_dict["NAME"])
            yield Database(KINDS[wrapper.vendor], name, wrapper.connection, not wrapper.autocommit)


def of_sqlalchemy() -> Iterator[Database]:
    for connection in [it.connection for it in transactions if it.is_active]:
        kind = KINDS.get(connection.dialect.name)
        if kind and kind != "sqlite" and not connection.invalidated:
            yield Database(kind, connection.engine.url.database or "", connection.connection, True)


def of_sqlite() -> Iterator[Database]:
    connections = list(sqlite_paths.items())
    for place in list(recent_sqlites):
        if not isinstance(place, str):
            yield from (Database("sqlite", ":memory:", it, False) for it, _ in connections if it is place())
        elif writers := [it for it, path in connections if path == place and it.in_transaction]:
            yield Database("sqlite", place, writers[0], True)
        else:
            yield from of_file(place)


def of_file(path: str) -> Iterator[Database]:
    if os.path.exists(path):
        with closing(sys.modules["sqlite3"].Connection(path, timeout=0)) as connection:
            yield Database("sqlite", path, connection, False)


def mark_used(place: str | ref[Any]) -> None:
    recent_sqlites[:] = [place, *(it for it in recent_sqlites if it != place)][:SQLITE_DATABASES_MAX]


def patch_sqlite(module: Any) -> None:
    class Connection(module.Connection):  # type: ignore[misc]
        """Unlike its base, it can be patched, and referred to weakly."""

        def close(self) -> None:
            sqlite_paths.pop(self, None)
            super().close()

    def use(original: Any, connection: Any, *args: Any, **kwargs: Any) -> Any:
        mark_used(sqlite_paths.get(connection) or ref(connection))
        return original(connection, *args, **kwargs)

    for method in ("cursor", "execute", "executemany", "executescript"):
        around(Connection, method)(use)

    @around(module, "connect")
    def connect(original: Any, *args: Any, **kwargs: Any) -> Any:
        # The measurements of coverage.py are no data of the application.
        if sys._getframe(2).f_globals.get("__package__") == "coverage":
            return original(*args, **kwargs)
        # The fifth and sixth arguments are these two. The hooks may read in another thread.
        if len(args) < 5:
            kwargs = {"factory": Connection, **kwargs, "check_same_thread": False}
        connection = original(*args, **kwargs)
        with suppress(module.Error), closing(module.Cursor(connection)) as cursor:
            path = os.fsdecode(cursor.execute("pragma database_list").fetchall()[0][2])
            if isinstance(connection, Connection):
                sqlite_paths[connection] = path
            if path:
                if unanswered and path not in recent_sqlites and not is_django():
                    report_opened(path)
                mark_used(path)
        return connection


def remember_transaction(connection: Any) -> None:
    # A session may also be bound to an engine, or to nothing.
    if type(connection) is sys.modules["sqlalchemy.engine"].Connection and hasattr(connection, "get_transaction"):
        if transaction := connection.get_transaction():
            transactions.add(transaction)


def patch_engine(module: Any) -> None:
    def after_statement(connection: Any, cursor: object, statement: str, *_: object) -> None:
        if not statement.lstrip().lower().startswith("select"):
            remember_transaction(connection)

    # Before version 1.4, a connection does not tell its transaction.
    if hasattr(module.Connection, "get_transaction"):
        sys.modules["sqlalchemy.event"].listen(module.Engine, "after_cursor_execute", after_statement)


def patch_session(module: Any) -> None:
    @around(module.Session, "__init__")
    def create(original: Any, session: Any, *args: Any, **kwargs: Any) -> None:
        original(session, *args, **kwargs)
        remember_transaction(session.bind)

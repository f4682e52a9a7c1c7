"""Finds the databases that only the test's process can read. Dacapo itself reads what is committed on a server.

These are the databases of Django, each SQLite, and those on which SQLAlchemy has a transaction that is never committed.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from itertools import chain
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from . import rows
from .events import around, noting
from .rows import Database

KINDS = {"postgresql": "postgres", "mysql": "mysql", "mariadb": "mysql", "sqlite": "sqlite"}

# A suite may make a database for each case. Only so many of the latest are looked at.
SQLITE_DATABASES_MAX = 8

# The path of each connection, oldest first. It is empty for a database in memory.
sqlite_connections: WeakKeyDictionary[Any, str] = WeakKeyDictionary()
# Files outlive their connections.
sqlite_paths: list[str] = []

# The transactions of SQLAlchemy that have written, or that a session has joined.
transactions: WeakSet[Any] = WeakSet()


def report_rows() -> list[str]:
    """Reports the tables that have changed, and returns the names of the databases that were read."""
    names: list[str] = []
    for database in list(of_django()) or chain(of_sqlalchemy(), of_sqlite()):
        with noting("the rows of a database were not read"), rows.reading(database) as reader:
            if reader.name not in names:
                reader.report_changes()
                if reader.tables:
                    names.append(reader.name)
    return names


def of_django() -> Iterator[Database]:
    if "django.test.client" not in sys.modules or not sys.modules["django.conf"].settings.configured:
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
    for connection, path in reversed(list(sqlite_connections.items())[-SQLITE_DATABASES_MAX:]):
        if not path or connection.in_transaction:
            yield Database("sqlite", path or ":memory:", connection, False)
    for path in filter(os.path.exists, sqlite_paths[::-1]):
        with closing(sys.modules["sqlite3"].Connection(path, timeout=0)) as connection:
            yield Database("sqlite", path, connection, False)


def patch_sqlite(module: Any) -> None:
    class Connection(module.Connection):  # type: ignore[misc]
        """Unlike its base, it can be referred to weakly."""

        def close(self) -> None:
            sqlite_connections.pop(self, None)
            super().close()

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
                sqlite_connections[connection] = path
            if path:
                sqlite_paths[:] = [*(it for it in sqlite_paths if it != path), path][-SQLITE_DATABASES_MAX:]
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

    sys.modules["sqlalchemy.event"].listen(module.Engine, "after_cursor_execute", after_statement)


def patch_session(module: Any) -> None:
    @around(module.Session, "__init__")
    def create(original: Any, session: Any, *args: Any, **kwargs: Any) -> None:
        original(session, *args, **kwargs)
        remember_transaction(session.bind)

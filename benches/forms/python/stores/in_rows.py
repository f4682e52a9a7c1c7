"""Jars as rows, with the form's statements."""

from contextlib import closing
from typing import Any

from form import Values, statement

from .connections import connection


def execute(db: Any, name: str, values: Values) -> None:
    with closing(db.cursor()) as cursor:
        cursor.execute(*statement(name, values))


def query(db: Any, name: str, values: Values) -> list[Any]:
    with closing(db.cursor()) as cursor:
        cursor.execute(*statement(name, values))
        return list(cursor.fetchall())


class Rows:
    def create(self, values: Values) -> Values:
        with connection() as db:
            [(key,)] = query(db, "create", values)
        return {"id": key}

    def rename(self, values: Values) -> None:
        with connection() as db:
            [(_, coins)] = query(db, "load", values)
            execute(db, "save", values | {"coins": coins})

    def deposit(self, values: Values) -> None:
        with connection() as db:
            execute(db, "deposit", values)

    def show(self, values: Values) -> Values:
        with connection() as db:
            [(name, coins)] = query(db, "show", values)
        return {"name": name, "coins": coins}

    def note(self, values: Values) -> None:
        with connection() as db:
            execute(db, "note", values)

    def notes(self, values: Values) -> list[str]:
        with connection() as db:
            return [text for (text,) in query(db, "notes", values)]

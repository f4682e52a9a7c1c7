"""Reads tables through a connection of the test, and reports those that differ from their last report.

The driver's own cursor is used, so that a test which counts the queries of its framework sees none of these.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from math import isinf
from os import register_at_fork
from typing import Any, NamedTuple

from .events import emit, note

# Dacapo compares no larger table either.
ROWS_MAX = 20_000


class Database(NamedTuple):
    kind: str
    name: str
    connection: Any
    is_in_transaction: bool


class Table(NamedTuple):
    schema: str
    name: str
    columns: tuple[str, ...]


class Reader:
    """What is known of one database. A subclass has the SQL of its kind."""

    # Selects something that changes when the tables do.
    CATALOGUE_VERSION: str
    # Selects the schema, the table and the name of each column that is not generated.
    CATALOGUE: str
    # Selects a column in a form that the driver does not convert.
    VALUE: str
    QUOTE = '"'

    def __init__(self, kind: str, name: str) -> None:
        self.kind, self.name = kind, name
        self.cursor: Any = None
        self.catalogue_version: object = None
        self.tables: list[Table] = []
        self.too_large: set[Table] = set()
        self.reported: dict[Table, list[tuple[Any, ...]] | None] = {}

    def select(self, sql: str) -> list[tuple[Any, ...]]:
        self.cursor.execute(sql)
        return [tuple(row) for row in self.cursor.fetchall()]

    def quoted(self, *names: str) -> str:
        return ".".join(self.QUOTE + name.replace(self.QUOTE, 2 * self.QUOTE) + self.QUOTE for name in names if name)

    def read_catalogue(self) -> None:
        version = self.select(self.CATALOGUE_VERSION)
        if version != self.catalogue_version:
            columns: dict[tuple[str, str], list[str]] = {}
            for schema, table, column in self.select(self.CATALOGUE):
                columns.setdefault((schema, table), []).append(column)
            self.tables = [Table(schema, name, tuple(names)) for (schema, name), names in columns.items()]
            self.catalogue_version = version

    def source(self, table: Table) -> str:
        """What follows `from` to select the table's own rows."""
        return self.quoted(table.schema, table.name)

    def reveal_rows(self) -> None:
        """Makes all rows visible until the reading ends."""

    def maybe_changed(self, tables: list[Table]) -> Iterator[Table]:
        return iter(tables)

    def definition(self, table: Table) -> list[str]:
        return []

    def report_changes(self) -> None:
        self.read_catalogue()
        self.reveal_rows()
        for table in sorted(self.reported.keys() - set(self.tables), key=str):
            self.report(table, None)
        for table in self.maybe_changed([it for it in self.tables if it not in self.too_large]):
            values = ", ".join(self.VALUE.format(self.quoted(column)) for column in table.columns)
            rows = self.select(f"select {values} from {self.source(table)} limit {ROWS_MAX + 1}")
            if len(rows) > ROWS_MAX:
                note(f"the table {table.name} has more than {ROWS_MAX} rows, and is left out of fixtures")
                self.too_large.add(table)
            self.report(table, None if table in self.too_large else rows)

    def report(self, table: Table, rows: list[tuple[Any, ...]] | None) -> None:
        if rows != self.reported.get(table):
            self.reported[table] = rows
            emit(
                "rows",
                kind=self.kind,
                database=self.name,
                schema="" if table.schema == "public" else table.schema,
                table=table.name,
                columns=table.columns,
                definition=self.definition(table),
                rows=None if rows is None else [[self.as_json(value) for value in row] for row in rows],
            )

    def as_json(self, value: Any) -> object:
        if isinstance(value, float) and isinf(value):
            return "9e999" if value > 0 else "-9e999"
        return {"hex": value.hex()} if isinstance(value, bytes) else value


class Sqlite(Reader):
    CATALOGUE_VERSION = "select group_concat(sql) from sqlite_master"
    CATALOGUE = """
        select '', t.name, c.name from sqlite_master t, pragma_table_info(t.name) c
        where t.type = 'table' and t.rootpage > 0 and t.name not glob 'sqlite_*' order by t.name, c.cid"""
    VALUE = "+{} as value"

    def definition(self, table: Table) -> list[str]:
        query = "select sql from sqlite_master where tbl_name = ? and sql is not null order by type <> 'table', name"
        return [sql for (sql,) in self.cursor.execute(query, [table.name])]


class Mysql(Reader):
    CATALOGUE_VERSION = """
        select table_name, create_time from information_schema.tables where table_schema = database() order by 1"""
    CATALOGUE = """
        select '', table_name, column_name from information_schema.columns
        where table_schema = database() and coalesce(generation_expression, '') = '' and table_name in
            (select table_name from information_schema.tables where table_schema = database() and table_type = 'BASE TABLE')
        order by table_name, ordinal_position"""
    VALUE = "concat({})"
    QUOTE = "`"


class Postgres(Reader):
    """As for Dacapo's own reader, a table has the rows of its partitions, but not those of the tables that inherit from it."""

    # Lower numbers belong to the system.
    CATALOGUE_VERSION = "select sum(hashtext(xmin::text || ctid::text)) from pg_class where oid >= 16384"
    CATALOGUE = """
        select nspname::text, relname::text, attname::text
        from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = c.oid
        where c.oid >= 16384 and relkind in ('r', 'p') and not relispartition and relpersistence <> 't'
            and has_table_privilege(c.oid, 'select') and attnum > 0 and not attisdropped and attgenerated = ''
            and not exists (select from pg_depend where classid = c.tableoid and objid = c.oid and deptype = 'e')
        order by 1, 2, attnum"""
    VALUE = "{}::text"
    # Selects the tables that others inherit from, and those with row-level security.
    SPECIAL = """
        select nspname::text, relname::text, relkind = 'r' and relhassubclass, relrowsecurity
        from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid >= 16384 and (relhassubclass or relrowsecurity)"""
    # Selects each table whose policies bind the current role, whether that role owns it, and what lifts its restrictive ones.
    GUARDED = """
        select oid::regclass::text, pg_has_role(relowner, 'usage'), (
            select string_agg('drop policy ' || quote_ident(polname) || ' on ' || polrelid::regclass, E'\\n')
            from pg_policy where polrelid = c.oid and not polpermissive)
        from pg_class c where oid >= 16384 and relrowsecurity and row_security_active(oid)"""

    def __init__(self, kind: str, name: str) -> None:
        super().__init__(kind, name)
        self.versions: dict[Table, object] = {}
        self.parents: set[tuple[str, str]] = set()
        self.has_policies = False

    def read_catalogue(self) -> None:
        earlier = self.catalogue_version
        super().read_catalogue()
        if self.catalogue_version != earlier:
            special = self.select(self.SPECIAL)
            self.parents = {(schema, name) for schema, name, is_parent, _ in special if is_parent}
            self.has_policies = any(is_guarded for *_, is_guarded in special)

    def source(self, table: Table) -> str:
        return ("only " if (table.schema, table.name) in self.parents else "") + super().source(table)

    def reveal_rows(self) -> None:
        """An owner may change policies, also while deferred constraints forbid `alter table`. All is rolled back."""
        if not self.has_policies or not self.select(self.GUARDED):
            return
        # A test may have taken on a role that sees less than its login.
        self.select("select set_config('role', 'none', true) where pg_has_role(session_user, current_user, 'usage')")
        for name, is_owner, drops in self.select(self.GUARDED):
            statements = [*(drops or "").splitlines(), f"create policy dacapo on {name} for select using (true)"]
            if not (is_owner and self.attempt(["set local lock_timeout = 100", *statements])):
                note(f"fixtures may lack rows that row-level security hides in {name}; let the suite log in as its owner")

    def attempt(self, statements: list[str]) -> bool:
        self.cursor.execute("savepoint dacapo_attempt")
        try:
            for statement in statements:
                self.cursor.execute(statement)
        except Exception:
            self.cursor.execute("rollback to savepoint dacapo_attempt")
            return False
        return True

    def maybe_changed(self, tables: list[Table]) -> Iterator[Table]:
        """Each write gives a row a new place or a new transaction, so one query tells which tables to read."""
        version = "(select sum(hashtext(concat(tableoid, xmin, ctid, cmin))) from {})"
        versions = ", ".join(version.format(self.source(it)) for it in tables)
        for table, (current,) in zip(tables, self.select(f"select unnest(array[{versions}]::bigint[])")):
            if current != self.versions.get(table) or self.reported.get(table) is None:
                yield table
                self.versions[table] = current


READERS: dict[str, type[Reader]] = {"sqlite": Sqlite, "mysql": Mysql, "postgres": Postgres}

readers: dict[tuple[str, str], Reader] = {}
# A forked process is a new worker, which has reported nothing.
register_at_fork(after_in_child=readers.clear)


def reader_of(database: Database, cursor: Any) -> Reader:
    """A suite may make a new SQLite for each case. Those with the same tables count as one, and have the first one's name."""
    key = (database.kind, database.name)
    if database.kind == "sqlite":
        key = (database.kind, str(cursor.execute("select name from sqlite_master where type = 'table' order by 1").fetchall()))
    if key not in readers:
        is_taken = any(it.name == database.name for it in readers.values())
        readers[key] = READERS[database.kind](database.kind, database.name + (f" {len(readers)}" if is_taken else ""))
    return readers[key]


def frame(database: Database) -> tuple[list[str], list[str]]:
    """The statements before and after a reading. A rollback frees its locks, and keeps an error from ending a transaction."""
    if database.kind != "postgres":
        return [], []
    # With autocommit, only the driver knows of a transaction that a statement has begun.
    if database.is_in_transaction or getattr(getattr(database.connection, "info", None), "transaction_status", False):
        return ["savepoint dacapo"], ["rollback to savepoint dacapo", "release savepoint dacapo"]
    return ["begin"], ["rollback"]


@contextmanager
def reading(database: Database) -> Iterator[Reader]:
    opening, closing_statements = frame(database)
    connection = database.connection
    # A cursor of SQLite that is made in this way returns plain tuples, and does not count as a use of its database.
    cursor = sys.modules["sqlite3"].Cursor(connection) if database.kind == "sqlite" else connection.cursor()
    with closing(cursor):
        reader = reader_of(database, cursor)
        for statement in opening:
            cursor.execute(statement)
        try:
            reader.cursor = cursor
            yield reader
        finally:
            reader.cursor = None
            for statement in closing_statements:
                cursor.execute(statement)

"""A read model: all orders in a table of SQLite. Each instance has a file of its own."""

import sqlite3
from dataclasses import dataclass
from typing import Self

from dacapo import Appended, Change, Event, Forgotten, Replaced

STATUSES = {"OrderPlaced": "placed", "PaymentBegun": "charging", "OrderPaid": "paid", "OrderCancelled": "cancelled"}


@dataclass(frozen=True)
class Placed:
    pence: int
    customer: str | None = None
    name: str | None = None

    @classmethod
    def of(cls, event: Event) -> Self:
        # The service in Rust writes the amount alone.
        return cls(event.data) if isinstance(event.data, int) else event.data_as(cls)


class OrderTable:
    def __init__(self, path: str) -> None:
        self._database = sqlite3.connect(path)
        self._database.row_factory = sqlite3.Row
        # A commit that is lost takes its checkpoint with it, so none has to wait for the disk.
        self._database.executescript("""
            PRAGMA journal_mode = WAL;
            PRAGMA synchronous = NORMAL;
            PRAGMA secure_delete = ON;
            CREATE TABLE IF NOT EXISTS orders (key TEXT PRIMARY KEY, status TEXT, pence INTEGER, customer TEXT, name TEXT);
            CREATE TABLE IF NOT EXISTS progress AS SELECT '' AS checkpoint;
        """)
        self._empty_journal()

    def rows(self) -> list[dict[str, object]]:
        return [dict(row) for row in self._database.execute("SELECT key, status, pence, customer, name FROM orders ORDER BY key")]

    def checkpoint(self) -> str:
        return str(self._database.execute("SELECT checkpoint FROM progress").fetchone()[0])

    def take(self, change: Change) -> None:
        """The rows and the checkpoint are one commit, so no crash makes it miss a change or take one twice."""
        with self._database as database:
            match change:
                case Appended(event) if event.type == "OrderPlaced":
                    it: Placed = event.data
                    database.execute("REPLACE INTO orders VALUES (?, 'placed', ?, ?, ?)", [event.key, it.pence, it.customer, it.name])
                case Appended(event):
                    database.execute("UPDATE orders SET status = ? WHERE key = ?", [STATUSES[event.type], event.key])
                case Forgotten(persons):
                    # The customer 7 is also known as customer-7.
                    database.executemany("UPDATE orders SET name = '(forgotten)' WHERE ? IN (customer, 'customer-' || customer)", zip(persons))
                case Replaced():
                    database.execute("DELETE FROM orders")
            database.execute("UPDATE progress SET checkpoint = ?", [change.checkpoint])
        if not isinstance(change, Appended):
            self._empty_journal()

    def _empty_journal(self) -> None:
        """Older pages in it still have the names that were deleted."""
        self._database.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()

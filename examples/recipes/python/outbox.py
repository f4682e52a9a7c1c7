"""An application with a database of its own, whose changes reach the bus through an outbox table.

`outbox.py price PRODUCT PENCE` makes a change, and needs no bus. `outbox.py relay` publishes the changes.
"""

import asyncio
import contextlib
import json
import os
import sqlite3
import sys
import uuid

from dacapo import Bus, NewEvent, Unanswered

database = sqlite3.connect(os.environ.get("DATABASE", "shop.db"))
database.executescript("""
    CREATE TABLE IF NOT EXISTS prices (product TEXT PRIMARY KEY, pence INTEGER);
    CREATE TABLE IF NOT EXISTS outbox (number INTEGER PRIMARY KEY, id TEXT UNIQUE, type TEXT, key TEXT, data TEXT);
""")


def set_price(product: str, pence: int) -> None:
    row = (str(uuid.uuid4()), "Priced", f"product-{product}", json.dumps({"pence": pence}))
    with database:  # The change and its event are one transaction.
        database.execute("INSERT OR REPLACE INTO prices VALUES (?, ?)", (product, pence))
        database.execute("INSERT INTO outbox (id, type, key, data) VALUES (?, ?, ?, ?)", row)


async def publish_rows(bus: Bus) -> None:
    rows = database.execute("SELECT * FROM outbox ORDER BY number LIMIT 1000").fetchall()
    for _, id, type, key, data in rows:
        await bus.publish(NewEvent(type, key, json.loads(data), id=id))
        with database:
            database.execute("DELETE FROM outbox WHERE id = ?", [id])


async def relay() -> None:
    async with Bus(source="shop") as bus:
        while True:
            # While the bus is away, the rows stay.
            with contextlib.suppress(Unanswered):
                await publish_rows(bus)
            await asyncio.sleep(0.2)


match sys.argv[1:]:
    case ["price", product, pence] if pence.isdecimal():
        set_price(product, int(pence))
    case ["relay"]:
        asyncio.run(relay())
    case _:
        sys.exit("usage: outbox.py price PRODUCT PENCE | relay")

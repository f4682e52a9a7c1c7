"""A bank as web applications are written: each request is one transaction, at PostgreSQL's default READ COMMITTED."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager

import psycopg2
from flask import Flask, request
from psycopg2.extensions import cursor

app = Flask(__name__)


@contextmanager
def transaction() -> Iterator[cursor]:
    # Without keepalive, a thread would wait for ever for a database that has lost its power.
    db = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2, keepalives_idle=2, keepalives_interval=1)
    with closing(db), db, db.cursor() as rows:
        yield rows


@app.get("/accounts")
def accounts() -> dict[str, int]:
    with transaction() as rows:
        rows.execute("select name, balance from accounts")
        return dict(rows.fetchall())


@app.post("/transfers")
def transfer() -> tuple[dict[str, str], int]:
    asked = request.get_json()
    source, target, amount = asked["from"], asked["to"], asked["amount"]
    with transaction() as rows:
        rows.execute("select name, balance from accounts where name in %s order by name", [(source, target)])
        balances = dict(rows.fetchall())
        if source == target or type(amount) is not int or not 0 < amount <= balances[source]:
            return {"error": "impossible transfer"}, 409
        for name, change in sorted([(source, -amount), (target, amount)]):
            rows.execute("update accounts set balance = %s where name = %s", (balances[name] + change, name))
    return {}, 201

"""Numbers in PostgreSQL. The variables PGHOST and PGUSER say where that is."""

from contextlib import closing

import psycopg2
from flask import Flask, request

app = Flask(__name__)


@app.get("/health")
def health() -> str:
    return "ok"


@app.put("/numbers/<key>")
def write(key: str) -> tuple[str, int]:
    with closing(psycopg2.connect("")) as db, db.cursor() as cursor:
        cursor.execute(
            "insert into numbers values (%s, %s) on conflict (key) do update set value = excluded.value",
            (key, request.get_data(as_text=True)),
        )
        db.commit()
    return "", 204


@app.get("/numbers/<key>")
def read(key: str) -> tuple[str, int]:
    with closing(psycopg2.connect("")) as db, db.cursor() as cursor:
        cursor.execute("select value from numbers where key = %s", (key,))
        row = cursor.fetchone()
    return (row[0], 200) if row else ("", 404)


@app.errorhandler(psycopg2.OperationalError)
def unavailable(error: Exception) -> tuple[str, int]:
    return str(error), 503

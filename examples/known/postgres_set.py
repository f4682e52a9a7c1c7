"""Inserts rows, each in a transaction of its own, and selects all in the end."""

from contextlib import closing
from functools import partial

import psycopg2
from history import do, in_the_end, turns


def run(statement: str, *values: str) -> list[str]:
    address = "host=db user=postgres connect_timeout=2 keepalives_idle=1 keepalives_interval=1"
    with closing(psycopg2.connect(address)) as db, db, db.cursor() as rows:
        rows.execute(statement, values)
        return [element for (element,) in rows]


for element in turns():
    do("add", element, partial(run, "insert into elements values (%s) returning element", element))
in_the_end("read", partial(run, "select element from elements"))

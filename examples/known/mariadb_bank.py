"""Moves money in transactions at REPEATABLE READ: it reads two balances, and writes them back."""

import random
from functools import partial

import pymysql
from history import Refused, do, in_the_end, turns

db = pymysql.connect(host="db", user="bank", database="bank")


def read() -> dict[str, int]:
    with db.cursor() as rows:
        rows.execute("select name, balance from accounts")
        return dict(rows.fetchall())


def transfer(source: str, target: str) -> None:
    balances = read()
    try:
        with db.cursor() as rows:
            for name, change in sorted([(source, -1), (target, 1)]):
                rows.execute("update accounts set balance = %s where name = %s", (balances[name] + change, name))
        db.commit()
    except pymysql.OperationalError as error:
        db.rollback()
        raise Refused(error) from error


def read_anew() -> dict[str, int]:
    db.rollback()
    return read()


do("read", None, read_anew)
for _ in turns():
    source, target = random.sample(["ann", "bob", "eve"], 2)
    db.rollback()
    do("transfer", {"from": source, "to": target, "amount": 1}, partial(transfer, source, target))
in_the_end("read", read_anew)

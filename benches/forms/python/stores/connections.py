"""How a request gets its connection. `connection()` lends one, and commits when the request is done with it."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from typing import Any
from urllib.parse import urlsplit

from form import FORM, URL

Lender = Callable[[], AbstractContextManager[Any]]
DRIVER = FORM["driver"]
POOL_SIZE = 4


def one_for_each_request(connect: Callable[[], Any]) -> Lender:
    @contextmanager
    def lend() -> Iterator[Any]:
        with closing(connect()) as db:
            yield db
            db.commit()

    return lend


def with_sqlite3() -> Lender:
    import sqlite3

    return one_for_each_request(lambda: sqlite3.connect(urlsplit(URL).path, timeout=30))


def with_pymysql() -> Lender:
    import pymysql

    url = urlsplit(URL)
    return one_for_each_request(
        lambda: pymysql.connect(host=url.hostname, user=url.username, password=url.password or "", database=url.path[1:])
    )


def with_psycopg2() -> Lender:
    import psycopg2.pool

    if DRIVER == "psycopg2-no-pool":
        return one_for_each_request(lambda: psycopg2.connect(URL))
    if DRIVER == "psycopg2-one-connection":
        shared = psycopg2.connect(URL)
        shared.autocommit = True
        return lambda: nullcontext(shared)
    pool = psycopg2.pool.ThreadedConnectionPool(2, POOL_SIZE, URL)

    @contextmanager
    def lend() -> Iterator[Any]:
        db = pool.getconn()
        try:
            with db:
                yield db
        finally:
            pool.putconn(db)

    return lend


def with_psycopg() -> Lender:
    from psycopg_pool import ConnectionPool

    options = {"prepare_threshold": 0} if DRIVER == "psycopg-prepared" else {}
    pool = ConnectionPool(URL, min_size=2, max_size=POOL_SIZE, kwargs=options, open=True)

    @contextmanager
    def lend_in_pipeline() -> Iterator[Any]:
        with pool.connection() as db, db.pipeline():
            yield db

    return lend_in_pipeline if DRIVER == "psycopg-pipeline" else pool.connection


LIBRARIES = {"sqlite3": with_sqlite3, "pymysql": with_pymysql, "psycopg2": with_psycopg2, "psycopg": with_psycopg}
connection = LIBRARIES[DRIVER.partition("-")[0]]()

"""The operator: it replaces the primary by its standby, often at a bad moment."""

import contextlib
import random
import time

import psycopg2

# A connection to a host that has lost its power must not hold the operator up.
SETTINGS = "user=postgres connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"
KILL = "kill -QUIT $(head -1 postmaster.pid)"


def sql(host: str, *statements: str) -> object:
    with contextlib.closing(psycopg2.connect(f"host={host} {SETTINGS}")) as connection:
        connection.autocommit = True
        cursor = connection.cursor()
        for statement in statements:
            cursor.execute(statement)
        row = cursor.fetchone() if cursor.description else None
        return row and row[0]


def insist(host: str, *statements: str) -> object:
    while True:
        with contextlib.suppress(psycopg2.Error):
            return sql(host, *statements)
        time.sleep(0.2)


def attempt(host: str, *statements: str) -> None:
    with contextlib.suppress(psycopg2.Error):
        sql(host, *statements)


def fail_over(draw: random.Random) -> None:
    # The primary then has commits that its standby will never get. A cancelled wait or a restart makes them visible.
    if draw.random() < 0.7:
        insist("standby", "alter system set primary_conninfo = ''", "select pg_reload_conf()")
        time.sleep(draw.uniform(0.2, 1.2))
        if draw.random() < 0.5:
            for _ in range(20):
                attempt("db", "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")
                time.sleep(0.1)
        if draw.random() < 0.5:
            attempt("db", "copy (select where false) to program 'kill -KILL $PPID'")
        time.sleep(draw.uniform(0, 4))

    insist("db", "copy (select where false) to program 'touch fenced && sync'")
    while True:
        try:
            sql("db", f"copy (select where false) to program '{KILL}'")
        except psycopg2.Error as error:
            # Nothing listens, so it has ended, or started again behind its fence.
            if "Connection refused" in str(error):
                break
        time.sleep(0.1)
    while insist("standby", "select pg_is_in_recovery()"):
        attempt("standby", "select pg_promote(false)")
        time.sleep(0.2)

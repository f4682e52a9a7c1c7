"""Counters behind views, functions and triggers. Each route reads a number with its first statement, and writes with the rest."""

import json
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

ROUTES = {
    "/view": ["select n from shown_likes", "update likes set n = {n} + 1"],
    "/function": ["select n from stars", "select set_stars({n} + 1)"],
    "/procedure": ["select get_seats()", "call set_seats({n} + 1)"],
    "/trigger": ["select n from totals", "insert into entries values ({n} + 1)"],
    "/child": ["select n from pets", "update pets set n = {n} + 1"],
    "/partition": ["select n from sales_rest", "update sales_rest set n = {n} + 1"],
    "/touch": ["select get_seats()", "call set_seats({n})"],
    "/book": ["select 0", "update stock.seats set n = n + 1"],
    "/right": ["select n from shown_likes for update", "update likes set n = {n} + 1", "update visits set n = n + 1"],
}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        read, *writes = ROUTES[self.path]
        with closing(psycopg2.connect(host="db", user="postgres")) as database, database, database.cursor() as cursor:
            cursor.execute(read)
            [(n,)] = cursor.fetchall()
            for write in writes:
                cursor.execute(write.format(n=n))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"added": 1}).encode())

    do_GET = do_POST


ThreadingHTTPServer(("", 80), Handler).serve_forever()

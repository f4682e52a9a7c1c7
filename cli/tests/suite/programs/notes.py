"""Keeps notes in SQLite: PUT /notes/7 with a number, GET /notes/7."""

import http.server
import os
import sqlite3
import sys

DATABASE = os.environ["NOTES"]


def connect():
    database = sqlite3.connect(DATABASE)
    database.execute("PRAGMA synchronous = " + os.environ.get("SYNCHRONOUS", "full"))
    return database


class Notes(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_PUT(self):
        number = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        database = connect()
        with database:
            database.execute("INSERT OR REPLACE INTO notes VALUES (?, ?)", (self.path, number))
        database.close()
        self.answer(201, "")

    def do_GET(self):
        database = connect()
        found = database.execute("SELECT number FROM notes WHERE path = ?", (self.path,)).fetchone()
        database.close()
        self.answer(200, found[0]) if found else self.answer(404, "")

    def answer(self, status, text):
        body = text.encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


with connect() as database:
    database.execute("PRAGMA journal_mode = wal")
    database.execute("CREATE TABLE IF NOT EXISTS notes (path TEXT PRIMARY KEY, number TEXT)")
http.server.ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Notes).serve_forever()

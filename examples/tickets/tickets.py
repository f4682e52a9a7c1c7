import sqlite3
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Tickets(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        db = sqlite3.connect("tickets.db")
        db.execute("CREATE TABLE IF NOT EXISTS tickets (number)")
        with db:
            db.execute("BEGIN IMMEDIATE")
            (number,) = db.execute("SELECT count(*) + 1 FROM tickets").fetchone()
            db.execute("INSERT INTO tickets VALUES (?)", (number,))
        db.close()
        self.send_response(201)
        self.end_headers()
        self.wfile.write(str(number).encode())


ThreadingHTTPServer(("0.0.0.0", 8080), Tickets).serve_forever()

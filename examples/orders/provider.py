"""Stands in for a payment provider. It obeys idempotency keys, and declines 50 pounds or more.

POST /charges charges an order. DELETE /charges/ORDER pays back what was charged for it, and declines it from then on.
That includes the repeat of a charge that was made: only so does a service learn of a void that its restored log has lost.
GET /charges lists the order of each charge that stands.
"""

import contextlib
import json
import os
import sqlite3
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

lock, database = threading.Lock(), sqlite3.connect(os.environ.get("DATABASE", "provider.db"), check_same_thread=False)
database.executescript("""
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS charges (idempotency_key TEXT PRIMARY KEY, ordered TEXT);
    CREATE TABLE IF NOT EXISTS voided (ordered TEXT PRIMARY KEY);
""")


class Provider(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        charge = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        with lock, database:
            is_declined = charge["amount"] >= 5000 or database.execute("SELECT 1 FROM voided WHERE ordered = ?", [charge["order"]]).fetchone()
            if not is_declined:
                database.execute("INSERT OR IGNORE INTO charges VALUES (?, ?)", [self.headers["Idempotency-Key"], charge["order"]])
        self.answer(*((402, "declined") if is_declined else (201, "charged")))

    def do_DELETE(self) -> None:
        with lock, database:
            database.execute("INSERT OR IGNORE INTO voided VALUES (?)", [unquote(self.path.removeprefix("/charges/"))])
        self.answer(200, "voided")

    def do_GET(self) -> None:
        with lock:
            orders = [order for (order,) in database.execute("SELECT ordered FROM charges WHERE ordered NOT IN voided")]
        self.answer(200, orders)

    def answer(self, status: int, said: object) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body := json.dumps(said).encode())))
        self.end_headers()
        self.wfile.write(body)

    def handle(self) -> None:
        # A caller may die in the middle of its request.
        with contextlib.suppress(OSError, json.JSONDecodeError):
            super().handle()



if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 256
    ThreadingHTTPServer((os.environ.get("HOST", "0.0.0.0"), int(os.environ.get("PORT", "8090"))), Provider).serve_forever()

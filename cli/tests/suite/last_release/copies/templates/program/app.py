"""notes keeps notes: `PUT /notes/ID` stores the body, and `GET /notes/ID` returns it."""

import os
import re
import sys
import tempfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# The mistake: with False, a note is confirmed before it is on the disk.
SYNC = True

FOLDER = os.path.abspath("notes")


def sync(path: str) -> None:
    """Waits until a file, or the names in a directory, are on the disk."""
    if SYNC:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def store(path: str, note: bytes) -> None:
    """Replaces a note, whole or not at all."""
    with tempfile.NamedTemporaryFile(dir=FOLDER, prefix=".", delete=False) as file:
        file.write(note)
    sync(file.name)
    os.replace(file.name, path)
    sync(FOLDER)


class Notes(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        note, path = self.rfile.read(length), self.note_path()
        if path is None or len(note) < length:
            return self.answer(400)
        store(path, note)
        self.answer(201)

    def do_GET(self) -> None:
        path = self.note_path()
        if path is None or not os.path.exists(path):
            return self.answer(404)
        with open(path, "rb") as file:
            self.answer(200, file.read())

    def note_path(self) -> str | None:
        found = re.fullmatch(r"/notes/([\w-]{1,100})", self.path)
        return os.path.join(FOLDER, found[1]) if found else None

    def answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, code: int | str = "", size: int | str = "") -> None:
        """Requests are not logged."""


if __name__ == "__main__":
    os.makedirs(FOLDER, exist_ok=True)
    sync(os.path.dirname(FOLDER))
    ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Notes).serve_forever()

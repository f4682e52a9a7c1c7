"""An interrupted upload is in storage but not in the catalogue. Storage then refuses each new attempt as an overwrite."""

import hashlib
import threading

from calling import Client
from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

catalogue = Database("catalogue", "wal", "create table files (name text primary key, checksum, object)")
storage = Client("storage:8001", timeout=2)
locks: dict[str, threading.Lock] = {}
UNAVAILABLE = reply({"error": "storage does not answer; try again"}, 503)


@route("PUT /files/*")
def upload(request: Request, name: str) -> Response:
    content = request.json()["content"]
    checksum = hashlib.sha256(content.encode()).hexdigest()
    target = f"{name}.{checksum}" if FIXED else name
    with locks.setdefault(name, threading.Lock()):
        if not (file := catalogue.first("select name, checksum from files where name = ?", name)):
            try:
                answer = storage.send("PUT", f"/objects/{target}", {"content": content})
                if answer.status != 409:
                    answer.expect(201)
                elif not FIXED:
                    return reply({"error": "the destination cannot be overwritten"}, 409)
            except OSError:
                return UNAVAILABLE
            file = catalogue.first("insert into files values (?, ?, ?) returning name, checksum", name, checksum, target)
    return reply(file) if file["checksum"] == checksum else reply({"error": "another file has this name"}, 409)


@route("GET /files/*")
def download(_: Request, name: str) -> Response:
    if not (file := catalogue.first("select object from files where name = ?", name)):
        return reply({"error": "unknown file"}, 404)
    try:
        return reply(storage.get(f"/objects/{file['object']}").json())
    except OSError:
        return UNAVAILABLE


serve()

"""Keeps objects, and never overwrites one."""

from lite import Database
from serving import Request, Response, reply, route, serve

store = Database("storage", "wal", "create table objects (name text primary key, content)")


@route("PUT /objects/*")
def write(request: Request, name: str) -> Response:
    new = store.first("insert or ignore into objects values (?, ?) returning name", name, request.json()["content"])
    return reply(new, 201) if new else reply({"error": "object exists"}, 409)


@route("GET /objects/*")
def read(_: Request, name: str) -> Response:
    found = store.first("select content from objects where name = ?", name)
    return reply(found) if found else reply({"error": "unknown object"}, 404)


serve(8001)

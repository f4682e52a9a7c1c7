"""A save is confirmed before the search index has it, so a list that is refreshed right away lacks the schema."""

from lite import Database
from serving import FIXED, Request, Response, in_background, reply, route, serve

SCHEMA = "create table schemas (id text primary key, description); create table search_index (id text primary key, description)"
store = Database("schemas", "wal", SCHEMA)
REFRESH = "replace into search_index select * from schemas except select * from search_index"


def refresh() -> None:
    store.run(REFRESH)


@route("PUT /schemas/*")
def save(request: Request, name: str) -> Response:
    with store.transaction() as db:
        schema = db.first("replace into schemas values (?, ?) returning *", name, request.json()["description"])
        if FIXED:
            db.run(REFRESH)
    return reply(schema)


@route("GET /schemas/*")
def show(_: Request, name: str) -> Response:
    schema = store.first("select * from schemas where id = ?", name)
    return reply(schema) if schema else reply({"error": "unknown schema"}, 404)


@route("GET /schemas")
def search(request: Request) -> Response:
    return reply(store.run("select * from search_index where instr(description, ?) order by id", request.query.get("q", "")))


if not FIXED:
    in_background(refresh, 1)
serve()

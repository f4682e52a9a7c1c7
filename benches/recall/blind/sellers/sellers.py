"""Webhooks are applied as they arrive, so an old event that comes late overwrites a newer status."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

store = Database(
    "sellers", "wal", "create table sellers (id text primary key, status, changed_at); create table events (id text primary key)"
)


@route("POST /webhooks")
def receive(request: Request) -> Response:
    event = request.json()
    newer = " where (excluded.changed_at, excluded.status) > (changed_at, status)" if FIXED else ""
    upsert = "insert into sellers values (?, ?, ?) on conflict do update set status = excluded.status, changed_at = excluded.changed_at"
    with store.transaction() as db:
        if db.run("insert or ignore into events values (?) returning id", event["id"]):
            db.run(upsert + newer, event["seller"], event["status"], event["created_at"])
    return reply({"received": True})


@route("GET /sellers/*")
def show(_: Request, name: str) -> Response:
    seller = store.first("select * from sellers where id = ?", name)
    return reply(seller) if seller else reply({"error": "unknown seller"}, 404)


serve()

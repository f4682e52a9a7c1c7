"""Stands in for any outside service. It durably keeps what is posted, once for each idempotency key, and lists it."""

import json

from lite import Database, Row
from serving import Request, Response, reply, route, serve, token

store = Database("provider", "wal", "create table objects (id text, kind text, key text, body text, unique (kind, key))")


def shown(row: Row) -> Row:
    return {"id": row["id"], **json.loads(row["body"])}


@route("POST /v1/*")
def create(request: Request, kind: str) -> Response:
    key = request.headers.get("idempotency-key") or token()
    store.run("insert or ignore into objects values (?, ?, ?, ?)", f"{kind[:2]}_{token()}", kind, key, request.body)
    return reply(shown(store.first("select * from objects where kind = ? and key = ?", kind, key)))


@route("GET /v1/*")
def index(_: Request, kind: str) -> Response:
    return reply({"data": [shown(row) for row in store.run("select * from objects where kind = ? order by rowid", kind)]})


serve(9000)

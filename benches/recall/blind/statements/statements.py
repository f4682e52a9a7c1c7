"""The check of a subtotal adds its lines whatever their side, so it warns about correct sections that mix debits and credits."""

import json

from lite import Database, Row
from serving import FIXED, Request, Response, reply, route, serve

store = Database("statements", "wal", "create table sections (id text primary key, side, lines, subtotal integer)")


def weighted_sum(lines: list[Row], side: str) -> int:
    return sum(line["amount"] if line["side"] == side else -line["amount"] for line in lines)


@route("PUT /sections/*")
def save(request: Request, name: str) -> Response:
    side, lines = request.json()["side"], request.json()["lines"]
    store.run("replace into sections values (?, ?, ?, ?)", name, side, json.dumps(lines), weighted_sum(lines, side))
    return reply({"id": name})


@route("GET /sections/*")
def show(_: Request, name: str) -> Response:
    if not (section := store.first("select * from sections where id = ?", name)):
        return reply({"error": "unknown section"}, 404)
    lines = json.loads(section["lines"])
    total = weighted_sum(lines, section["side"]) if FIXED else sum(line["amount"] for line in lines)
    warnings = [] if total == section["subtotal"] else [f"the lines add up to {total}"]
    return reply(section | {"lines": lines, "warnings": warnings})


serve()

"""The worker calls a chat service without a timeout. One call that is never answered stops all notifications."""

import os
from contextlib import suppress

from calling import Client
from lite import Database
from serving import FIXED, Request, Response, in_background, now, reply, route, serve, token

SCHEMA = "create table incidents (id text primary key, fingerprint text unique, summary text, opened text, notification text)"
store = Database("alerts", "wal", SCHEMA)
chat = Client(os.environ["PROVIDER"], timeout=5 if FIXED else None)


def notify() -> None:
    for incident in store.run("select * from incidents where notification = 'waiting' order by rowid"):
        with suppress(OSError):
            chat.send("POST", "/v1/messages", {"channel": "ops", "text": incident["summary"]}, key=incident["id"]).expect(200)
            store.run("update incidents set notification = 'delivered' where id = ?", incident["id"])


@route("POST /api/v1/incidents")
def report(request: Request) -> Response:
    fingerprint, summary = request.json()["fingerprint"], request.json()["summary"]
    store.run("insert or ignore into incidents values (?, ?, ?, ?, 'waiting')", f"inc_{token()}", fingerprint, summary, now())
    return reply({"data": store.first("select id from incidents where fingerprint = ?", fingerprint)}, 202)


@route("GET /api/v1/incidents/*")
def show(_: Request, key: str) -> Response:
    incident = store.first("select * from incidents where id = ?", key)
    return reply({"data": incident}) if incident else reply({"errors": ["not found"]}, 404)


@route("GET /api/v1/status")
def status(_: Request) -> Response:
    return reply({"data": store.first("select count(*) as incidents from incidents")})


in_background(notify, 1)
serve()

"""Shared addresses and watchers are notified separately, so whoever is on both lists gets each mail twice."""

import json
import os

from calling import Client
from lite import Database
from serving import FIXED, Request, Response, in_background, reply, route, serve, token

SCHEMA = """
create table products (id text primary key, shared, watchers);
create table findings (id integer primary key, request_key text unique, product, title);
create table outbox (id text primary key, finding integer, recipient)
"""
store = Database("findings", "wal", SCHEMA)
mailer = Client(os.environ["PROVIDER"])


def deliver() -> None:
    for mail in store.run("select outbox.*, title from outbox join findings on findings.id = finding order by outbox.rowid"):
        message = {"to": mail["recipient"], "subject": f"Finding {mail['finding']}: {mail['title']}"}
        mailer.send("POST", "/v1/emails", message, key=mail["id"]).expect(200)
        store.run("delete from outbox where id = ?", mail["id"])


@route("PUT /products/*")
def configure(request: Request, name: str) -> Response:
    lists = {kind: sorted(set(request.json()[kind])) for kind in ("shared", "watchers")}
    store.run("replace into products values (?, ?, ?)", name, json.dumps(lists["shared"]), json.dumps(lists["watchers"]))
    return reply(lists)


@route("POST /products/*/findings")
def report(request: Request, name: str) -> Response:
    key, title = request.headers["idempotency-key"], request.json()["title"]
    with store.transaction() as db:
        if not (product := db.first("select * from products where id = ?", name)):
            return reply({"error": "unknown product"}, 404)
        if new := db.first("insert or ignore into findings values (null, ?, ?, ?) returning id", key, name, title):
            recipients = json.loads(product["shared"]) + json.loads(product["watchers"])
            for recipient in dict.fromkeys(recipients) if FIXED else recipients:
                db.run("insert into outbox values (?, ?, ?)", token(), new["id"], recipient)
        return reply(db.first("select id, title from findings where request_key = ?", key), 201)


@route("GET /findings/*")
def show(_: Request, number: str) -> Response:
    state = "iif(exists (select 1 from outbox where finding = findings.id), 'pending', 'notified')"
    finding = store.first(f"select id, title, {state} as state from findings where id = ?", number)
    return reply(finding) if finding else reply({"error": "unknown finding"}, 404)


in_background(deliver, 1)
serve()

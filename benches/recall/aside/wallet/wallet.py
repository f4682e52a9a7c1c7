"""Each delivery of a payment's webhook adds credits, also a repeated one."""

import hmac

from lite import Database
from serving import FIXED, Request, Response, now, reply, route, serve

SCHEMA = """
    create table accounts (id text primary key, api_key text, credits integer);
    create table purchases (event text, account text, received_at text);
    insert into accounts values ('acct_7', 'key_test_7', 5)
"""
store = Database("wallet", "wal", SCHEMA)


@route("POST /webhooks/payments")
def receive(request: Request) -> Response:
    if not hmac.compare_digest(request.headers.get("x-signature", ""), hmac.digest(b"shared", request.body, "sha256").hex()):
        return reply({"error": "bad signature"}, 400)
    event = request.json()
    with store.transaction() as db:
        known = FIXED and db.run("select 1 from purchases where event = ?", event["id"])
        if event["type"] == "checkout.completed" and not known:
            purchase = event["data"]
            db.run("insert into purchases values (?, ?, ?)", event["id"], purchase["account"], now())
            db.run("update accounts set credits = credits + ? where id = ?", purchase["credits"], purchase["account"])
    return reply({"received": True})


@route("GET /me")
def me(request: Request) -> Response:
    key = request.headers.get("authorization", "").removeprefix("Bearer ")
    account = store.first("select id, credits from accounts where api_key = ?", key)
    return reply(account) if account else reply({"error": "unknown key"}, 401)


serve()

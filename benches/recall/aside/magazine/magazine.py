"""Webhooks are applied as they arrive, so a late one puts a subscription back into an older state."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

SCHEMA = """
    create table events (id text primary key);
    create table subscriptions (customer text primary key, status text, revision integer)
"""
store = Database("magazine", "delete", SCHEMA)


@route("POST /billing/notify")
def receive(request: Request) -> Response:
    if request.headers.get("authorization") != "Bearer billing-token":
        return reply({"ok": False}, 401)
    event = request.json()
    new = event["subscription"]
    with store.transaction() as db:
        fresh = db.run("insert or ignore into events values (?) returning id", event["eventId"])
        late = FIXED and db.run("select 1 from subscriptions where customer = ? and revision > ?", new["customer"], new["revision"])
        if fresh and not late:
            db.execute("replace into subscriptions values (:customer, :status, :revision)", new)
    return reply({"ok": True})


@route("GET /readers/*/access")
def access(_: Request, customer: str) -> Response:
    status = store.first("select status from subscriptions where customer = ?", customer).get("status")
    return reply({"subscription": status, "canRead": status == "active"})


serve()

"""An invoice gets the highest number plus one, so two that are issued together get the same."""

from postgres import transaction
from serving import FIXED, Request, Response, reply, route, serve


@route("POST /v2/invoices")
def draft(request: Request) -> Response:
    order, cents = request.json()["order_ref"], request.json()["net_cents"]
    with transaction() as db:
        db.run("insert into invoices (order_ref, net_cents) values (%s, %s) on conflict do nothing", order, cents)
        invoice = db.first("select * from invoices where order_ref = %s", order)
    return reply(invoice, 201) if invoice["net_cents"] == cents else reply({"detail": "Already invoiced."}, 409)


@route("POST /v2/invoices/*/issue")
def issue(_: Request, key: str) -> Response:
    with transaction() as db:
        if not (invoice := db.first("select * from invoices where id::text = %s for update", key)):
            return reply({"detail": "Not found."}, 404)
        if invoice["number"]:
            return reply(invoice)
        if FIXED:
            db.run("select pg_advisory_xact_lock(1)")
        number = db.first("select coalesce(max(number), 1000) + 1 as next from invoices")["next"]
        return reply(db.first("update invoices set number = %s, issued_at = now() where id = %s returning *", number, key))


@route("GET /v2/invoices")
def index(_: Request) -> Response:
    with transaction() as db:
        return reply({"results": db.run("select * from invoices order by order_ref")})


serve()

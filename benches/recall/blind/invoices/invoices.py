"""The next number is read and assigned without a transaction, so invoices that are printed together share a number."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

store = Database("invoices", "wal", "create table invoices (id integer primary key, request_key text unique, customer, number integer)")


@route("POST /invoices")
def draft(request: Request) -> Response:
    key = request.headers["idempotency-key"]
    store.run("insert or ignore into invoices (request_key, customer) values (?, ?)", key, request.json()["customer"])
    return reply(store.first("select id, customer from invoices where request_key = ?", key), 201)


@route("POST /invoices/*/print")
def print_out(_: Request, name: str) -> Response:
    with store.transaction() if FIXED else store.connection() as db:
        last = db.first("select coalesce(max(number), 1000) as number from invoices")["number"]
        db.run("update invoices set number = ? where id = ? and number is null", last + 1, name)
        invoice = db.first("select id, customer, number from invoices where id = ?", name)
    return reply(invoice) if invoice else reply({"error": "unknown invoice"}, 404)


@route("GET /invoices")
def index(_: Request) -> Response:
    return reply(store.run("select id, customer, number from invoices order by id"))


serve()

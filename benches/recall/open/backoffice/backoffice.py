"""A failure of the gateway is only logged, so an order counts as refunded although no money went back."""

import os
import sys

from calling import Client
from lite import Database, Row
from serving import FIXED, Request, Response, in_background, page, redirect, route, serve, token

SCHEMA = """
    create table logins (token text primary key, csrf text);
    create table orders (id integer primary key, charge text, cents integer, status text);
    insert into orders values (5012, 'ch_81kq', 2350, 'Paid')
"""
store = Database("backoffice", "delete", SCHEMA)
gateway = Client(os.environ["PROVIDER"])


def pay_back(order: Row) -> None:
    refund = {"charge": order["charge"], "amount": order["cents"]}
    try:
        gateway.send("POST", "/v1/refunds", refund, key=f"refund-{order['id']}").expect(200)
    except OSError as error:
        print(f"refund of {order['id']}: {error}", file=sys.stderr)
        if FIXED:
            return
    store.run("update orders set status = 'Refunded' where id = ?", order["id"])


def resume() -> None:
    for order in store.run("select * from orders where status = 'Refund pending'"):
        pay_back(order)


def login_of(request: Request) -> Row:
    return store.first("select csrf from logins where token = ?", request.cookie("staff"))


@route("POST /admin/login")
def log_in(request: Request) -> Response:
    if request.form() != {"user": "admin", "password": "open sesame"}:
        return page("Wrong password", status=401)
    login = store.first("insert into logins values (?, ?) returning token", token(), token())
    return redirect("/admin", f"staff={login['token']}")


@route("GET /admin/orders/*")
def show(request: Request, number: str) -> Response:
    if not (login := login_of(request)):
        return page("Forbidden", status=403)
    if not (order := store.first("select * from orders where id = ?", number)):
        return page("No such order", status=404)
    return page(
        f"Order {number}",
        f"<p>Status: {order['status']}</p>",
        f'<form method="post" action="/admin/orders/{number}/refund">',
        f'<input type="hidden" name="csrf" value="{login["csrf"]}"><button>Refund</button></form>',
    )


@route("POST /admin/orders/*/refund")
def refund(request: Request, number: str) -> Response:
    if login_of(request).get("csrf") != request.form().get("csrf", ""):
        return page("Forbidden", status=403)
    if order := store.first("update orders set status = 'Refund pending' where id = ? and status != 'Refunded' returning *", number):
        pay_back(order)
    return redirect(f"/admin/orders/{number}")


in_background(resume, 2)
serve()

"""A charge has no idempotency key. If its outcome is lost, the guest's next attempt charges the card again."""

import os
import threading

from calling import Client
from lite import Database, Row
from serving import FIXED, Request, Response, in_background, reply, route, serve

SCHEMA = "create table bookings (id integer primary key, request_key text unique, amount integer, card, state, charge)"
store = Database("hotel", "wal", SCHEMA)
payments = Client(os.environ["PROVIDER"])
locks: dict[str, threading.Lock] = {}


def charge(booking: Row) -> None:
    order = {"amount": booking["amount"], "currency": "eur", "source": booking["card"]}
    answer = payments.send("POST", "/v1/charges", order, key=f"booking-{booking['id']}" if FIXED else "")
    outcome = ("declined", None) if answer.status == 402 else ("paid", answer.expect(200).json()["id"])
    store.run("update bookings set state = ?, charge = ? where id = ? and state != 'paid'", *outcome, booking["id"])


def reconcile() -> None:
    """Settles the payments of guests who do not try again."""
    for booking in store.run("select * from bookings where state = 'paying'"):
        charge(booking)


@route("POST /bookings")
def book(request: Request) -> Response:
    key, amount = request.headers["idempotency-key"], request.json()["nights"] * 8500
    store.run("insert or ignore into bookings (request_key, amount, state) values (?, ?, 'open')", key, amount)
    return reply(store.first("select id, amount from bookings where request_key = ?", key), 201)


@route("POST /bookings/*/payment")
def pay(request: Request, number: str) -> Response:
    with locks.setdefault(number, threading.Lock()):
        store.run("update bookings set state = 'paying', card = ? where id = ? and state = 'open'", request.json()["card"], number)
        if booking := store.first("select * from bookings where id = ? and state = 'paying'", number):
            try:
                charge(booking)
            except OSError:
                return reply({"error": "the payment is not confirmed yet; try again"}, 503)
    return show(request, number)


@route("GET /bookings/*")
def show(_: Request, number: str) -> Response:
    booking = store.first("select id, amount, state, charge from bookings where id = ?", number)
    return reply(booking) if booking else reply({"error": "unknown booking"}, 404)


if FIXED:
    in_background(reconcile, 2)
serve()

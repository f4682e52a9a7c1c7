"""The order service: orders are placed, and then charged by a payment provider or cancelled by a timer."""

import os
import re
from dataclasses import dataclass, replace
from pathlib import Path

from order_table import STATUSES, Placed

from dacapo import Declined, Event, Outcome, Service, Step

PAYMENTS = os.environ.get("PAYMENTS", "http://127.0.0.1:8090")
PAY_WITHIN = float(os.environ.get("PAY_WITHIN", "30"))
CHARGE_WITHIN = 30
# After so many calls of unknown effect, a charge is made void.
ROUNDS_MAX = 2
# A provider that is busy, or whose bank has failed, has not refused the void.
NOT_YET = (409, 422, 424)


@dataclass(frozen=True)
class Order:
    status: str = "unknown"
    pence: int = 0


def credentials() -> dict[str, str]:
    """The file has one line such as `Authorization: Bearer …`, and may change at any time."""
    if not (file := os.environ.get("PAYMENTS_HEADERS")):
        return {}
    if not (header := re.fullmatch(r"([\w-]+): *([^#\n]+)", Path(file).read_text("utf-8-sig").strip())):
        raise ValueError(f"{file} must have one header, and no comment")
    return {header[1]: header[2]}


service = Service("orders", Order)
service.outside("payments", PAYMENTS, headers=credentials, key_lifetime=24 * 3600)
service.personal("OrderPlaced", ["name"], about="customer")
service.form("OrderPlaced")(Placed.of)


@service.fold(*STATUSES)
def moved(order: Order, event: Event) -> Order:
    return Order("placed", event.data.pence) if event.type == "OrderPlaced" else replace(order, status=STATUSES[event.type])


async def place(key: str, placed: Placed, step: Step[Order]) -> None:
    if (await step.state(key)).status != "unknown":
        raise Declined("this order exists already")
    step.emit("OrderPlaced", key, placed)
    step.schedule("PaymentOverdue", key, after=PAY_WITHIN)


async def pay(key: str, step: Step[Order]) -> int:
    """Returns the amount that will be charged."""
    order = await step.state(key)
    if order.status != "placed":
        raise Declined(f"this order is {order.status}", status=404 if order.status == "unknown" else 409)
    step.emit("PaymentBegun", key, order.pence)
    step.cancel(key, "PaymentOverdue")
    charge(key, order, 1, step)
    return order.pence


def charge(key: str, order: Order, round: int, step: Step[Order]) -> None:
    # Every charge of one order is the same charge.
    asked = {"order": key, "amount": order.pence}
    step.call("payments", key, "/charges", json=asked, answer="ChargeAnswered", idempotency_key=key, deadline=CHARGE_WITHIN, about=round)


@service.on("ChargeAnswered")
async def charged(answer: Event, step: Step[Order]) -> None:
    order, outcome = await step.state(answer.key), Outcome.of(answer)
    if order.status != "charging":
        return
    # This provider declines with 402. Others do so with a 2xx, so read their body.
    if outcome.effect == "done":
        step.emit("OrderPaid", answer.key, order.pence)
    elif outcome.effect == "refused":
        step.emit("OrderCancelled", answer.key, "declined")
    elif (round := outcome.about or 1) < ROUNDS_MAX:
        # It may be charged or not.
        charge(answer.key, order, round + 1, step)
    else:
        void(answer.key, step)


@service.on("PaymentOverdue")
async def overdue(event: Event, step: Step[Order]) -> None:
    # The timer may have fired before it was cancelled, so the state decides.
    if (await step.state(event.key)).status == "placed":
        step.emit("OrderCancelled", event.key, "not paid in time")
        # A restored log may have lost the payment of an order that the provider has charged.
        void(event.key, step)


def void(key: str, step: Step[Order]) -> None:
    """Has the provider pay back what it has charged for the order, and decline it from then on."""
    step.call("payments", key, "/charges", segments=[key], method="DELETE", answer="VoidAnswered", deadline=CHARGE_WITHIN, retry_on=NOT_YET)


@service.on("VoidAnswered")
async def voided(answer: Event, step: Step[Order]) -> None:
    outcome = Outcome.of(answer)
    if outcome.status is None:
        # Twice does no harm, and the new call's new idempotency key gets past a stored error.
        void(answer.key, step)
    elif outcome.effect != "done":
        step.emit("PaymentNeedsReview", answer.key, outcome.status)
    elif (await step.state(answer.key)).status == "charging":
        step.emit("OrderCancelled", answer.key, "the payment failed")

"""The order service: orders are placed, and then charged by a payment provider or cancelled by a timer."""

import os
from dataclasses import dataclass, replace

from order_table import STATUSES, Placed

from dacapo import Declined, Event, Outcome, Service, Step

PAY_WITHIN = float(os.environ.get("PAY_WITHIN", "30"))
CHARGE_WITHIN = 30


@dataclass(frozen=True)
class Order:
    status: str = "unknown"
    pence: int = 0


service = Service("orders", Order)
service.outside("payments", os.environ.get("PAYMENTS", "http://127.0.0.1:8090"))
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


async def pay(key: str, step: Step[Order]) -> None:
    order = await step.state(key)
    if order.status != "placed":
        raise Declined(f"this order is {order.status}", status=404 if order.status == "unknown" else 409)
    step.emit("PaymentBegun", key, order.pence)
    step.cancel(key, "PaymentOverdue")
    charge(key, order, step)


def charge(key: str, order: Order, step: Step[Order]) -> None:
    # Every charge of one order is the same charge.
    asked = {"order": key, "amount": order.pence}
    step.call("payments", key, "/charges", json=asked, answer="ChargeAnswered", idempotency_key=key, deadline=CHARGE_WITHIN)


@service.on("ChargeAnswered")
async def charged(answer: Event, step: Step[Order]) -> None:
    order, outcome = await step.state(answer.key), Outcome.of(answer)
    if order.status != "charging":
        return
    if outcome.succeeded:
        step.emit("OrderPaid", answer.key, order.pence)
    elif outcome.status:
        step.emit("OrderCancelled", answer.key, "declined")
    else:
        # It may be charged or not.
        charge(answer.key, order, step)


@service.on("PaymentOverdue")
async def overdue(event: Event, step: Step[Order]) -> None:
    # The timer may have fired before it was cancelled, so the state decides.
    if (await step.state(event.key)).status == "placed":
        step.emit("OrderCancelled", event.key, "not paid in time")
        void(event.key, step)


def void(key: str, step: Step[Order]) -> None:
    # A restored log may have lost the payment of an order that the provider has charged.
    step.call("payments", key, "/charges", segments=[key], method="DELETE", answer="VoidAnswered")


@service.on("VoidAnswered")
def voided(answer: Event, step: Step[Order]) -> None:
    if not Outcome.of(answer).status:
        void(answer.key, step)

"""Charges a saved card at Stripe for each order. A charge of unknown effect is asked for again, and then handed to a person."""

import asyncio
import os
from typing import Any

from dacapo import Event, Outcome, Service, Step

STRIPE = os.environ["STRIPE"]
CREDENTIALS = {"Authorization": f"Bearer {os.environ['STRIPE_KEY']}"}

service = Service("billing", lambda: None)
service.outside("stripe", STRIPE, headers=CREDENTIALS, key_lifetime=86400)


def charge(step: Step[None], key: str, form: dict[str, Any], round: int) -> None:
    step.call("stripe", key, "/v1/payment_intents", form=form, answer="ChargeAnswered", idempotency_key=key, about=[form, round])


@service.on("Ordered")
def ordered(order: Event, step: Step[None]) -> None:
    charge(step, order.key, order.data | {"confirm": True, "off_session": True, "metadata": {"order": order.key}}, 1)


@service.on("ChargeAnswered")
def charged(answer: Event, step: Step[None]) -> None:
    outcome = Outcome.of(answer)
    try:
        intent = outcome.json() if outcome.effect == "done" else {}
    except ValueError:  # The body is broken, or forgotten.
        intent = {}
    form, round = outcome.about or ({}, 3)
    if intent.get("status") == "succeeded":
        step.emit("Paid", answer.key, intent["id"])
    elif outcome.effect == "refused" and outcome.status == 402:
        step.emit("Declined", answer.key)
    elif outcome.effect != "refused" and not intent and round < 3:
        charge(step, answer.key, form, round + 1)
    else:
        step.emit("NeedsReview", answer.key)


asyncio.run(service.run())

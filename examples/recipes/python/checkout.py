"""Responds to an order with the result of its saga, or with 202 if that takes too long."""

import asyncio
import contextlib
import os
import re
import time
from collections.abc import AsyncIterator

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request as WebRequest
from starlette.responses import JSONResponse
from starlette.routing import Route

from dacapo import Declined, Event, Outcome, Request, Service, Step, Unanswered

WAIT = float(os.environ.get("WAIT_SECONDS", "5"))
# This provider declines with 402. Others do so with a 2xx, so read their body.
ENDINGS = {"done": "Paid", "refused": "Cancelled", "unknown": "NeedsReview"}
STATUSES = {"Placed": 202, "Paid": 201, "Cancelled": 402, "NeedsReview": 202}

service = Service("checkout", lambda: "new")
service.outside("payments", os.environ["PAYMENTS"], key_lifetime=86400)


@service.fold(*STATUSES)
def last_step(_: str, event: Event) -> str:
    return event.type


@service.on("Placed")
def charge(event: Event, step: Step[str]) -> None:
    asked = {"order": event.key, "pence": event.data}
    step.call("payments", event.key, "/charges", json=asked, answer="ChargeAnswered", idempotency_key=event.key)


@service.on("ChargeAnswered")
def charged(event: Event, step: Step[str]) -> None:
    step.emit(ENDINGS[Outcome.of(event).effect], event.key)


async def place_and_wait(key: str, pence: int, request: Request) -> str:
    await service.decide(lambda step: step.emit("Placed", key, pence), id=key, request=request)
    deadline = time.monotonic() + WAIT
    while (state := await service.state(key)) == "Placed" and time.monotonic() < deadline:
        await asyncio.sleep(0.05)
    return state


async def put_order(web: WebRequest) -> JSONResponse:
    order, body = web.path_params["id"], None
    with contextlib.suppress(ValueError):
        body = await web.json()
    pence = body.get("pence") if isinstance(body, dict) else None
    if not re.fullmatch(r"[\w-]{1,64}", order, re.ASCII) or type(pence) is not int or not 0 < pence <= 1_000_000:
        return JSONResponse({"error": "send a short id, and 1 to 1000000 pence"}, 400)
    request = Request("PUT", "/orders/{id}", parameters={"id": order}, body=body, status=202)
    try:
        state = await place_and_wait(f"order-{order}", pence, request)
    except Declined as declined:
        return JSONResponse({"error": declined.message}, declined.status)
    except Unanswered:
        return JSONResponse({"error": "try again"}, 503)
    # A restore may have taken the order back. A repeat places it again.
    return JSONResponse({"state": state}, STATUSES.get(state, 503))


@contextlib.asynccontextmanager
async def lifespan(_: Starlette) -> AsyncIterator[None]:
    async with service:
        yield


app = Starlette(routes=[Route("/orders/{id}", put_order, methods=["PUT"])], lifespan=lifespan)
uvicorn.run(app, port=int(os.environ.get("PORT", "8080")), log_level="warning")

"""The saga on Dacapo, in Python."""

import gc
import os
from typing import Any

import uvicorn
import uvloop
from dacapo import Event, Outcome, Service, Step
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

State = dict[str, Any]

service: Service[State] = Service("orders", dict)
# Another installation may not know this option.
options: dict[str, Any] = {"keep_connections": True} if "KEEP_CONNECTIONS" in os.environ else {}
service.outside("provider", os.environ["PROVIDER"], key_lifetime=86400, **options)


@service.fold("Stocked", "Reserved")
def counted(item: State, event: Event) -> State:
    return {"n": item.get("n", 0) + event.data["n"]}


@service.fold("Placed", "Paid", "Confirmed", "Cancelled")
def noted(order: State, event: Event) -> State:
    return {**order, **(event.data or {}), event.type: True}


def post(step: Step[State], key: str, path: str, answer: str) -> None:
    step.call("provider", key, path, json={"order": key}, answer=answer, idempotency_key=path + key)


def cancel(step: Step[State], key: str, order: State, refund: bool) -> None:
    step.emit("Cancelled", key)
    step.emit("Stocked", order["item"], {"n": 1})
    if refund:
        post(step, key, "/refund", "RefundAnswered")


@service.on("Placed")
async def reserve(event: Event, step: Step[State]) -> None:
    if (await step.state(event.data["item"])).get("n", 0) < 1:
        return step.emit("Cancelled", event.key)
    step.emit("Reserved", event.data["item"], {"n": -1, "order": event.key})
    post(step, event.key, "/charge", "ChargeAnswered")


@service.on("ChargeAnswered")
async def charged(event: Event, step: Step[State]) -> None:
    order, effect = await step.state(event.key), Outcome.of(event).effect
    if effect != "done":
        return cancel(step, event.key, order, refund=effect == "unknown")
    step.emit("Paid", event.key)
    if "Confirmed" in order:  # The confirmation may overtake the answer.
        post(step, event.key, "/ship", "ShipAnswered")
    else:
        step.schedule("Overdue", event.key, after=order.get("wait", 900))


@service.on("Overdue")
async def overdue(event: Event, step: Step[State]) -> None:
    if "Confirmed" not in (order := await step.state(event.key)):
        cancel(step, event.key, order, refund=True)


async def place(request: Request) -> JSONResponse:
    key, order = request.path_params["id"], await request.json()
    await service.decide(lambda step: step.emit("Placed", key, order), id=f"place {key}")
    return JSONResponse(None, 202)


async def confirm(request: Request) -> JSONResponse:
    async def decision(step: Step[State]) -> None:
        order = await step.state(key)
        step.emit("Confirmed", key)
        if "Paid" in order and "Cancelled" not in order:
            step.cancel(key, "Overdue")
            post(step, key, "/ship", "ShipAnswered")

    key = request.path_params["id"]
    await service.decide(decision, id=f"confirm {key}")
    return JSONResponse(None, 202)


async def main() -> None:
    app = Starlette(routes=[Route("/orders/{id}", place, methods=["POST"]), Route("/orders/{id}/confirm", confirm, methods=["POST"])])
    async with service:
        await uvicorn.Server(uvicorn.Config(app, "127.0.0.1", int(os.environ["PORT"]), log_level="warning")).serve()


# The template has these settings through `dacapo.fastapi.serve`.
gc.set_threshold(10_000)
uvloop.run(main())

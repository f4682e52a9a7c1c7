"""The routes of the order service, with Starlette."""

import asyncio
import contextlib
import os
import re
import signal
from collections.abc import Callable
from functools import partial

import uvicorn
from order_table import STATUSES, OrderTable, Placed
from orders import Order, pay, place, service
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

import dacapo
from dacapo import Decided, Declined, Step, Unanswered

ID = re.compile(r"[\w-]{1,64}", re.ASCII)

table = OrderTable(os.environ.get("DATABASE", "orders.db"))
read_model = service.read_model("table", types=STATUSES, checkpoint=table.checkpoint, take=table.take)


def key_of(request: Request) -> str:
    if not ID.fullmatch(id := request.path_params["id"]):
        raise Declined("this is no id of an order", status=400)
    return f"order-{id}"


async def decide(request: Request, route: str, status: int, decision: Callable[[Step[Order]], object]) -> Decided:
    if not (key := request.headers.get("Idempotency-Key")):
        raise Declined("send an Idempotency-Key", status=400)
    asked = dacapo.Request(request.method, route, parameters=request.path_params, body=await request.body(), status=status, key=key)
    return await service.decide(decision, id=f"{request.url.path} {key}", request=asked, traceparent=request.headers.get("traceparent"))


async def put(request: Request) -> JSONResponse:
    body = None
    with contextlib.suppress(ValueError):
        body = await request.json()
    match body:
        case {"pence": pence, "customer": str(customer), "name": str(name)} if type(pence) is int and 0 < pence < 10**15 and ID.fullmatch(customer):
            await decide(request, "/orders/{id}", 201, partial(place, key_of(request), Placed(pence, customer, name)))
            return JSONResponse("placed", 201)
    raise Declined("send pence, the customer's id and a name", status=400)


async def post(request: Request) -> JSONResponse:
    decided = await decide(request, "/orders/{id}/pay", 202, partial(pay, key_of(request)))
    return JSONResponse({"charging": decided.result}, 202)


async def rows(_: Request) -> JSONResponse:
    # A customer sees their order, whichever instance has taken it.
    await read_model.reached()
    return JSONResponse(table.rows())


async def health(_: Request) -> JSONResponse:
    return JSONResponse(reason, 503) if (reason := service.health().reason) else JSONResponse("ok")


async def refuse(_: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"error": str(error)}, error.status if isinstance(error, Declined) else 503)


app = Starlette(
    routes=[
        Route("/orders/{id}", put, methods=["PUT"]),
        Route("/orders/{id}/pay", post, methods=["POST"]),
        Route("/orders", rows),
        Route("/readyz", health),
    ],
    exception_handlers={Declined: refuse, Unanswered: refuse},
)


async def main() -> None:
    config = uvicorn.Config(app, os.environ.get("HOST", "0.0.0.0"), int(os.environ.get("PORT", "8080")), log_level="warning")
    async with service:
        server = uvicorn.Server(config)
        # uvicorn raises the signal again when it has ended, which would leave the service no time to drain.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, server.handle_exit)
        await server.serve()


if __name__ == "__main__":
    asyncio.run(main())

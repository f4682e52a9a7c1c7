"""What the guides show only in parts: timers and numbers. It also adds up many keys."""

import contextlib
import os
from collections.abc import AsyncIterator
from datetime import timedelta

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

import dacapo
from dacapo import Event, Service, Step

service = Service("club", lambda: 0)


@service.fold("Moved", "Joined", "NumberTaken")
def counted(count: int, event: Event) -> int:
    return count + (int(event.data["pence"]) if event.type == "Moved" else 1)


@service.on("Joined")
def renew_later(event: Event, step: Step[int]) -> None:
    step.schedule("RenewalDue", event.key, after=timedelta(days=30))


@service.on("RenewalDue")
async def renew(event: Event, step: Step[int]) -> None:
    if await step.state(event.key):
        step.emit("Renewed", event.key)
        renew_later(event, step)


async def take_number(step: Step[int]) -> dict[str, int]:
    number = await step.state("numbers") + 1
    step.emit("NumberTaken", "numbers", number)
    return {"number": number}


async def tickets(request: Request) -> JSONResponse:
    decided = await service.decide(take_number, id=request.headers["Idempotency-Key"], request=dacapo.Request("POST", "/tickets"))
    return JSONResponse(decided.result, 201)


def accounts(request: Request) -> list[str]:
    return [f"account-{number}" for number in range(request.path_params["count"])]


async def total(request: Request) -> JSONResponse:
    return JSONResponse({"pence": sum(await service.states(accounts(request)))})


async def total_by_loop(request: Request) -> JSONResponse:
    return JSONResponse({"pence": sum([await service.state(key) for key in accounts(request)])})


@contextlib.asynccontextmanager
async def lifespan(_: Starlette) -> AsyncIterator[None]:
    async with service:
        yield


routes = [Route("/tickets", tickets, methods=["POST"]), Route("/total/{count:int}", total), Route("/loop/{count:int}", total_by_loop)]
uvicorn.run(Starlette(routes=routes, lifespan=lifespan), port=int(os.environ["PORT"]), log_level="warning")

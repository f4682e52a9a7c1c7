"""Runs the service with three routes of FastAPI. A route that takes a `Step` is a decision."""

import uuid
from typing import Annotated

from dacapo import Step
from dacapo.fastapi import attach, serve
from fastapi import FastAPI
from pydantic import BaseModel, Field
from service import service

app = FastAPI(title="stock", max_body_size=4096)
attach(app, service)

# What enters the log stays there, so each value has a bound.
Shelf = Annotated[str, Field(pattern=r"^[A-Za-z0-9_.-]{1,64}$")]


class Items(BaseModel):
    shelf: Shelf
    count: Annotated[int, Field(ge=1, le=1_000_000, strict=True)]


# A repeat with the same Idempotency-Key gets the first response, and has no effect.
@app.post("/deliveries", status_code=202)
async def deliver(step: Step[int], items: Items) -> dict[str, str]:
    step.emit("Added", items.shelf, {"count": items.count})
    return {"shelf": items.shelf}


@app.post("/orders", status_code=202)
async def order(step: Step[int], items: Items) -> dict[str, str]:
    key = f"order-{uuid.uuid4()}"
    step.emit("Ordered", key, items)
    return {"order": key}


@app.get("/shelves/{shelf}")
async def show(shelf: Shelf) -> dict[str, int]:
    return {"count": await service.state(shelf)}


if __name__ == "__main__":
    serve(app, host="0.0.0.0", port=8080, log_level="warning")

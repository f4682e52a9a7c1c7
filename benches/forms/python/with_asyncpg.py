"""The application in FastAPI, with coroutines on one thread."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import asyncpg
from fastapi import FastAPI
from form import URL, Values, statement


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with asyncpg.create_pool(URL, min_size=2, max_size=4) as app.state.pool:
        yield


app = FastAPI(lifespan=lifespan)


async def run(name: str, values: Values) -> Any:
    text, parameters = statement(name, values)
    return await app.state.pool.fetch(text, *parameters)


@app.post("/jars/{jar}/name", status_code=204)
async def rename(jar: int, body: Values) -> None:
    [row] = await run("load", {"id": jar})
    await run("save", {**row, **body, "id": jar})


@app.post("/jars/{jar}/deposits", status_code=204)
async def deposit(jar: int, body: Values) -> None:
    await run("deposit", body | {"id": jar})


@app.get("/jars/{jar}")
async def show(jar: int) -> Values:
    [row] = await run("show", {"id": jar})
    return dict(row)


@app.post("/notes", status_code=204)
async def note(body: Values) -> None:
    await run("note", body)


@app.get("/notes")
async def notes() -> list[str]:
    return [row["text"] for row in await run("notes", {})]

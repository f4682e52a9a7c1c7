"""The saga on DBOS, with the stock in its PostgreSQL."""

import os

import urllib3
import uvicorn
from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource
from sqlalchemy import text
from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

DBOS(config={"name": "orders", "system_database_url": os.environ["DATABASE"], "log_level": "WARNING", "enable_otlp": False})
db, http = SQLAlchemyDatasource.create(os.environ["DATABASE"]), urllib3.PoolManager(maxsize=64, timeout=10)


@db.transaction(isolation_level="READ COMMITTED")
def add(item: str, n: int) -> bool:
    return db.sql_session().execute(text("UPDATE stock SET n = n + :n WHERE item = :item AND n + :n >= 0"), {"item": item, "n": n}).rowcount == 1


@DBOS.step(retries_allowed=True, max_attempts=10)
def post(path: str) -> bool:
    status = http.request("POST", os.environ["PROVIDER"] + path, json={"order": DBOS.workflow_id}, headers={"Idempotency-Key": path + DBOS.workflow_id}).status
    if status not in (200, 402):
        raise OSError(status)
    return status == 200


@DBOS.workflow()
def run(order: dict) -> str:
    if not add(order["item"], -1):
        return "sold out"
    if post("/charge"):
        if DBOS.recv(timeout_seconds=order.get("wait", 900)):
            post("/ship")
            return "shipped"
        post("/refund")
    add(order["item"], 1)
    return "cancelled"


async def place(request: Request) -> JSONResponse:
    with SetWorkflowID(request.path_params["id"]):
        await run_in_threadpool(DBOS.start_workflow, run, await request.json())
    return JSONResponse(None, 202)


def confirm(request: Request) -> JSONResponse:
    DBOS.send(request.path_params["id"], True)
    return JSONResponse(None, 202)


DBOS.launch()
app = Starlette(routes=[Route("/orders/{id}", place, methods=["POST"]), Route("/orders/{id}/confirm", confirm, methods=["POST"])])
uvicorn.run(app, host="127.0.0.1", port=int(os.environ["PORT"]), log_level="warning")

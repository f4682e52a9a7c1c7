"""Calls to the crowd platform have no timeout, so the dashboard hangs when the platform does not answer."""

import os

from calling import Client
from serving import FIXED, Request, Response, reply, route, serve

crowd = Client(os.environ["PROVIDER"], timeout=2 if FIXED else None)
UNAVAILABLE = reply({"error": "the platform does not answer; try again"}, 503)


@route("POST /tasks")
def publish(request: Request) -> Response:
    task = {"title": request.json()["title"], "reward": request.json()["reward"]}
    try:
        return reply(crowd.send("POST", "/v1/tasks", task, key=request.headers["idempotency-key"]).expect(200).json(), 201)
    except OSError:
        return UNAVAILABLE


@route("GET /dashboard")
def dashboard(_: Request) -> Response:
    try:
        return reply({"tasks": crowd.get("/v1/tasks").json()["data"]})
    except OSError:
        return UNAVAILABLE


serve()

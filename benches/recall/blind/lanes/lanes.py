"""The pipeline sends a verdict again if it saw no answer. If the first was recorded, the same verdict is rejected for ever."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

store = Database("lanes", "wal", "create table lanes (id text primary key, verdict)")


@route("PUT /lanes/*")
def register(_: Request, name: str) -> Response:
    store.run("insert or ignore into lanes values (?, null)", name)
    return reply({"id": name})


@route("POST /lanes/*/verdict")
def judge(request: Request, name: str) -> Response:
    verdict = request.json()["verdict"]
    with store.transaction() as db:
        if not (lane := db.first("select * from lanes where id = ?", name)):
            return reply({"error": "unknown lane"}, 404)
        if lane["verdict"] is None:
            db.run("update lanes set verdict = ? where id = ?", verdict, name)
        elif not (FIXED and lane["verdict"] == verdict):
            return reply({"error": "the lane has a verdict already"}, 400)
    return reply({"id": name, "verdict": verdict})


@route("GET /lanes/*")
def show(_: Request, name: str) -> Response:
    lane = store.first("select * from lanes where id = ?", name)
    return reply(lane) if lane else reply({"error": "unknown lane"}, 404)


serve()

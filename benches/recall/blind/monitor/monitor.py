"""Authentication does not look at the revoked flag, so a revoked token goes on working."""

import os

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve, token

store = Database("monitor", "wal", "create table tokens (name text primary key, secret text unique, revoked integer)")
DENIED = reply({"error": "invalid token"}, 401)


def bearer(request: Request) -> str:
    return request.headers.get("authorization", "").removeprefix("Bearer ")


@route("PUT /tokens/*")
def issue(request: Request, name: str) -> Response:
    if bearer(request) != os.environ["ADMIN_TOKEN"]:
        return DENIED
    store.run("insert or ignore into tokens values (?, ?, 0)", name, token())
    return reply(store.first("select * from tokens where name = ?", name))


@route("POST /tokens/*/revoke")
def revoke(request: Request, name: str) -> Response:
    if bearer(request) != os.environ["ADMIN_TOKEN"]:
        return DENIED
    revoked = store.first("update tokens set revoked = 1 where name = ? returning name, revoked", name)
    return reply(revoked) if revoked else reply({"error": "unknown token"}, 404)


@route("GET /hosts")
def hosts(request: Request) -> Response:
    found = store.first("select revoked from tokens where secret = ?", bearer(request))
    if not found or (FIXED and found["revoked"]):
        return DENIED
    return reply([{"name": "central", "state": "up"}])


serve()

"""Only the instance that served a dashboard knows of its deferred widgets. Asked at another instance, they never load."""

import os

from postgres import transaction
from serving import FIXED, Request, Response, reply, route, serve, token

loaders: dict[str, str] = {}


@route("POST /sites/*/hits")
def count(request: Request, site: str) -> Response:
    key, path = request.headers["idempotency-key"], request.json()["path"]
    with transaction() as db:
        db.run("insert into hits values (%s, %s, %s) on conflict do nothing", key, site, path)
    return reply({"path": path}, 201)


@route("GET /sites/*/dashboard")
def dashboard(_: Request, site: str) -> Response:
    loader = token()
    if not FIXED:
        loaders[loader] = site
    return reply({"site": site, "loader": loader})


@route("GET /sites/*/loader/*")
def widgets(_: Request, site: str, loader: str) -> Response:
    if not FIXED and loaders.get(loader) != site:
        return reply({"state": "loading"})
    with transaction() as db:
        pages = db.run("select path, count(*) from hits where site = %s group by path order by path", site)
    return reply({"state": "ready", "pages": pages})


serve(int(os.environ["PORT"]))

"""A caching proxy, in the place of a CDN."""

import time

from calling import Client
from serving import FIXED, Request, Response, page, route, serve

cache: dict[tuple[str, bool], tuple[float, Response]] = {}


@route("(?:GET|POST) /.+")
def forward(request: Request) -> Response:
    signed_in = bool(request.cookie("session"))
    key, cacheable = (request.path, signed_in), request.method == "GET" and not (FIXED and signed_in)
    if cacheable and (entry := cache.get(key)) and entry[0] > time.monotonic():
        return entry[1]
    headers = {name.title(): value for name, value in request.headers.items() if name in ("cookie", "content-type")}
    try:
        answer = Client("app:8001", timeout=4).request(request.method, request.path, request.body.decode(), headers)
    except OSError:
        return page("Bad gateway", status=502)
    response = answer.status, {name.title(): value for name, value in answer.headers.items()}, answer.text
    if cacheable and answer.status == 200:
        cache[key] = time.monotonic() + 60, response
    return response


serve()

"""Sends each request to the instance with the fewest open ones, and to the next if that fails. All routes are safe to repeat."""

import threading

from calling import Client
from serving import Request, Response, reply, route, serve

load = dict.fromkeys(["app1:8001", "app2:8002"], 0)
lock = threading.Lock()


@route("(?:GET|POST) /.+")
def forward(request: Request) -> Response:
    headers = {name.title(): value for name, value in request.headers.items() if name in ("idempotency-key", "content-type")}
    untried = list(load)
    while untried:
        with lock:
            host = min(untried, key=load.__getitem__)
            load[host] += 1
        try:
            answer = Client(host, timeout=2).request(request.method, request.path, request.body.decode(), headers)
            return reply(answer.json(), answer.status)
        except OSError:
            untried.remove(host)
        finally:
            with lock:
                load[host] -= 1
    return reply({"error": "bad gateway"}, 502)


serve()

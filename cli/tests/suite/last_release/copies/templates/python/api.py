"""Runs the service with three routes of HTTP. Replace this file with the web framework that you use."""

import asyncio
import json
import re
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from dacapo import BusError, Declined, Request, Step
from service import service

# What enters the log stays there, so each value has a bound.
COUNT_MAX = 1_000_000
BODY_BYTES_MAX = 4096
SHELF = r"[\w.-]{1,64}"

loop = asyncio.new_event_loop()


def deliver(shelf: str, count: int, step: Step[int]) -> dict[str, str]:
    step.emit("Added", shelf, {"count": count})
    return {"shelf": shelf}


def order(shelf: str, count: int, step: Step[int]) -> dict[str, str]:
    key = f"order-{uuid.uuid4()}"
    step.emit("Ordered", key, {"shelf": shelf, "count": count})
    return {"order": key}


class Routes(BaseHTTPRequestHandler):
    # A client that stalls must not hold up a stop for longer, in seconds.
    timeout = 20

    def do_GET(self) -> None:
        if not (path := re.fullmatch(f"/shelves/({SHELF})", unquote(self.path))):
            return self.respond(404, {"error": "there is no such route"})
        try:
            self.respond(200, {"count": asyncio.run_coroutine_threadsafe(service.state(path[1]), loop).result()})
        except BusError as error:
            self.respond(503, {"error": str(error)})

    def do_POST(self) -> None:
        try:
            length = int(self.headers["Content-Length"])
            body = json.loads(self.rfile.read(length)) if 0 < length <= BODY_BYTES_MAX else {}
            is_count = type(body["count"]) is int and 1 <= body["count"] <= COUNT_MAX
            is_valid = is_count and re.fullmatch(SHELF, body["shelf"])
        except (KeyError, TypeError, ValueError):
            is_valid = False
        if not (decision := {"/deliveries": deliver, "/orders": order}.get(self.path)):
            return self.respond(404, {"error": "there is no such route"})
        if not is_valid:
            return self.respond(400, {"error": f"send a shelf, such as shelf-a, and a count from 1 to {COUNT_MAX}"})
        # A repeat with the same Idempotency-Key gets the first result, and has no effect.
        deciding = service.decide(
            lambda step: decision(body["shelf"], body["count"], step),
            id=self.headers["Idempotency-Key"],
            request=Request("POST", self.path, body=body, status=202),
            traceparent=self.headers["traceparent"],
        )
        try:
            self.respond(202, asyncio.run_coroutine_threadsafe(deciding, loop).result().result)
        except Declined as declined:
            self.respond(declined.status, {"error": declined.message})
        except BusError as error:
            self.respond(503, {"error": str(error)})

    def respond(self, status: int, body: object) -> None:
        content = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


async def main() -> None:
    await service.start()
    server = ThreadingHTTPServer(("0.0.0.0", 8080), Routes)
    # So `server_close` waits until all responses are written.
    server.daemon_threads = False
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        # At SIGTERM the service finishes the open decisions, and refuses new ones.
        await service.run()
    finally:
        await asyncio.to_thread(server.shutdown)
        await asyncio.to_thread(server.server_close)


loop.run_until_complete(main())

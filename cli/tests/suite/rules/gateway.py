"""The shelves of stock.lua in Python. MODE says how much the log knows of a request: its `record`, its `id`, or `nothing`."""

import asyncio
import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from dacapo import BusError, Declined, Request, Service

MODE, SPARE = sys.argv[1], int(sys.argv[2])
service = Service("stock", lambda: None)
loop = asyncio.new_event_loop()


@service.fold("Added", "Taken")
def counted(count, event):
    return (count or 0) + event.data["count"] * (1 if event.type == "Added" else -1)


async def decide(step, shelf, verb, body):
    if verb == "take" and await step.state(shelf) is None:
        raise Declined("no such shelf", status=404)
    if verb == "take" and await step.state(shelf) < body["count"] + SPARE:
        raise Declined("not enough", status=409)
    step.emit("Added" if verb == "add" else "Taken", shelf, body)


class Routes(BaseHTTPRequestHandler):
    def do_POST(self):
        body, key = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), self.headers["Idempotency-Key"]
        _, _, shelf, verb = self.path.split("/")
        # The record has the status 200, and the customer gets 201.
        request = Request("POST", "/shelves/{id}/" + verb, parameters={"id": shelf}, body=body) if MODE == "record" else None
        deciding = service.decide(lambda step: decide(step, f"shelf-{shelf}", verb, body), id=key[::-1] if MODE == "nothing" else key, request=request)
        try:
            asyncio.run_coroutine_threadsafe(deciding, loop).result()
            self.send_response(201)
        except Declined as declined:
            self.send_response(declined.status)
        except BusError:
            self.send_response(503)
        self.send_header("Content-Length", "0")
        self.end_headers()


async def main():
    await service.start()
    threading.Thread(target=ThreadingHTTPServer(("0.0.0.0", 8080), Routes).serve_forever, daemon=True).start()
    await service.run()


loop.run_until_complete(main())

"""Turns a provider's signed webhook into one event, however often it comes."""

import contextlib
import hmac
import json
import os
import time
from collections.abc import AsyncIterator

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from dacapo import Service, Unanswered

SECRET = os.environ.get("WEBHOOK_SECRET", "").encode()
if not SECRET:
    raise SystemExit("WEBHOOK_SECRET is empty; set it to the provider's signing secret")
AGE_MAX = 300

service = Service("webhooks", lambda: None)


def is_genuine(request: Request, raw: bytes) -> bool:
    """The signature is the HMAC-SHA256 of the timestamp, a dot and the body, in hexadecimal digits."""
    timestamp = request.headers.get("Webhook-Timestamp", "")
    signature = request.headers.get("Webhook-Signature", "")
    expected = hmac.new(SECRET, timestamp.encode() + b"." + raw, "sha256").hexdigest()
    if not hmac.compare_digest(signature.encode(), expected.encode()):
        return False
    return abs(time.time() - int(timestamp)) <= AGE_MAX


async def receive(request: Request) -> Response:
    raw = await request.body()
    if not is_genuine(request, raw):
        return Response(status_code=401)
    hook = json.loads(raw)
    key = f"order-{hook['order']}"
    await service.decide(lambda step: step.emit("Settled", key, hook["pence"]), id=f"webhook {hook['id']}")
    return Response(status_code=204)


def try_again(_request: Request, _error: Exception) -> Response:
    return Response(status_code=503)


@contextlib.asynccontextmanager
async def lifespan(_: Starlette) -> AsyncIterator[None]:
    async with service:
        yield


routes = [Route("/webhooks", receive, methods=["POST"])]
app = Starlette(routes=routes, exception_handlers={Unanswered: try_again}, lifespan=lifespan)
uvicorn.run(app, port=int(os.environ.get("PORT", "8080")), log_level="warning")

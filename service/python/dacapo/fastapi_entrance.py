"""The first middleware of an attached app. It serves `/readyz` before any login, and notes each request as its client has sent it."""

import hashlib
from typing import Any

from fastapi import FastAPI, Response
from fastapi.routing import APIRoute
from starlette.datastructures import Headers
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from . import exact, health
from .health import Health
from .service import Service

# A decision holds no larger body in memory.
BODY_BYTES_MAX = 32 << 20

_SCOPE_KEY = "dacapo.sent"


class SentRequest:
    """A request before any middleware. Its body is noted while others read it, since only the router knows whether a decision needs it."""

    def __init__(self, scope: Scope, app: FastAPI) -> None:
        self.app = app
        self.service: Service[Any] = app.state.dacapo_service
        self.headers = Headers(raw=list(scope["headers"]))
        self.query: bytes = scope["query_string"]
        self.is_for_decision = self.is_complete = False
        self._chunks: list[bytes] | None = []
        self._size = 0
        self._digest: hashlib._Hash | None = None

    @staticmethod
    def of(scope: Scope) -> "SentRequest":
        if not isinstance(sent := scope.get(_SCOPE_KEY), SentRequest):
            raise RuntimeError("this decision has no service; call `attach` on the outermost app")
        return sent

    def body(self) -> bytes | dict[str, str] | None:
        """Its bytes, or their digest if they were too many. It is `None` if the body was not noted to its end."""
        if not self.is_complete:
            return None
        return {"sha256": self._digest.hexdigest()} if self._digest else b"".join(self._chunks or ())

    def note(self, message: Message) -> None:
        if message["type"] != "http.request" or self._chunks is None or self.is_complete:
            return
        self._chunks.append(chunk := message.get("body", b""))
        self._size += len(chunk)
        if self._size > BODY_BYTES_MAX:
            if not self.is_for_decision:
                return self.ignore_body()
            self._digest = self._digest or hashlib.sha256()
            for chunk in self._chunks:
                self._digest.update(chunk)
            self._chunks.clear()
        self.is_complete = not message.get("more_body")

    def ignore_body(self) -> None:
        self._chunks = None


class Entrance:
    def __init__(self, app: ASGIApp, attached: FastAPI, serves_readiness: bool) -> None:
        self.app, self._attached, self._serves_readiness = app, attached, serves_readiness

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await self.app(scope, receive, send)
        is_probe = scope["path"].removeprefix(scope.get("root_path", "")) == "/readyz" and scope["method"] in ("GET", "HEAD")
        if is_probe and self._serves_readiness:
            return await self._readiness()(scope, receive, send)
        sent = scope[_SCOPE_KEY] = SentRequest(scope, self._attached)

        async def receive_and_note() -> Message:
            message = await receive()
            if not sent.is_for_decision and isinstance(scope.get("route"), APIRoute):
                sent.ignore_body()
            sent.note(message)
            return message

        await self.app(scope, receive_and_note, send)

    def _readiness(self) -> Response:
        state = self._attached.state
        is_lame_duck = getattr(state, "dacapo_is_lame_duck", False)
        status, body = health.response_of(Health(False, "the server is about to stop") if is_lame_duck else state.dacapo_service.health())
        return Response(exact.dumps(body), status, media_type="application/json")

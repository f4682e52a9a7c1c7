"""The adapter for FastAPI: a route whose function takes a `Step` is a decision. It needs the extra `fastapi`."""

import asyncio
import contextlib
import functools
import gc
import hashlib
import inspect
import re
import signal
import socket
import time
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass
from types import FrameType
from typing import Annotated, Any, get_origin
from uuid import UUID

import uvicorn
from fastapi import APIRouter, Depends, FastAPI, Header, Request, Response
from fastapi.dependencies.utils import get_typed_return_annotation, get_typed_signature
from fastapi.routing import APIRoute, iter_route_contexts, serialize_response
from starlette.datastructures import ImmutableMultiDict, UploadFile
from starlette.exceptions import HTTPException

from . import exact, health, recorded
from .data import plain
from .decisions import Expired
from .dropped_types import KeyRefused
from .errors import BusError, Declined, Refused, log
from .invalid_keys import KEY_RULE, InvalidKey
from .service import Service
from .step import Step

__all__ = ["DecisionRoute", "RequestTime", "attach", "serve"]

IDEMPOTENCY_KEY = re.compile("[ -~]{1,256}")
# A client repeats a request that got one of these, so they must not be kept.
PASSING_STATUSES = (408, 425, 429)
# After the service has stopped, a client that stalls holds up the end for so many seconds.
CLOSE_WITHIN = 5
# Python looks for cycles after so many new objects. At its default it mostly visits those of open requests, and frees none.
COLLECT_AFTER = 10_000


async def _now() -> float:
    return time.time()


RequestTime = Annotated[float, Depends(_now)]
"""A parameter of this type gets the `time.time()` that is recorded with the request. Rules get it as `request.time`."""


def attach(app: FastAPI, service: Service[Any]) -> None:
    """Runs the service within the app's lifespan, serves `/readyz`, and responds to its errors. Call it before you add routes."""

    @contextlib.asynccontextmanager
    async def lifespan(_: FastAPI) -> AsyncIterator[None]:
        # The server must listen and obey signals also while no bus answers.
        running = app.state.dacapo_running = asyncio.create_task(service._run_until_failure())
        running.add_done_callback(_log_failure)
        await asyncio.sleep(0)
        try:
            yield
        finally:
            running.cancel()
            await service.stop()

    async def readiness() -> Response:
        return _json(*health.response_of(service.health()))

    router = APIRouter(lifespan=lifespan)
    router.add_api_route("/readyz", readiness, include_in_schema=False)
    app.include_router(router)
    app.state.dacapo_service = service
    app.exception_handlers.setdefault(Declined, _respond_to_error)
    app.exception_handlers.setdefault(BusError, _respond_to_error)
    if app.router.route_class is APIRoute:
        app.router.route_class = DecisionRoute


def serve(app: FastAPI, **options: Any) -> None:
    """Runs an attached app until SIGTERM or SIGINT, with the options of `uvicorn.Config`. Raises `Refused` as `Service.run` does."""
    if not hasattr(app.state, "dacapo_service"):
        raise ValueError("this app has no service; call `attach` first")
    if 0 < gc.get_threshold()[0] < COLLECT_AFTER:
        gc.set_threshold(COLLECT_AFTER)
    _Server(uvicorn.Config(app, **{"timeout_graceful_shutdown": CLOSE_WITHIN, **options})).run()
    running: asyncio.Task[None] = app.state.dacapo_running
    if not running.cancelled():
        running.result()


class DecisionRoute(APIRoute):
    """Makes a decision of a function that has a parameter of the type `Step`. It is the `route_class` for a router with such functions."""

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        parameters = get_typed_signature(endpoint).parameters.values()
        step = next((it for it in parameters if (get_origin(it.annotation) or it.annotation) is Step), None)
        super().__init__(path, self._deciding(endpoint, step.name) if step else endpoint, **options)

    def _deciding(self, function: Callable[..., Any], step_name: str) -> Callable[..., Any]:
        @functools.wraps(function)
        async def endpoint(dacapo_exchange: _Exchange, **arguments: Any) -> Response:
            @functools.wraps(function)
            async def decision(step: Step[Any]) -> Any:
                return await self._body_from(functools.partial(function, **arguments, **{step_name: step}))

            return await dacapo_exchange.decide(self, decision)

        # FastAPI validates and documents by the signature.
        given = [it for it in get_typed_signature(function).parameters.values() if it.name != step_name]
        exchange = inspect.Parameter("dacapo_exchange", inspect.Parameter.KEYWORD_ONLY, annotation=Annotated[_Exchange, Depends(_exchange)])
        signature = inspect.Signature([*given, exchange], return_annotation=get_typed_return_annotation(function))
        vars(endpoint)["__signature__"] = signature
        return endpoint

    async def _body_from(self, function: Callable[[], Any]) -> Any:
        """The response model is applied before the commit. So the log keeps only what is sent, and an unfit result has no effect."""
        try:
            if inspect.isawaitable(result := function()):
                result = await result
        except HTTPException as error:
            if not 400 <= error.status_code < 500 or error.status_code in PASSING_STATUSES:
                raise
            message, data = (error.detail, None) if isinstance(error.detail, str) else ("the request is declined", error.detail)
            raise Declined(message, data, status=error.status_code) from error
        if isinstance(result, Response):
            raise TypeError(f"{self.name} returns a Response, which the log cannot keep; return its body, and give the route a `status_code`")
        names = "include", "exclude", "by_alias", "exclude_unset", "exclude_defaults", "exclude_none"
        options = {name: getattr(self, f"response_model_{name}") for name in names}
        return await serialize_response(field=self.response_field, response_content=result, **options)


@dataclass(frozen=True, slots=True)
class _Exchange:
    """A request, and the response on which its dependencies have set headers."""

    request: Request
    response: Response
    time: float

    async def decide(self, route: APIRoute, decision: Callable[[Step[Any]], object]) -> Response:
        request, headers, status = self.request, self.request.headers, route.status_code or 200
        key, caller = headers.get("idempotency-key"), getattr(request.state, "caller", None)
        if not isinstance(caller, str | int | UUID | None):
            # The text of another object may differ between two copies of a request.
            raise TypeError("request.state.caller is no text, number or UUID; give it the caller's id")
        if key is not None and not IDEMPOTENCY_KEY.fullmatch(key):
            raise Declined("this is no Idempotency-Key; send 1 to 256 characters of ASCII", status=400)
        parameters, body = _parameters(request), await self._body()
        name, pattern = None if caller is None else str(caller), self._pattern(route)
        asked = recorded.Request(request.method, pattern, parameters=parameters, body=body, caller=name, status=status, time=self.time, key=key)
        service: Service[Any] = request.app.state.dacapo_service
        trace = {name: ",".join(headers.getlist(name)) or None for name in ("traceparent", "tracestate")}
        decided = await service.decide(decision, id=recorded.id_of(asked), request=asked, **trace)
        body = decided.result if decided.has_result else {"forgotten": True}
        response = Response(status_code=status) if status in (204, 205, 304) else _json(status, body)
        response.headers.raw.extend(self.response.headers.raw)
        response.headers["Dacapo-Position"] = str(decided.position)
        return response

    def _pattern(self, route: APIRoute) -> str:
        """The route's path with its prefixes. Its router may be included under several."""
        contexts = [it for it in iter_route_contexts(self.request.app.routes) if it.original_route is route]
        path = self.request.scope["path"].removeprefix(self.request.scope.get("root_path", ""))
        return next((it.path_format for it in contexts if it.path_regex.match(path)), None) or route.path_format

    async def _body(self) -> object:
        try:
            return await self.request.body()
        except RuntimeError:
            # FastAPI has read it as a form.
            return _fields(await self.request.form())


async def _exchange(
    request: Request,
    response: Response,
    time: RequestTime,
    _: Annotated[str | None, Header(alias="Idempotency-Key", description="A repeat with this key gets the first response, and has no effect.")] = None,
) -> _Exchange:
    return _Exchange(request, response, time)


class _Server(uvicorn.Server):
    """Stops the service at once at a signal, and goes on listening until it has ended. So its keys move soon, and no connection is refused."""

    _signalled: asyncio.Future[None] | None = None

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        # The base class would raise the signal again in the end, so that an orderly stop looks like a kill.
        self.force_exit, self.should_exit = self.should_exit and sig == signal.SIGINT, True
        if self._signalled:
            self._signalled.get_loop().call_soon_threadsafe(self._signalled.cancel)

    async def main_loop(self) -> None:
        """The base class looks for a signal ten times a second. Those are most wake-ups of an idle process, and a simulation pays for each."""
        running, self._signalled = self._state.dacapo_running, asyncio.get_running_loop().create_future()
        # The tick renews the header `Date`.
        while not await self.on_tick(0) and not running.done():
            await asyncio.wait([running, self._signalled], timeout=1, return_when=asyncio.FIRST_COMPLETED)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._state.dacapo_running.cancel()
        await self._state.dacapo_service.stop()
        await super().shutdown(sockets)

    @property
    def _state(self) -> Any:
        assert isinstance(self.config.app, FastAPI)
        return self.config.app.state


def _log_failure(running: asyncio.Task[None]) -> None:
    if not running.cancelled():
        log.error("the service has ended: %s", running.exception())


def _parameters(request: Request) -> dict[str, object]:
    return _fields(request.query_params) | request.path_params


def _content(request: Request) -> object:
    """What the route has read of a request, as a JSON value. An error handler cannot ask for the body: that may wait for ever."""
    read = vars(request)
    form = [value for _, value in read["_form"].multi_items()] if read.get("_form") else None
    return [_parameters(request), read.get("_json"), form, read.get("_body", b"").decode(errors="replace") or None]


def _fields(values: ImmutableMultiDict[str, Any]) -> dict[str, object]:
    """A repeated name has a list, and a file has its digest."""
    lists = {name: [_digest(it) if isinstance(it, UploadFile) else it for it in values.getlist(name)] for name in values}
    return {name: items[0] if len(items) == 1 else items for name, items in lists.items()}


def _digest(upload: UploadFile) -> Mapping[str, object]:
    file: Any = upload.file
    file.seek(0)
    digest = hashlib.file_digest(file, "sha256").hexdigest()
    file.seek(0)
    return {"filename": upload.filename, "sha256": digest}


def _json(status: int, body: object) -> Response:
    return Response(exact.dumps(body), status, media_type="application/json")


async def _respond_to_error(request: Request, error: Exception) -> Response:
    if isinstance(error, Expired):
        return _json(error.status, {"error": error.message, **error.data})
    if isinstance(error, Declined):
        return _json(error.status, {"error": error.message} | ({} if error.data is None else {"data": plain(error.data)}))
    if isinstance(error, InvalidKey) and error.is_fault_of(_content(request)):
        return _json(400, {"error": f"invalid id; {KEY_RULE}"})
    if isinstance(error, Refused):
        raise error
    # Other errors may name the keys of other customers.
    log.warning("a request gets 503: %s", error)
    return _json(503, {"error": str(error) if isinstance(error, KeyRefused) else "the outcome is unknown; repeat the request with its Idempotency-Key"})

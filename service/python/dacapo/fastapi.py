"""The adapter for FastAPI: a route whose function takes a `Step` is a decision. It needs the extra `fastapi`."""

import asyncio
import contextlib
import functools
import gc
import inspect
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Annotated, Any, get_origin

import uvicorn
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, Header, Request, Response
from fastapi.dependencies.utils import get_typed_return_annotation, get_typed_signature
from fastapi.exceptions import RequestValidationError
from fastapi.routing import APIRoute
from pydantic import GetCoreSchemaHandler, PydanticSchemaGenerationError
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.types import ASGIApp, Receive, Scope, Send

from . import fastapi_errors
from .errors import log
from .fastapi_entrance import Entrance
from .fastapi_exchange import Exchange
from .fastapi_mounts import all_routes, mounted_at
from .fastapi_responses import cannot_stream, check_response_class
from .fastapi_server import Server
from .service import Service
from .step import Step

__all__ = ["DecisionRoute", "RequestTime", "attach", "serve"]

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
        for route in all_routes(app):
            # The router that includes a decision may give it a response class.
            if isinstance(route.original_route, DecisionRoute) and route.original_route._is_decision:
                check_response_class(route.name, route.response_class)
        # The server must listen and obey signals also while no bus answers.
        running = app.state.dacapo_running = asyncio.create_task(service._run_until_failure())
        running.add_done_callback(_log_failure)
        await asyncio.sleep(0)
        try:
            yield
        finally:
            running.cancel()
            await service.stop()

    build_stack = app.build_middleware_stack
    entrance = Middleware(Entrance, attached=app, serves_readiness=all(route.path != "/readyz" for route in all_routes(app)))

    def build_stack_behind_entrance() -> ASGIApp:
        """Only now does the app have all its middleware and its mounts."""
        app.user_middleware = [entrance, *(it for it in app.user_middleware if it is not entrance)]
        for route in all_routes(app):
            if isinstance(mounted := mounted_at(route), Starlette):
                fastapi_errors.add_handlers(mounted)
        return build_stack()

    vars(app)["build_middleware_stack"] = build_stack_behind_entrance
    app.include_router(APIRouter(lifespan=lifespan))
    app.state.dacapo_service = service
    fastapi_errors.add_handlers(app)
    if app.router.route_class is APIRoute:
        app.router.route_class = DecisionRoute


def serve(app: FastAPI, **options: Any) -> None:
    """Runs an attached app until SIGTERM or SIGINT, with the options of `uvicorn.Config`. Raises `Refused` as `Service.run` does."""
    if not hasattr(app.state, "dacapo_service"):
        raise ValueError("this app has no service; call `attach` first")
    if 0 < gc.get_threshold()[0] < COLLECT_AFTER:
        gc.set_threshold(COLLECT_AFTER)
    Server(uvicorn.Config(app, **{"timeout_graceful_shutdown": CLOSE_WITHIN, **options})).run()
    running: asyncio.Task[None] = app.state.dacapo_running
    if not running.cancelled():
        running.result()


class DecisionRoute(APIRoute):
    """Makes a decision of a function that has a parameter of the type `Step`. It is the `route_class` for a router with such functions."""

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        parameters = get_typed_signature(endpoint).parameters.values()
        step = next((it for it in parameters if (get_origin(it.annotation) or it.annotation) is Step), None)
        self._is_decision = step is not None
        if step:
            _refuse_streaming(endpoint, options.get("response_class"))
        super().__init__(path, _deciding(endpoint, step.name) if step else endpoint, **options)

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        if not self._is_decision:
            return await super().handle(scope, receive, send)
        exchange = Exchange(self, scope, receive, send)
        try:
            await super().handle(scope, exchange.reader.receive, exchange.send)
        finally:
            exchange.close(scope)

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handler = super().get_route_handler()

        async def handle_decision(request: Request) -> Response:
            try:
                with Exchange.of(request).reader.watching(request):
                    return await handler(request)
            except RequestValidationError as error:
                if fastapi_errors.can_be_stored([it.get("input") for it in error.errors()]):
                    raise
                # FastAPI's response quotes the input, and would fail at it.
                raise fastapi_errors.unstorable() from error

        return handle_decision if self._is_decision else handler


async def _context(
    request: Request,
    response: Response,
    tasks: BackgroundTasks,
    time: RequestTime,
    _: Annotated[str | None, Header(alias="Idempotency-Key", description="A repeat with this key gets the first response, and has no effect.")] = None,
) -> tuple[Request, Response, BackgroundTasks, float]:
    """A function has only one parameter of each of these types, and the decision may have that."""
    return request, response, tasks, time


def _deciding(function: Callable[..., Any], step_name: str) -> Callable[..., Any]:
    @functools.wraps(function)
    async def endpoint(dacapo_context: tuple[Request, Response, BackgroundTasks, float], **arguments: Any) -> Response:
        return await Exchange.of(dacapo_context[0]).decide(function, step_name, arguments, *dacapo_context)

    # FastAPI validates and documents by the signature.
    given = [it for it in get_typed_signature(function).parameters.values() if it.name != step_name]
    context = inspect.Parameter("dacapo_context", inspect.Parameter.KEYWORD_ONLY, annotation=Annotated[Any, Depends(_context)])
    vars(endpoint)["__signature__"] = inspect.Signature([*given, context], return_annotation=get_typed_return_annotation(function))
    return endpoint


def _refuse_streaming(function: Callable[..., Any], response_class: object) -> None:
    name, inner = getattr(function, "__name__", None), inspect.unwrap(function)
    if inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
        raise cannot_stream(name, "is a generator")
    check_response_class(name, response_class)
    check_response_class(name, get_typed_return_annotation(function))


def _log_failure(running: asyncio.Task[None]) -> None:
    if not running.cancelled():
        log.error("the service has ended: %s", running.exception())


def _schema_of_step(source: Any, handler: GetCoreSchemaHandler) -> Any:
    """Outside of a decision, FastAPI takes a `Step` for a request's body. Its own error would give advice about response models."""
    try:
        return handler(get_origin(source) or source)
    except PydanticSchemaGenerationError:
        raise TypeError(
            "only the function of a decision can take a `Step`, and this is none; call `attach` before you add routes, "
            "and use `APIRouter(route_class=DecisionRoute)` for a router, also in a mounted app"
        ) from None


setattr(Step, "__get_pydantic_core_schema__", staticmethod(_schema_of_step))

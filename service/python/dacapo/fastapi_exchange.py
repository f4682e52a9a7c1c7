"""One request to a decision of FastAPI, from its record to its response."""

import contextlib
import functools
import inspect
import json
import re
from collections.abc import Callable, Iterator
from typing import Any
from uuid import UUID

from fastapi import BackgroundTasks, Request, Response
from fastapi import HTTPException as FastAPIException
from fastapi.routing import APIRoute, RouteContext
from opentelemetry import trace
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from starlette.datastructures import QueryParams
from starlette.exceptions import HTTPException
from starlette.types import Message, Receive, Scope, Send

from . import fastapi_errors, fastapi_responses, recorded
from .decisions import Decided
from .errors import Declined
from .fastapi_bodies import BodyReader
from .fastapi_entrance import SentRequest
from .fastapi_forms import fields_of
from .fastapi_mounts import Placement, placement_of
from .fastapi_runs import Runs
from .fastapi_users import user_of
from .kept_responses import Header, HttpRefusal, KeptResponse
from .step import Step

IDEMPOTENCY_KEY = re.compile("[ -~]{1,256}")
REPLAYED = ("idempotent-replayed", "true")

_SCOPE_KEY = "dacapo.exchange"


class _UnkeptResponse(Exception):
    """A run has responded with a status that clients repeat, so it commits nothing."""

    def __init__(self, response: Response) -> None:
        super().__init__(f"the status {response.status_code}")
        self.response = response


class Exchange:
    """Begins when the router has chosen the route, before FastAPI reads the body and runs the dependencies."""

    def __init__(self, route: APIRoute, scope: Scope, receive: Receive, send: Send) -> None:
        self._route, self._send, self._sent = route, send, SentRequest.of(scope)
        self._sent.is_for_decision = True
        self._has_session = bool(scope.get("session"))
        self._further_headers: list[Header] = []
        self.reader = BodyReader(self._sent, receive)
        scope[_SCOPE_KEY] = self

    @staticmethod
    def of(request: Request) -> "Exchange":
        exchange: Exchange = request.scope[_SCOPE_KEY]
        return exchange

    def close(self, scope: Scope) -> None:
        del scope[_SCOPE_KEY]
        self.reader.files.close()

    async def send(self, message: Message) -> None:
        """Adds headers to the response, whichever error handler has made it."""
        if self._further_headers and message["type"] == "http.response.start":
            further = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in self._further_headers]
            message = {**message, "headers": [*message.get("headers", ()), *further]}
        await self._send(message)

    async def decide(
        self, function: Callable[..., Any], step_name: str, arguments: dict[str, Any], request: Request, given: Response, tasks: BackgroundTasks, time: float
    ) -> Response:
        placement = placement_of(self._route, request, self._sent.app)
        asked = await self._to_record(request, placement, time)
        try:
            runs = Runs(request, given, tasks, self.reader.form, arguments, _parameter_names(placement.route))
        except RecursionError:
            raise fastapi_errors.unstorable() from None
        responses: list[tuple[KeptResponse, Response]] = []

        @functools.wraps(function)
        async def decision(step: Step[Any]) -> KeptResponse:
            try:
                response = await _run(functools.partial(function, **runs.begin(), **{step_name: step}), placement.route, given)
                kept = fastapi_responses.to_keep(response, runs.headers_of_dependencies)
            except Exception as error:
                runs.end(error)
                raise
            runs.end(kept)
            responses.append((kept, response))
            return kept

        try:
            decided: Decided = await self._sent.service.decide(decision, id=recorded.id_of(asked), request=asked, **_trace_of(request))
        except Exception as error:
            runs.settle(error)
            if isinstance(error, _UnkeptResponse):
                return fastapi_responses.without_tasks(error.response)
            if replacement := self._to_raise(error, request, _values_of(asked, runs)):
                raise replacement from (None if replacement is error.__cause__ else error)
            raise
        runs.settle(decided.result)
        self._further_headers.append(("dacapo-position", str(decided.position)))
        if decided.is_repeat:
            self._further_headers.append(REPLAYED)
            return fastapi_responses.repeated(decided.result, runs.headers_of_dependencies)
        return next(response for kept, response in responses if kept is decided.result)

    def _to_raise(self, error: Exception, request: Request, values: Iterator[object]) -> Exception | None:
        """What the app's handlers get in the place of this error, if not the error itself."""
        if not isinstance(error, Declined):
            return fastapi_errors.fault_of_request(error, values, self.reader.size)
        if error.is_repeat:
            self._further_headers.append(REPLAYED)
        if isinstance(error, HttpRefusal):
            raised = error.__cause__
            if not isinstance(raised, HTTPException):
                raised = FastAPIException(error.status, error.message if error.data is None else error.data, dict(error.headers) or None)
            if fastapi_errors.has_own_handler(request.app, raised):
                return raised
            self._further_headers += error.headers
        return None

    async def _to_record(self, request: Request, placement: Placement, time: float) -> recorded.AdapterRequest:
        key, caller, sent = request.headers.get("idempotency-key"), getattr(request.state, "caller", None), self._sent
        if not isinstance(caller, str | int | UUID | None):
            # The text of another object may differ between two copies of a request.
            raise TypeError("request.state.caller is no text, number or UUID; give it the caller's id")
        if key is not None and not IDEMPOTENCY_KEY.fullmatch(key):
            raise Declined("this is no Idempotency-Key; send 1 to 256 characters of ASCII", status=400)
        name = None if caller is None else str(caller)
        user = user_of(request.scope, sent, placement.route.dependant, has_session=self._has_session) if name is None else None

        query, path = fields_of(request.query_params), request.path_params
        pattern, body = f"{placement.app_prefix}{placement.route.path_format}", await self.reader.seen_body(request)
        sent_query = query if sent.query == request.scope["query_string"] else fields_of(QueryParams(sent.query))
        # A field of the query counts also if the path has a parameter of its name.
        sent_parameters = {f"?{field}" if field in path else field: value for field, value in sent_query.items()} | path
        sent_pattern = f"{placement.app_prefix}{placement.router_prefix}{placement.route.path_format}"
        sent_body, as_sent = await self.reader.sent_body(body), None
        if (sent_pattern, sent_parameters, sent_body) != (pattern, query | path, body):
            as_sent = recorded.Request(request.method, sent_pattern, parameters=sent_parameters, body=sent_body, caller=name)
        return recorded.AdapterRequest(
            request.method, pattern, parameters=query | path, body=body, caller=name, time=time, key=key, user=user, sent=as_sent, is_json=self.reader.is_json
        )


async def _run(function: Callable[[], Any], route: RouteContext, given: Response) -> Response:
    try:
        if inspect.isawaitable(result := function()):
            result = await result
    except HTTPException as error:
        if error.status_code < 400 or not fastapi_errors.is_kept(error.status_code):
            raise
        raise fastapi_errors.refusal_for(error) from error
    response = await fastapi_responses.response_for(result, route, given)
    if not fastapi_errors.is_kept(response.status_code):
        raise _UnkeptResponse(response)
    return response


def _parameter_names(route: RouteContext) -> list[str]:
    own = route.dependant
    return [field.name for field in (*own.path_params, *own.query_params, *own.header_params, *own.cookie_params, *own.body_params)]


def _values_of(asked: recorded.Request, runs: Runs) -> Iterator[object]:
    """What a request has brought: its parameters as FastAPI has converted them, and its JSON."""
    yield from runs.parameters().values()
    if isinstance(asked.body, bytes):
        with contextlib.suppress(ValueError, RecursionError):
            yield json.loads(asked.body)


def _trace_of(request: Request) -> dict[str, Any]:
    """The current trace of OpenTelemetry, which FastAPI may have begun itself, or else that of the headers."""
    if not trace.get_current_span().get_span_context().is_valid:
        return {name: ",".join(request.headers.getlist(name)) or None for name in ("traceparent", "tracestate")}
    TraceContextTextMapPropagator().inject(current := dict[str, Any]())
    return current

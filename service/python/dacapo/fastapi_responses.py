"""Makes the response of a decision as FastAPI would, and makes it again from the log for a repeat."""

import copy
import re
from typing import Any

from fastapi import BackgroundTasks, Response
from fastapi.datastructures import DefaultPlaceholder
from fastapi.responses import FileResponse, StreamingResponse
from fastapi.routing import RouteContext, serialize_response
from fastapi.utils import is_body_allowed_for_status_code

from .kept_responses import JSON_TYPE, KeptResponse

RawHeaders = list[tuple[bytes, bytes]]

_BREAKS_HEADER = re.compile(rb"[\0\r\n]")
_MODEL_OPTIONS = ("include", "exclude", "by_alias", "exclude_unset", "exclude_defaults", "exclude_none")


def check_response_class(route_name: str | None, response_class: object) -> None:
    if isinstance(response_class, DefaultPlaceholder):
        response_class = response_class.value
    if isinstance(response_class, type) and issubclass(response_class, StreamingResponse | FileResponse):
        raise cannot_stream(route_name, f"responds with {response_class.__name__}")


def cannot_stream(route_name: str | None, what: str) -> TypeError:
    return TypeError(f"the decision {route_name} {what}, but the log keeps each response whole; stream from a route without a `Step`")


async def response_for(result: object, route: RouteContext, given: Response) -> Response:
    """`given` has the status and the headers that the decision and its dependencies have set.

    FastAPI would do this only after the commit. Here a result that does not fit its model has no effect.
    """
    if isinstance(result, Response):
        if not hasattr(result, "body"):
            raise cannot_stream(route.name, f"returns a {type(result).__name__}")
        # A route may return the same object for each request.
        response = copy.copy(result)
        response.raw_headers = list(result.raw_headers)
        vars(response).pop("_headers", None)
        return response
    response_class, field = route.response_class, route.response_field
    is_default = isinstance(response_class, DefaultPlaceholder)
    dumps_json = is_default and field is not None
    options = {name: getattr(route, f"response_model_{name}") for name in _MODEL_OPTIONS} if field else {}
    content = await serialize_response(field=field, response_content=result, dump_json=dumps_json, **options)
    status: dict[str, Any] = {"status_code": code} if (code := given.status_code or route.status_code) else {}
    if dumps_json:
        response = Response(content, media_type=JSON_TYPE, **status)
    else:
        response = (response_class.value if is_default else response_class)(content, **status)
    response.raw_headers += given.raw_headers
    if not is_body_allowed_for_status_code(response.status_code):
        response.body = b""
        del response.headers["content-type"]
        if response.status_code == 205:
            response.headers["content-length"] = "0"
    return response


def to_keep(response: Response, of_dependencies: RawHeaders) -> KeptResponse:
    """Dependencies set their headers anew for each request, so those are not kept."""
    changed = {name for name, value in response.raw_headers if (name, value) not in of_dependencies} - {b"set-cookie"}
    own = [(name, value) for name, value in response.raw_headers if name in changed or (name, value) not in of_dependencies]
    if any(_BREAKS_HEADER.search(name + value) for name, value in own):
        # The server would refuse it only after the commit, and then for each repeat.
        raise ValueError("a header of the response has a line break or a null byte, so the decision has no effect; encode its value")
    content = bytes(response.body) if is_body_allowed_for_status_code(response.status_code) else None
    return KeptResponse.of_content(int(response.status_code), [(name.decode("latin-1").lower(), value.decode("latin-1")) for name, value in own], content)


def repeated(kept: KeptResponse, of_dependencies: RawHeaders) -> Response:
    headers = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in kept.headers or ()]
    replaced = {name for name, _ in headers} - {b"set-cookie"}
    has_body = is_body_allowed_for_status_code(kept.status)
    is_json = has_body and not kept.body_encoding and b"content-type" not in replaced
    response = Response(kept.content() if has_body else None, kept.status, media_type=JSON_TYPE if is_json else None)
    response.raw_headers += [*(header for header in of_dependencies if header[0] not in replaced), *headers]
    return without_tasks(response)


def without_tasks(response: Response) -> Response:
    """FastAPI gives the tasks of dependencies to a response that has none."""
    response.background = BackgroundTasks()
    return response

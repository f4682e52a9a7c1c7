"""The responses to errors of the client, and which failures of a decision are the fault of its request."""

from collections.abc import Iterable

from fastapi import Request, Response
from fastapi.exception_handlers import http_exception_handler
from pydantic_core import PydanticSerializationError
from starlette.applications import Starlette
from starlette.exceptions import HTTPException

from . import exact
from .data import plain
from .dropped_types import KeyRefused
from .errors import BusError, Declined, Refused, log
from .fastapi_forms import fields_of
from .invalid_keys import KEY_RULE, InvalidKey
from .kept_responses import HttpRefusal, ResponseTooLarge
from .limits import DATA_BYTES_MAX, DATA_DEPTH_MAX, depth_of, size_of
from .repeats import Expired

# A client repeats a request that got one of these, so they must not be kept.
PASSING_STATUSES = (408, 425, 429)
# An event may hold a request's value so many levels down.
WRAPPING_DEPTH_MAX = 10


def is_kept(status: int) -> bool:
    return 200 <= status < 500 and status not in PASSING_STATUSES


def add_handlers(app: Starlette) -> None:
    app.exception_handlers.setdefault(Declined, _respond_to_error)
    app.exception_handlers.setdefault(BusError, _respond_to_error)


def refusal_for(error: HTTPException) -> HttpRefusal:
    message, data = (error.detail, None) if isinstance(error.detail, str) else ("the request is declined", error.detail)
    return HttpRefusal(message, data, status=error.status_code, headers=(error.headers or {}).items())


def has_own_handler(app: Starlette, error: HTTPException) -> bool:
    """Whether the app has replaced FastAPI's handler for this error."""
    handlers = app.exception_handlers
    handler = next((handlers[it] for it in (error.status_code, *type(error).__mro__) if it in handlers), None)
    return handler not in (None, http_exception_handler)


def fault_of_request(error: Exception, values: Iterable[object], size: int) -> Declined | None:
    """The refusal of a request that has brought what cannot be stored. Its client would repeat it after a 500, always in vain."""
    if isinstance(error, ResponseTooLarge | InvalidKey):
        return None
    reason = error.reason if isinstance(error, Refused) else None
    if reason in ("data_too_large", "too_large") and size > DATA_BYTES_MAX // 2:
        return Declined(f"the request cannot be stored, since an event has at most {DATA_BYTES_MAX >> 20} MiB; send less at once", status=413)
    is_of_json = type(error) in (ValueError, UnicodeEncodeError, RecursionError, PydanticSerializationError)
    if (is_of_json or reason in ("data_too_deep", "malformed")) and not all(map(can_be_stored, values)):
        return unstorable()
    return None


def unstorable() -> Declined:
    return Declined("the request cannot be stored: it has half a character, a number that is not finite, or too many levels; correct it", status=400)


def can_be_stored(value: object) -> bool:
    try:
        size_of(data := plain(value))
    except (ValueError, RecursionError):
        return False
    except TypeError:
        # It is no value of JSON at all, such as a file.
        return True
    return depth_of(data) <= DATA_DEPTH_MAX - WRAPPING_DEPTH_MAX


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


def _content(request: Request) -> object:
    """What the route has read of a request, as a JSON value. An error handler cannot ask for the body: that may wait for ever."""
    read = vars(request)
    form = [value for _, value in read["_form"].multi_items()] if read.get("_form") else None
    return [fields_of(request.query_params), request.path_params, read.get("_json"), form, read.get("_body", b"").decode(errors="replace") or None]


def _json(status: int, body: object) -> Response:
    return Response(exact.dumps(body), status, media_type="application/json")

"""The data of the two events of a call: what is asked of an outside, and what comes of it."""

import re
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, Self
from urllib.parse import quote, urlencode

from . import exact
from .data import ONLY_IF_SET, plain
from .events import Event, Frame

# Of an answer's body, and of what a call is about. Both fit into one event, however much has to be escaped.
BODY_BYTES_MAX = 128 << 10
DEFAULT_DEADLINE_MS = 600_000
# By this attribute the bus says that the deadline was the default before it added waits to it.
DEFAULT_DEADLINE = "dacapodefaultdeadline"
WAIT_MS_MAX = 30 * 24 * 3_600_000

_RESERVED_HEADERS = {"host", "content-length", "transfer-encoding", "connection", "idempotency-key"}
TOKEN = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_PATH, _NOT_IN_PATH = re.compile("/[!-~]*"), re.compile(r"[#\\<>]")
# A segment `.` or `..` before the query.
_CLIMBING = re.compile(r"[^?]*/(\.|%2e){1,2}([/?]|$)", re.IGNORECASE)
_TRACEPARENT = re.compile(r"(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-.*)?")
# What W3C Trace Context asks to be passed on. An outside may refuse a call with a much longer header.
_TRACE_BYTES_MAX = 512


@dataclass(frozen=True, slots=True)
class Outcome:
    """What came of a call. Decide by its `effect`. Without a `status` it has run out of time or was given up."""

    status: int | None = None
    body: str = ""
    base64: bool = False
    """Whether the body is no text, and stands in Base64."""
    error: str | None = None
    """Why there is no status, or why the body is empty."""
    about: Any = None
    in_doubt: bool = field(default=False, metadata={ONLY_IF_SET: True})
    """An attempt may have taken effect, although the status is no 2xx."""
    headers: dict[str, str] = field(default_factory=dict, hash=False, metadata={ONLY_IF_SET: True})
    """Those of the response that its outside names in `response_headers`, in lower case."""

    @classmethod
    def of(cls, answer: Event) -> Self:
        """The outcome in the event that answers a call."""
        return answer.data_as(cls)

    @property
    def succeeded(self) -> bool:
        """Whether the status is a 2xx."""
        return self.status is not None and 200 <= self.status < 300

    @property
    def effect(self) -> Literal["done", "refused", "unknown"]:
        """`done` after a 2xx, `refused` if it is certain that nothing has happened, and else `unknown`.

        `done` need not mean paid or sent: a provider may decline in the body.
        """
        if self.succeeded:
            return "done"
        return "unknown" if self.in_doubt or self.status is None else "refused"

    @property
    def content(self) -> bytes:
        """The bytes that came if they are no text, else the text in UTF-8."""
        return b64decode(self.body) if self.base64 else self.body.encode()

    def json(self, numbers: exact.Numbers = "native") -> Any:
        """The body, read as JSON."""
        return exact.as_data(exact.loads(self.body, numbers), numbers)


def answered(requested: Frame, outcome: Outcome) -> Frame:
    """The data of the answer to a call."""
    data = plain(outcome) | {"base64": outcome.base64 or None, "about": requested["call"].get("about")}
    return {name: value for name, value in data.items() if value is not None}


def with_trace(headers: Mapping[str, str], attributes: Mapping[str, str]) -> Mapping[str, str]:
    """Adds the trace of a call's event, unless the call names its own. `baggage` may hold anything, so no other system gets it."""
    if "traceparent" in headers:
        return headers
    return {**trace_of(attributes.get("traceparent"), attributes.get("tracestate")), **headers}


def trace_of(traceparent: str | None, tracestate: str | None) -> dict[str, str]:
    """What is valid of a trace, by the names of its headers."""
    if not traceparent:
        return {}
    given = {"traceparent": traceparent, "tracestate": tracestate}
    trace = {name: text for name, text in given.items() if text and text.isascii() and text.isprintable() and len(text) <= _TRACE_BYTES_MAX}
    return trace if _TRACEPARENT.fullmatch(trace.get("traceparent", "")) else {}


def target(path: str, segments: Iterable[str], query: Mapping[str, object] | None) -> str:
    path, _, fields = path.partition("?")
    for segment in [segments] if isinstance(segments, str) else segments:
        path = f"{path.removesuffix('/')}/{quote(str(segment), safe='')}"
    fields = "&".join(filter(None, (fields, _encoded(query) if query else "")))
    return f"{path}?{fields}" if fields else path


def content(json: Any, form: Mapping[str, object] | None, body: str | None) -> tuple[dict[str, str], str | None]:
    """The header that says what a body is, and the body."""
    if (json is not None) + (form is not None) + (body is not None) > 1:
        raise ValueError("a call has one body; give only one of `json`, `form` and `body`")
    if json is not None:
        return {"content-type": "application/json"}, exact.dumps(plain(json), ensure_ascii=False)
    if form is not None:
        return {"content-type": "application/x-www-form-urlencoded"}, _encoded(form)
    return {} if body is None else {"content-type": "text/plain; charset=utf-8"}, body


def deadline_fields(seconds: float | None) -> Frame:
    """A stated deadline that equals the default is marked, since only the default ever begins anew."""
    if seconds is None:
        return {"deadline_ms": DEFAULT_DEADLINE_MS}
    deadline_ms = round(seconds * 1000)
    return {"deadline_ms": deadline_ms, **({"deadline_stated": True} if deadline_ms == DEFAULT_DEADLINE_MS else {})}


def has_default_deadline(event: Event) -> bool:
    """Whether the call that this event asks for has stated no deadline."""
    call = event.data["call"]
    return not call.get("deadline_stated") and (call["deadline_ms"] == DEFAULT_DEADLINE_MS or DEFAULT_DEADLINE in event.attributes)


def check(requested: Frame) -> None:
    """Raises `ValueError` unless a call can be sent as it is, and stays below the address of its outside."""
    if why := _flaw(requested["call"], requested["answer"]):
        raise ValueError(f"the call to {requested['call']['to']} cannot be made: {why}")


def flaw_of_headers(headers: Mapping[str, str]) -> str | None:
    """It never shows a value, which may be a secret."""
    for name, value in headers.items():
        if not TOKEN.fullmatch(name):
            return "a header has an invalid name; use letters, digits and dashes"
        if name.lower() in _RESERVED_HEADERS:
            return f"the header {name} is set when the call is made; leave it out"
        if not isinstance(value, str) or _CONTROL.search(value):
            return f"the header {name} is no text, or has a control character; correct it"
    return None


def _flaw(call: Frame, answer: str) -> str | None:
    request, about = call["request"], call.get("about")
    method, path, key, body = request.get("method", ""), request.get("path", ""), request.get("idempotency_key", ""), request.get("body", "")
    if not 0 < len(answer.encode()) <= 256 or answer.startswith("$") or not answer.isprintable():
        return f"{answer!r} cannot be the type of its answer; choose another"
    if not TOKEN.fullmatch(method) or method == "CONNECT":
        return f"{method!r} is not a method; use one such as POST"
    if not _PATH.fullmatch(path) or _NOT_IN_PATH.search(path) or _CLIMBING.match(path):
        return f"{path!r} is not a path; begin with a slash, and add other text as segments or a query"
    if not isinstance(key, str) or _CONTROL.search(key):
        return "its idempotency key is no text, or has a control character; correct it"
    if not isinstance(body, str):
        return "its body is no text; use `json` or `form`"
    if not (0 < call["timeout_ms"] <= WAIT_MS_MAX and 0 <= call["deadline_ms"] <= WAIT_MS_MAX):
        return "its timeout or deadline is out of range; choose between 1 ms and 30 days"
    if not 0 < call.get("expiry_ms", WAIT_MS_MAX) <= WAIT_MS_MAX:
        return "its expiry is out of range; choose between 1 ms and 30 days"
    if about is not None and (size := len(exact.dumps(about, ensure_ascii=False).encode())) > BODY_BYTES_MAX:
        return f"it keeps {size} bytes for its answer, the limit is {BODY_BYTES_MAX}; keep less"
    return flaw_of_headers(request.get("headers", {}))


def _encoded(fields: Mapping[str, object]) -> str:
    """A list of plain values repeats its name. Anything deeper nests in brackets, as `items[0][price]`."""
    pairs: list[tuple[str, object]] = []
    for name, value in plain(fields).items():
        if isinstance(value, list) and not any(isinstance(item, dict | list) for item in value):
            pairs += [(name, item) for item in value]
        else:
            pairs += _flattened(name, value)
    return urlencode(pairs, quote_via=quote)


def _flattened(name: str, value: object) -> Iterator[tuple[str, object]]:
    if isinstance(value, dict | list):
        for member, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _flattened(f"{name}[{member}]", item)
    elif value is not None:
        yield name, str(value).lower() if isinstance(value, bool) else value

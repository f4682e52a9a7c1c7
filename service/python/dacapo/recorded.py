"""What is put on record of a request, and the digests by which a repeat is compared with it.

Secret fields are left out at any depth, and only a second digest covers them. A body is left out whole if it is large, or no JSON.
Personal values and card numbers need no rule here: the bus stores request and result beside the log, where they expire.
"""

import asyncio
import hashlib
from collections.abc import Collection, Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from . import exact
from .canonical import Document, canonical, canonical_of_texts
from .data import plain
from .events import Frame
from .limits import DATA_DEPTH_MAX, depth_of, size_of
from .secret_names import STAND_IN, SecretNames, words_of

# The bus keeps a body, also that of a request that was declined.
BODY_BYTES_MAX = 16 << 10
# A recorded body stands two levels down in its event.
BODY_DEPTH_MAX = DATA_DEPTH_MAX - 2
# A larger body is digested in a thread, so that the event loop goes on serving.
DIGESTED_AT_ONCE_MAX = 256 << 10
# In seconds. A larger number is most likely of milliseconds.
TIME_MAX = 9e9
WHOLE_BODY = "the body"

_STAND_IN_TEXT = canonical(STAND_IN)


@dataclass(frozen=True, slots=True)
class Request:
    """A request for `decide` to record. `route` is a pattern such as `/orders/{id}`; it is never forgotten, so put no value into it."""

    method: str
    route: str
    _: KW_ONLY
    parameters: Mapping[str, object] = field(default_factory=dict)
    """Those of path and query."""
    body: Any = None
    """Its bytes, its text, or the JSON that was read of it."""
    caller: str | None = None
    status: int = 200
    """That of its response, unless it is declined."""
    time: float | None = None
    """The `time.time()` by which the route decides. Rules of invariants get it as `request.time`."""
    key: str | None = None
    """Its `Idempotency-Key`, if the `id` of `decide` is not just that. By it a simulation finds the events of a request."""

    def __post_init__(self) -> None:
        if not self.route.startswith("/") or "?" in self.route:
            raise ValueError("a route begins with a slash, and has no query; write one like /orders/{id}, and give values as `parameters`")
        if not 200 <= self.status < 400:
            raise ValueError(f"{self.status} is no status of a success; choose one from 200 to 399, or raise `Declined`")
        if self.time is not None and not 0 <= self.time < TIME_MAX:
            raise ValueError(f"{self.time} is no time of a request; give the seconds since 1970, as `time.time()` does")


@dataclass(frozen=True, slots=True, kw_only=True)
class AdapterRequest(Request):
    """A request with what only an adapter knows of it."""

    user: str | None = field(repr=False)
    """The stable id or the credentials of its user, if it has no caller."""
    sent: Request | None
    """The request as its client has sent it, if the route sees another."""
    is_json: bool
    """Whether the body was sent as JSON. Any other body is compared by its bytes, also if they can be read as JSON."""


@dataclass(slots=True)
class Content:
    """The fields that are recorded of a request, and the texts that its digests cover."""

    fields: Frame
    hash: str
    whole: str = field(repr=False)
    """The text behind `hash`, with its secrets."""
    has_secret: bool
    exact: str = field(repr=False)
    """It is `whole`, unless different requests may have that text."""

    def gives(self, answer: Frame, key: str) -> bool:
        """Whether it has the `hash` and the `secret_hash` of a record."""
        secret_hash = answer.get("secret_hash")
        return bool(answer["hash"] == self.hash and (secret_hash is None or secret_hash == _salted(key, self.whole)))


@dataclass(slots=True)
class Record:
    """A request as it is put on record. A parameter `key` is that of the record's event, and salts the digests."""

    content: Content
    sent: Content
    """The content before any middleware."""
    user: str | None = field(repr=False)
    status: int
    declared_secrets: frozenset[str]

    @property
    def has_secret(self) -> bool:
        return self.content.has_secret or self.sent.has_secret

    def secret_hash(self, key: str) -> str:
        return _salted(key, self.content.whole)

    def further_hashes(self, key: str) -> Frame:
        """The digests of the user and of what was sent, where they say more than the others."""
        texts = {"user_hash": self.user, "sent_hash": None if self.sent.exact == self.content.whole else self.sent.exact}
        return {name: _salted(key, text) for name, text in texts.items() if text is not None}

    def secret_fields(self, response: str) -> list[str]:
        """The bus finds secrets in a response by itself, but for those that the service has named."""
        return sorted(self.declared_secrets & words_of(response.lower())) if self.declared_secrets else []

    def has_user_of(self, answer: Frame, key: str) -> bool:
        return "user_hash" not in answer or (self.user is not None and answer["user_hash"] == _salted(key, self.user))

    def has_content_of(self, answer: Frame, key: str) -> bool:
        if "sent_hash" in answer:
            return bool(answer["sent_hash"] == _salted(key, self.sent.exact))
        return self.content.gives(answer, key) or self.sent.gives(answer, key)


@dataclass(slots=True)
class PendingRecord:
    """A request whose digests are yet to be computed."""

    request: Request
    declared_secrets: Collection[str]

    async def computed(self) -> Record:
        requests = self.request, getattr(self.request, "sent", None)
        is_large = any(it and isinstance(it.body, str | bytes | bytearray) and len(it.body) > DIGESTED_AT_ONCE_MAX for it in requests)
        return await asyncio.to_thread(self._record) if is_large else self._record()

    def _record(self) -> Record:
        request, secrets = self.request, SecretNames(self.declared_secrets)
        user, sent, is_json = (request.user, request.sent, request.is_json) if isinstance(request, AdapterRequest) else (None, None, None)
        content = _content_of(request, secrets, is_json)
        as_sent = _content_of(sent, SecretNames(self.declared_secrets), is_json) if sent else content
        return Record(content, as_sent, user, request.status, secrets.declared)


def record_of(request: Request, declared_secrets: Collection[str]) -> PendingRecord:
    return PendingRecord(request, declared_secrets)


def id_of(request: Request) -> str | None:
    """The id of an adapter's decision. A key is valid for one caller, whose name must not stay in the log for ever."""
    return request.key if request.key is None or request.caller is None else _salted(request.caller, request.key)


@dataclass(slots=True)
class _Body:
    """A body as canonical JSON, without and with its secrets."""

    public: str
    whole: str
    is_read: bool = True
    """Whether it was read as JSON."""
    is_too_deep: bool = False
    is_recorded: bool = False
    recorded: Any = None


def _content_of(request: Request, secrets: SecretNames, is_json: bool | None) -> Content:
    """Only an adapter says whether a body `is_json`."""
    given = plain(request.parameters)
    parameters = _as_texts(secrets.removed_from(given))
    method, caller = request.method.upper(), None if request.caller is None else str(request.caller)
    head = canonical_of_texts([method, request.route, caller, parameters])[:-1]
    whole_head = canonical_of_texts([method, request.route, caller, _as_texts(given)])[:-1] if secrets.found else head

    is_bytes = isinstance(request.body, bytes | bytearray)
    sent = request.body.decode(errors="replace") if is_bytes else request.body
    body = _body_of_text(sent, secrets) if isinstance(sent, str) else _body_of_value(sent, secrets)
    public, whole = f"{head},{body.public}]", f"{whole_head},{body.whole}]"
    exact = whole
    if is_bytes and is_json is not None and sent:
        has_lost_bytes = "\N{REPLACEMENT CHARACTER}" in sent and sent.encode() != request.body
        if has_lost_bytes or body.is_too_deep or (body.is_read and not is_json):
            exact = f"{whole_head}]{hashlib.sha256(request.body).hexdigest()}"

    fields = {
        "method": method,
        "route": request.route,
        "parameters": parameters or None,
        "body": body.recorded,
        "caller": caller,
        "key": request.key or None,
        "left_out": [*secrets.found, *([] if body.is_recorded else [WHOLE_BODY])] or None,
        "time": None if request.time is None else int(request.time * 1_000_000),
    }
    return Content({name: it for name, it in fields.items() if it is not None}, _digest(public), whole, whole != public, exact)


def _as_texts(parameters: Mapping[str, Any]) -> dict[str, str]:
    return {name: it if isinstance(it, str) else exact.dumps(it) for name, it in parameters.items() if it is not None}


def _body_of_text(sent: str, secrets: SecretNames) -> _Body:
    text = sent.strip() or "null"
    try:
        document = Document(text)
    except (ValueError, ArithmeticError, RecursionError):
        # Its secrets cannot be told from the rest.
        whole = canonical(sent)
        return _Body(_STAND_IN_TEXT if secrets.occur_in(sent) else whole, whole, is_read=False)
    if document.depth > BODY_DEPTH_MAX:
        return _Body(_STAND_IN_TEXT, _STAND_IN_TEXT, is_too_deep=True)
    whole, names = document.canonical, set(secrets.among(document.names()))
    public = document.with_replaced(names, STAND_IN) if names else whole
    if min(len(text), len(whole)) > BODY_BYTES_MAX:
        return _Body(public, whole)
    value = exact.loads(text)
    if len(exact.dumps(value, ensure_ascii=False).encode()) > BODY_BYTES_MAX:
        return _Body(public, whole)
    return _Body(public, whole, is_recorded=True, recorded=secrets.removed_from(value) if names else value)


def _body_of_value(sent: Any, secrets: SecretNames) -> _Body:
    try:
        size = size_of(value := plain(sent))
    except (ValueError, TypeError, RecursionError):
        return _Body(_STAND_IN_TEXT, _STAND_IN_TEXT, is_read=False)
    if depth_of(value) > BODY_DEPTH_MAX:
        return _Body(_STAND_IN_TEXT, _STAND_IN_TEXT, is_too_deep=True)
    is_recorded = size <= BODY_BYTES_MAX
    # The record names no field of a body that it leaves out whole.
    without_secrets = (secrets if is_recorded else SecretNames(secrets.declared)).removed_from(value)
    public = canonical(without_secrets)
    whole = public if without_secrets == value else canonical(value)
    return _Body(public, whole, is_recorded=is_recorded, recorded=without_secrets if is_recorded else None)


def _salted(salt: str, text: str) -> str:
    return _digest(f"{salt}\n{text}")


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]

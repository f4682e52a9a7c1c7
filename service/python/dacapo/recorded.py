"""What is put on record of a request.

Secret fields are left out at any depth, and only a second digest covers them. A body is left out whole if it is large, or no JSON.
Personal values and card numbers need no rule here: the bus stores request and result beside the log, where they expire.
"""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from . import exact
from .data import plain
from .events import Frame
from .limits import DATA_DEPTH_MAX, depth_of, size_of

# The bus keeps a body, also that of a request that was declined.
BODY_BYTES_MAX = 16 << 10
# In seconds. A larger number is most likely of milliseconds.
TIME_MAX = 9e9
STAND_IN, WHOLE_BODY = "(secret)", "the body"

_SECRET_PART = re.compile("password|passwd|passphrase|passcode|secret|token|cookie|authorization|credential|apikey|accesskey|privatekey|sessionid")
_SECRET_WORDS = {"pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"}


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


@dataclass(frozen=True, slots=True)
class Record:
    """The fields of a recorded request, the digest of its content, and its status."""

    fields: Frame
    hash: str
    status: int
    whole_content: str = field(repr=False)
    """The content with its secrets."""
    has_secret: bool
    declared_secrets: frozenset[str]

    def secret_hash(self, salt: str) -> str:
        return _digest(f"{salt}\n{self.whole_content}")

    def secret_fields(self, response: str) -> list[str]:
        """The bus finds secrets in a response by itself, but for those that the service has named."""
        return sorted(self.declared_secrets & _words(response.lower())) if self.declared_secrets else []


def record_of(request: Request, declared_secrets: Collection[str]) -> Record:
    secrets = _Secrets(declared_secrets)
    parameters = _parameters_of(request, secrets)
    body, is_kept = _body_of(request.body, secrets)
    method, caller = request.method.upper(), None if request.caller is None else str(request.caller)
    content = _canonical([method, request.route, caller, parameters, body])
    fields = {
        "method": method,
        "route": request.route,
        "parameters": parameters or None,
        "body": body if is_kept else None,
        "caller": caller,
        "key": request.key or None,
        "left_out": [*secrets.found, *([] if is_kept else [WHOLE_BODY])] or None,
        "time": None if request.time is None else int(request.time * 1_000_000),
    }
    whole = content
    if secrets.found or not is_kept:
        whole = _canonical([method, request.route, caller, _parameters_of(request, _NoSecrets(())), _body_of(request.body, _NoSecrets(()))[0]])
    kept = {name: it for name, it in fields.items() if it is not None}
    return Record(kept, _digest(content), request.status, whole, whole != content, frozenset(secrets.declared))


def id_of(request: Request) -> str | None:
    """The id of an adapter's decision. A key is valid for one caller, whose name must not stay in the log for ever."""
    return request.key if request.key is None or request.caller is None else _digest(f"{request.caller}\n{request.key}")


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]


def _words(text: str) -> set[str]:
    return set(re.findall(r"[\w-]+", text))


class _Secrets:
    def __init__(self, declared: Collection[str]) -> None:
        self.found: dict[str, None] = {}
        self.declared = {name.lower() for name in declared}

    def include(self, name: str) -> bool:
        words = re.findall(r"[^\W\d_]+", re.sub("(?<=[a-z])(?=[A-Z])", " ", name).lower())
        return name.lower() in self.declared or bool(_SECRET_PART.search("".join(words))) or not _SECRET_WORDS.isdisjoint(words)

    def removed_from(self, value: Any) -> Any:
        if isinstance(value, list):
            return [self.removed_from(item) for item in value]
        if not isinstance(value, dict):
            return value
        kept = {}
        for name, item in value.items():
            if self.include(name):
                self.found[name], kept[name] = None, STAND_IN
            else:
                kept[name] = self.removed_from(item)
        return kept


class _NoSecrets(_Secrets):
    def include(self, name: str) -> bool:
        return False


def _parameters_of(request: Request, secrets: _Secrets) -> dict[str, str]:
    given = secrets.removed_from(plain(request.parameters))
    return {name: it if isinstance(it, str) else exact.dumps(it) for name, it in given.items() if it is not None}


def _body_of(sent: Any, secrets: _Secrets) -> tuple[Any, bool]:
    """What counts for the digest, and whether that may be recorded."""
    if isinstance(sent, bytes | bytearray):
        sent = sent.decode(errors="replace")
    try:
        body = exact.loads(sent.strip() or "null") if isinstance(sent, str) else plain(sent)
        size = size_of(body)
    except (ValueError, TypeError, RecursionError):
        # Its secrets cannot be told from the rest.
        is_harmless = isinstance(sent, str) and not any(map(secrets.include, _words(sent)))
        return sent if is_harmless else STAND_IN, False
    # It will stand two levels down.
    if depth_of(body) > DATA_DEPTH_MAX - 2:
        return STAND_IN, False
    if size > BODY_BYTES_MAX:
        return type(secrets)(secrets.declared).removed_from(body), False
    return secrets.removed_from(body), True


def _canonical(value: Any) -> str:
    """JSON in which the order of members does not show."""
    if isinstance(value, dict):
        return "{" + ",".join(f"{_canonical(name)}:{_canonical(value[name])}" for name in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_canonical, value)) + "]"
    return exact.dumps(int(value) if isinstance(value, float) and value.is_integer() else value, ensure_ascii=False)

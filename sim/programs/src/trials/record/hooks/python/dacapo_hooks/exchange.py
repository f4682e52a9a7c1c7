"""A request of a test client with its response, and the rows before and after."""

from __future__ import annotations

import time
from base64 import b64encode
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from itertools import count
from typing import Any
from urllib.parse import quote

from . import databases, memory, mocks
from .events import emit, noting, pause

# A recording takes no longer body.
BODY_BYTES_MAX = 8 << 20

numbers = count(1)

# A request that the application sends while it serves one is not the test's.
is_serving = ContextVar("is_serving", default=False)


@contextmanager
def serving() -> Iterator[None]:
    token = is_serving.set(True)
    try:
        yield
    finally:
        is_serving.reset(token)


def text(value: object) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)


def header_list(headers: Iterable[tuple[object, object]]) -> list[tuple[str, str]]:
    return [(text(name).lower(), text(value)) for name, value in headers]


def target_of(path: bytes, query: bytes | str) -> str:
    """Takes a path that is decoded, and a query that is not."""
    plain = "/:@!$&'()*+,;="
    return (quote(path, plain) or "/") + ("?" + quote(query, plain + "%?[]") if query else "")


class Exchange:
    def __init__(self, method: str, target: str, headers: Iterable[tuple[object, object]], scheme: str | None) -> None:
        self.id = next(numbers)
        self.method, self.target, self.request_headers = method, target, header_list(headers)
        # The service is reached without TLS, so it is told as a proxy would tell it.
        self.is_secure = scheme == "https"
        if self.is_secure:
            self.add_missing_header("x-forwarded-proto", "https")
        self.request_body, self.body = bytearray(), bytearray()
        # A server responds in this way to an exception.
        self.status = 500
        self.headers: list[tuple[str, str]] = []
        self.route: str | None = None
        self.mocks = mocks.Watch()
        self.settings: list[str] = []
        self.forced_authentication = False

    @classmethod
    def of_wsgi(cls, environ: dict[str, Any]) -> Exchange:
        fields = {name[5:]: value for name, value in environ.items() if name.startswith("HTTP_")}
        fields.setdefault("HOST", environ.get("SERVER_NAME"))
        fields["CONTENT_TYPE"] = environ.get("CONTENT_TYPE")
        headers = [(name.replace("_", "-"), value) for name, value in fields.items() if value]
        path, query = (text(environ.get(name, "")).encode("latin-1", "replace") for name in ("PATH_INFO", "QUERY_STRING"))
        return cls(environ["REQUEST_METHOD"], target_of(path, query), headers, environ.get("wsgi.url_scheme"))

    @classmethod
    def of_asgi(cls, scope: dict[str, Any]) -> Exchange:
        query = scope.get("query_string", b"")
        return cls(scope["method"], target_of(scope["path"].encode(), query), scope["headers"], scope.get("scheme"))

    def add_missing_header(self, name: str, value: str) -> None:
        """Only the recorded request gets it."""
        if name not in dict(self.request_headers):
            self.request_headers.append((name, value))

    def begin(self) -> None:
        with noting("a request was not recorded"):
            names = databases.report_rows()
            emit(
                "request",
                id=self.id,
                time_ms=clock_ms(),
                method=self.method,
                target=self.target,
                headers=self.request_headers,
                databases=names,
            )
            databases.unanswered.add(self.id)
            pause()
        with noting("the stores in memory are unknown"):
            memory.begin_request(self.request_headers)
        with noting("the calls of mocks are unknown"):
            self.mocks.begin()

    def end(self) -> None:
        databases.unanswered.discard(self.id)
        with noting("the calls of mocks are unknown"):
            self.mocks.end()
        memory.end_request(self.headers, self.body)
        with noting("a request was not recorded"):
            databases.report_rows()
            if max(len(self.request_body), len(self.body)) > BODY_BYTES_MAX:
                raise ValueError(f"a body has more than {BODY_BYTES_MAX >> 20} MiB")
            emit(
                "response",
                id=self.id,
                request_body=b64encode(self.request_body).decode(),
                status=self.status,
                headers=self.headers,
                body=b64encode(self.body).decode(),
                route=self.route,
                mocks=sorted(set(self.mocks.called)),
                settings=sorted({*self.settings, *self.mocks.values}),
                forced_authentication=self.forced_authentication,
            )
            pause()


def clock_ms() -> int:
    """Libraries that freeze the time cover this function. A mock of `time.time`, which may count its calls, does not."""
    return max(time.time_ns() // 1_000_000, 0)

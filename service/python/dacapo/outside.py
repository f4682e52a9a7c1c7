"""Another system: where it is, and one attempt to call it."""

import asyncio
import contextlib
import functools
import gzip
import inspect
import io
import socket
import ssl
import zlib
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from email.message import Message
from email.utils import parsedate_to_datetime
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Literal
from urllib.parse import quote, urlsplit

from .calls import BODY_BYTES_MAX, Outcome, flaw_of_headers
from .connections import Condition, Connections
from .errors import log
from .events import Event, Frame
from .header_names import KEY_HEADER, HeaderNames
from .key_lifetime import KEY_LIFETIME, flaw_of_lifetime
from .pace import flaw_of_pace

_TOO_LARGE = Outcome(error=f"the body has more bytes than the limit, which is {BODY_BYTES_MAX}")
_default_tls = functools.cache(ssl.create_default_context)

Headers = Mapping[str, str] | Callable[[], Mapping[str, str] | Awaitable[Mapping[str, str]]]
HeadersOfCall = Callable[[Event], Mapping[str, str] | Awaitable[Mapping[str, str]]]


@dataclass(slots=True)
class Reply:
    """How an attempt has ended."""

    outcome: Outcome
    sent: Literal["perhaps", "no", "lacks headers"]
    retry_after: float = 0
    is_broken: bool = False
    """The response has not arrived whole. A repeat may bring it."""


class Outside:
    def __init__(
        self,
        name: str,
        address: str,
        headers: Headers,
        tls: ssl.SSLContext | None,
        rate: float | None = None,
        at_once: int | None = None,
        hold_unauthorized: bool | None = None,
        key_lifetime: float | None = None,
        keep_connections: bool = False,
        header_names: HeaderNames | None = None,
        headers_for: HeadersOfCall | None = None,
    ) -> None:
        self.header_names = header_names or HeaderNames()
        url = urlsplit(address.strip())
        why = flaw_of_headers({} if callable(headers) else headers) or flaw_of_pace(rate, at_once) or flaw_of_lifetime(key_lifetime)
        why = why or self.header_names.flaw()
        if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or url.query or set(url.netloc) & set("@ "):
            why = "its address is not valid; write one like https://pay.example/v1, without a query or a password"
        if why:
            raise ValueError(f"the outside {name}: {why}")
        self.rate, self.at_once, self.key_lifetime = rate, at_once, key_lifetime
        self.name, self._url, self._tls, self._holds_unauthorized = name, url, tls, hold_unauthorized
        self._base = quote(url.path or "/", safe="/%:@!$&'()*+,;=")
        self._headers = {} if callable(headers) else _in_lower_case(headers)
        self._header_functions: list[HeadersOfCall] = [lambda _: headers()] if callable(headers) else []
        self._header_functions += [headers_for] if headers_for else []
        self._connections = Connections(self._connection, are_kept=keep_connections)

    def attributes(self) -> dict[str, str]:
        """What each of its calls tells the simulator and `dacapo why`."""
        attributes = {KEY_HEADER: self.header_names.key} if self.header_names.key else {}
        if self.key_lifetime is not None:
            attributes[KEY_LIFETIME] = str(round(self.key_lifetime * 1000))
        return attributes

    def holds(self, reply: Reply) -> bool:
        """Whether the call waits until the credentials work."""
        if self._holds_unauthorized is None:
            return reply.outcome.status == 401
        return self._holds_unauthorized and (reply.outcome.status in (401, 403) or reply.sent == "lacks headers")

    async def attempt(self, call: Event, request: Frame, timeout: float) -> Reply:
        ends_at = asyncio.get_running_loop().time() + timeout
        try:
            own_headers = await self._current_headers(call, ends_at)
        except Exception as error:
            # It may name a secret, so it stays out of the log of the bus.
            log.error("the function for the headers of %s failed: %r", self.name, error)
            return Reply(Outcome(error="the function for its headers failed"), "lacks headers")
        base, path = self._base, request["path"]
        # The path `/` is the address itself, such as that of a webhook.
        target = base + path[1:] if path[1:2] in ("", "?") else base.rstrip("/") + path
        headers = {"user-agent": "dacapo", **request.get("headers", {}), **own_headers, self.header_names.of_key: request["idempotency_key"]}
        exchange = _Exchange(request["method"], target, headers, request.get("body", ""), timeout)
        try:
            self._connections.begin(exchange)
        except RuntimeError as error:
            return Reply(Outcome(error=str(error)), "no")
        return await exchange.reply(ends_at, self.header_names)

    async def _current_headers(self, call: Event, ends_at: float) -> dict[str, str]:
        current = self._headers
        for function in self._header_functions:
            async with asyncio.timeout_at(ends_at):
                # A plain function may block while it fetches a token.
                given = await asyncio.to_thread(function, call)
                headers = await given if inspect.isawaitable(given) else given
            if why := flaw_of_headers(headers):
                raise ValueError(why)
            current = current | _in_lower_case(headers)
        return current

    def _connection(self) -> HTTPConnection:
        if self._url.scheme == "http":
            return HTTPConnection(self._url.netloc)
        return HTTPSConnection(self._url.netloc, context=self._tls or _default_tls())


class _FinalResponse(HTTPResponse):
    """Passes over heads such as 103."""

    @property
    def final_status(self) -> int | None:
        return self.status if isinstance(self.status, int) and self.status >= 200 else None

    def begin(self) -> None:
        while not self.final_status:
            # Only without headers does it read another head.
            vars(self)["headers"] = None
            super().begin()


class _Exchange:
    """A request and as much of its answer as has come. The status counts, whatever becomes of the rest.

    `run` and `end` are for the connection's thread.
    """

    def __init__(self, method: str, target: str, headers: dict[str, str], body: str, timeout: float) -> None:
        self._method, self._target, self._headers, self._content, self._timeout = method, target, headers, body, timeout
        self._loop, self._woken = asyncio.get_running_loop(), asyncio.Event()
        self._socket: socket.socket | None = None
        self._response: _FinalResponse | None = None
        self._body: Outcome | None = None
        self._retry_after = 0.0
        self._is_aborted = self._has_ended = self._has_broken_off = False

    async def reply(self, ends_at: float, names: HeaderNames) -> Reply:
        limit = self._loop.call_at(ends_at, self._woken.set)
        try:
            await self._woken.wait()
            is_unsent, body, status = self._has_ended and not self._socket, self._body, self._status
            is_broken = body is None or self._has_broken_off
            body = body or Outcome(error=f"no {'whole body' if status else 'answer'} within {round(self._timeout * 1000)} ms")
            kept = names.kept(self._response.headers) if status and self._response and self._response.headers else {}
            return Reply(Outcome(status, body.body, body.base64, body.error, headers=kept), "no" if is_unsent else "perhaps", self._retry_after, is_broken)
        finally:
            limit.cancel()
            self._abort()

    def run(self, connection: HTTPConnection) -> Condition:
        try:
            condition = self._ask(connection)
        except TimeoutError:
            condition = "spent"
        except (OSError, HTTPException, ValueError) as error:
            self._has_broken_off = True
            self._body = Outcome(error=f"{'the answer broke off: ' if self._status else ''}{str(error)[:200] or type(error).__name__}")
            condition = "broken"
        # Each side sets its flag before it reads the other's, so a socket that is shut down is never used again.
        self._has_ended = True
        return "spent" if self._is_aborted else condition

    def end(self) -> None:
        # The program may have ended meanwhile.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._woken.set)

    @property
    def _status(self) -> int | None:
        return self._response.final_status if self._response else None

    def _abort(self) -> None:
        self._is_aborted = True
        if self._socket and not self._has_ended:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def _ask(self, connection: HTTPConnection) -> Condition:
        if connection.sock:
            connection.sock.settimeout(self._timeout)
        else:
            connection.timeout = self._timeout
            connection.connect()
        self._socket = connection.sock
        if self._is_aborted:
            return "spent"
        connection.request(self._method, self._target, self._content.encode() or None, {name: it.encode() for name, it in self._headers.items()})
        # It is made here, so that its status is known even if the rest of its head never comes.
        response = self._response = _FinalResponse(connection.sock, method=self._method)
        vars(connection)["response_class"] = lambda *_, **__: response
        with connection.getresponse():
            self._body = self._read(response)
            return "reusable" if response.isclosed() and not self._body.error else "spent"

    def _read(self, response: HTTPResponse) -> Outcome:
        self._retry_after = _retry_after(response.headers) if "retry-after" in response.headers else 0
        if (response.length or 0) > BODY_BYTES_MAX or len(content := response.read(BODY_BYTES_MAX + 1)) > BODY_BYTES_MAX:
            return _TOO_LARGE
        self._has_broken_off = bool(response.length)
        return Outcome(error="the body broke off") if self._has_broken_off else decoded(response.headers, content)


def _in_lower_case(headers: Mapping[str, str]) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def decoded(headers: Message, content: bytes) -> Outcome:
    """A body as its headers say, or as the bytes that came."""
    for coding in reversed(",".join(headers.get_all("content-encoding", [])).lower().split(",")):
        try:
            content = _inflated(coding.strip(), content)
        except (OSError, EOFError, ValueError, zlib.error):
            return Outcome(body=b64encode(content).decode(), base64=True, error="its Content-Encoding cannot be decoded")
        if len(content) > BODY_BYTES_MAX:
            return _TOO_LARGE
    try:
        text = content.decode(headers.get_content_charset("utf-8")).removeprefix("\ufeff") if content else ""
        return Outcome(body=text) if len(text.encode()) <= BODY_BYTES_MAX else _TOO_LARGE
    except (ValueError, LookupError):
        return Outcome(body=b64encode(content).decode(), base64=True)


def _inflated(coding: str, content: bytes) -> bytes:
    """Up to one byte beyond the limit."""
    if not content or coding in ("", "identity"):
        return content
    if coding in ("gzip", "x-gzip"):
        return gzip.GzipFile(fileobj=io.BytesIO(content)).read(BODY_BYTES_MAX + 1)
    if coding == "deflate":
        inflated = (stream := zlib.decompressobj()).decompress(content, BODY_BYTES_MAX + 1)
        if stream.eof or len(inflated) > BODY_BYTES_MAX:
            return inflated
    raise ValueError(coding)


def _retry_after(headers: Message) -> float:
    """Seconds, or a date. That is on the outside's clock, if the answer has one."""

    def date(name: str) -> datetime | None:
        try:
            return parsedate_to_datetime(headers.get(name, "")).replace(tzinfo=UTC)
        except (ValueError, OverflowError):
            return None

    if (seconds := headers.get("retry-after", "").strip()).isdecimal():
        return float(seconds)
    return max(0, (until - (date("date") or datetime.now(UTC))).total_seconds()) if (until := date("retry-after")) else 0

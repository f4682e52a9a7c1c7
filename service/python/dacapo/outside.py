"""Another system: where it is, and one attempt to call it."""

import asyncio
import gzip
import inspect
import io
import re
import ssl
import zlib
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Literal
from urllib.parse import quote, urlsplit

from . import http1
from .calls import BODY_BYTES_MAX, Outcome, flaw_of_headers
from .connections import Connections, Exchange
from .errors import log
from .events import Event, Frame
from .header_names import KEY_HEADER, HeaderNames
from .key_lifetime import KEY_LIFETIME, flaw_of_lifetime
from .pace import flaw_of_pace

_TOO_LARGE = Outcome(error=f"the body has more bytes than the limit, which is {BODY_BYTES_MAX}")
_CHARSET = re.compile(r';\s*charset\s*=\s*"?([^";\s]*)', re.IGNORECASE)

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
        self._host, self._keeps_connections = http1.host_of(url), keep_connections

    def connections(self) -> Connections:
        """Those of one courier, which closes them."""
        return Connections(self._url, self._tls, are_kept=self._keeps_connections)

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

    async def attempt(self, connections: Connections, call: Event, request: Frame, timeout: float) -> Reply:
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
        try:
            exchange = Exchange(http1.request(request["method"], self._host, target, headers, request.get("body", "").encode()), ends_at)
            await connections.carry_out(exchange)
        except (OSError, RuntimeError, ValueError) as error:
            return Reply(Outcome(error=str(error)), "no")
        return self._reply_of(exchange, timeout)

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

    def _reply_of(self, exchange: Exchange, timeout: float) -> Reply:
        """The status counts, whatever has become of the rest."""
        response, error = exchange.response, exchange.error
        if exchange.is_late:
            body = Outcome(error=f"no {'whole body' if response.status else 'answer'} within {round(timeout * 1000)} ms")
        elif error:
            body = Outcome(error=f"{'the answer broke off: ' if response.status else ''}{str(error)[:200] or type(error).__name__}")
        else:
            body = decoded(response)
        outcome = Outcome(response.status, body.body, body.base64, body.error, headers=self.header_names.kept(response.headers))
        retry_after = _retry_after(response) if "retry-after" in response.headers else 0
        return Reply(outcome, "perhaps" if exchange.may_be_sent else "no", retry_after, is_broken=error is not None)


def _in_lower_case(headers: Mapping[str, str]) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def decoded(response: http1.Response) -> Outcome:
    """A body as its headers say, or as the bytes that came."""
    if (content := response.body) is None:
        return _TOO_LARGE
    for coding in reversed(response.words_in("content-encoding")):
        try:
            content = _inflated(coding, content)
        except (OSError, EOFError, ValueError, zlib.error):
            return Outcome(body=b64encode(content).decode(), base64=True, error="its Content-Encoding cannot be decoded")
        if len(content) > BODY_BYTES_MAX:
            return _TOO_LARGE
    try:
        charset = _CHARSET.search(response.header("content-type"))
        text = content.decode(charset[1] if charset else "utf-8").removeprefix("\ufeff") if content else ""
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


def _retry_after(response: http1.Response) -> float:
    """Seconds, or a date. That is on the outside's clock, if the answer has one."""

    def date(name: str) -> datetime | None:
        try:
            return parsedate_to_datetime(response.header(name)).replace(tzinfo=UTC)
        except (ValueError, OverflowError):
            return None

    if (seconds := response.header("retry-after")).isdecimal():
        return float(seconds)
    return max(0, (until - (date("date") or datetime.now(UTC))).total_seconds()) if (until := date("retry-after")) else 0

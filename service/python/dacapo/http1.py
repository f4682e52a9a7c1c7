"""HTTP/1.1 on an event loop, for calls and look-ups: one request at a time, with no proxy and no redirect.

h11 reads and writes it. Its errors quote headers, which may be secrets, so their texts are never passed on.
`http.client` needs a thread for each request, which costs twice the processor time. Other clients hide how far a response has come.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import cast
from urllib.parse import SplitResult

import h11

# Of a response's headers, and of any other line.
HEAD_BYTES_MAX = 256 << 10

_METHODS_WITH_BODY = ("POST", "PUT", "PATCH")

Request = tuple[h11.Request, h11.Data, h11.EndOfMessage]


@dataclass(slots=True)
class Response:
    """As much of it as has come. It has a status once its head is whole."""

    status: int | None = None
    headers: dict[str, list[str]] = field(default_factory=dict)
    """By their names in lower case."""
    body: bytes | None = None
    """In the end, it is none only if it is too large."""

    def header(self, name: str) -> str:
        return self.headers[name][0] if name in self.headers else ""

    def words_in(self, name: str) -> list[str]:
        """The items of a header that is a list, in lower case."""
        return [word.strip() for word in ",".join(self.headers[name]).lower().split(",")] if name in self.headers else []


def host_of(url: SplitResult) -> str:
    """The header `Host`."""
    name, colon, rest = url.netloc.partition(":")
    return f"{name.encode('idna').decode()}{colon}{rest}".removesuffix(":443" if url.scheme == "https" else ":80")


def request(method: str, host: str, target: str, headers: Mapping[str, str], body: bytes = b"") -> Request:
    """Raises `ValueError` if HTTP cannot carry it."""
    own = {"Host": host}
    if "accept-encoding" not in map(str.lower, headers):
        own["Accept-Encoding"] = "identity"
    if body or method in _METHODS_WITH_BODY:
        own["Content-Length"] = str(len(body))
    fields = [(name.encode(), value.strip(" \t").encode()) for name, value in (*own.items(), *headers.items())]
    try:
        return h11.Request(method=method, target=target, headers=fields), h11.Data(body), h11.EndOfMessage()
    except h11.LocalProtocolError:
        raise ValueError("its method, its path or a header is not valid in HTTP") from None


class Connection(asyncio.Protocol):
    """What has arrived is read also if the other side has reset the connection since. asyncio's streams would lose it."""

    def __init__(self) -> None:
        self.is_reusable = False
        """Whether its last response was read to the end, and nothing has come since."""
        self._http, self._has_ended = h11.Connection(h11.CLIENT, HEAD_BYTES_MAX), False
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None

    async def exchange(self, request: Request, response: Response, body_bytes_max: int) -> None:
        """Fills in the response. Raises `OSError` if that breaks off or is no HTTP."""
        self.is_reusable = False
        message = b"".join(self._http.send(part) or b"" for part in request)
        if not self._has_ended:
            self._transport.write(message)
        try:
            response.body = await self._read(response, body_bytes_max)
        except h11.RemoteProtocolError:
            _, is_at_end = self._http.trailing_data
            raise ConnectionError("the other side has closed the connection" if is_at_end else "the response is no valid HTTP") from None
        unread, _ = self._http.trailing_data
        if self._http.their_state is h11.DONE and not unread and not self._has_ended:
            self._http.start_next_cycle()
            self.is_reusable = True

    def close(self) -> None:
        self.is_reusable = False
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        if self.is_reusable:
            return self.close()
        self._http.receive_data(data)
        self._wake()

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, error: Exception | None) -> None:
        if not self._has_ended:
            self.is_reusable, self._has_ended, self._error = False, True, error
            self._wake()

    async def _read(self, response: Response, body_bytes_max: int) -> bytes | None:
        """Fills in the head, and returns the body unless it is too large. It passes over heads such as 103."""
        body = bytearray()
        while len(body) <= body_bytes_max:
            match self._http.next_event():
                case h11.Response(status_code=status, headers=headers):
                    response.status = status
                    for name, value in headers:
                        response.headers.setdefault(name.decode(), []).append(value.decode("latin-1"))
                case h11.Data(data=data):
                    body += data
                case h11.EndOfMessage():
                    return bytes(body)
                case h11.NEED_DATA:
                    if "transfer-encoding" not in response.headers and int(response.header("content-length") or 0) > body_bytes_max:
                        break
                    await self._more()
                case h11.PAUSED:
                    raise ConnectionError("the other side has switched to another protocol")
        return None

    async def _more(self) -> None:
        if self._error:
            raise ConnectionError(str(self._error) or "the connection is lost")
        if self._has_ended:
            return self._http.receive_data(b"")
        self._waiter = asyncio.get_running_loop().create_future()
        await self._waiter

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)

"""HTTP/1.1 on an event loop, for calls and look-ups: one request at a time, with no proxy and no redirect.

`http.client` needs a thread for each request, which costs twice the processor time. Other clients hide how far a response has come.
"""

import asyncio
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import cast
from urllib.parse import SplitResult

# Of a response's headers, and of any other line.
HEAD_BYTES_MAX = 256 << 10

_STATUS = re.compile(rb"HTTP/1\.(\d) +([1-9]\d\d)(\s|$)")
_LINE_END, _HEAD_END = re.compile(b"\n"), re.compile(rb"(\A|\n)\r?\n")
_FOLD = re.compile(r"\r?\n[ \t]+")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]+)[ \t]*(;|\r?\n)")
_METHODS_WITH_BODY = ("POST", "PUT", "PATCH")


@dataclass(slots=True)
class Response:
    """As much of it as has come."""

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


def request(method: str, host: str, target: str, headers: Mapping[str, str], body: bytes = b"") -> bytes:
    """The caller has checked that no part has a line break."""
    lines = [f"{method} {target} HTTP/1.1", f"Host: {host}"]
    if "accept-encoding" not in map(str.lower, headers):
        lines.append("Accept-Encoding: identity")
    if body or method in _METHODS_WITH_BODY:
        lines.append(f"Content-Length: {len(body)}")
    lines += [f"{name}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", ""]).encode() + body


class Connection(asyncio.Protocol):
    """What has arrived is read also if the other side has reset the connection since. asyncio's streams would lose it."""

    def __init__(self) -> None:
        self.is_reusable = False
        """Whether its last response was read to the end, and nothing has come since."""
        self._buffer, self._has_ended = bytearray(), False
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None

    async def exchange(self, request: bytes, response: Response, body_bytes_max: int) -> None:
        """Fills in the response. Raises `OSError` if that breaks off or is no HTTP."""
        self.is_reusable = False
        if not self._has_ended:
            self._transport.write(request)
        is_kept = await self._read_head(response)
        if request.startswith(b"HEAD ") or response.status in (204, 304):
            response.body = b""
        elif response.words_in("transfer-encoding")[-1:] == ["chunked"]:
            response.body = await self._chunks(body_bytes_max)
        elif (length := _length_of(response)) is not None:
            response.body = await self._exactly(length) if length <= body_bytes_max else None
        else:
            response.body = await self._rest(body_bytes_max)
        self.is_reusable = is_kept and response.body is not None and not self._buffer and not self._has_ended

    def close(self) -> None:
        self.is_reusable = False
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        if self.is_reusable:
            return self.close()
        self._buffer += data
        self._wake()

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, error: Exception | None) -> None:
        if not self._has_ended:
            self.is_reusable, self._has_ended, self._error = False, True, error
            self._wake()

    async def _read_head(self, response: Response) -> bool:
        """Passes over heads such as 103. Returns whether the other side keeps the connection."""
        while True:
            if not (line := _STATUS.match(await self._through(_LINE_END))):
                raise ConnectionError("the response is no HTTP")
            if (status := int(line[2])) >= 200:
                break
            await self._through(_HEAD_END)
        response.status = status
        for header in _FOLD.sub(" ", (await self._through(_HEAD_END)).decode("latin-1")).split("\n"):
            name, colon, value = header.partition(":")
            if colon:
                response.headers.setdefault(name.lower(), []).append(value.strip(" \t\r"))
        wishes = response.words_in("connection")
        return "keep-alive" in wishes if line[1] == b"0" else "close" not in wishes

    async def _chunks(self, bytes_max: int) -> bytes | None:
        body = bytearray()
        while size := _chunk_size(await self._through(_LINE_END)):
            if len(body) + size > bytes_max:
                return None
            body += await self._exactly(size)
            await self._through(_LINE_END)
        try:
            await self._through(_HEAD_END)
        except OSError:
            # Some servers close the connection after the last chunk.
            if not self._has_ended:
                raise
        return bytes(body)

    async def _rest(self, bytes_max: int) -> bytes | None:
        while len(self._buffer) <= bytes_max:
            if self._has_ended and not self._error:
                return self._take(len(self._buffer))
            await self._more()
        return None

    async def _exactly(self, size: int) -> bytes:
        while len(self._buffer) < size:
            await self._more()
        return self._take(size)

    async def _through(self, end: re.Pattern[bytes]) -> bytes:
        while not (found := end.search(self._buffer)):
            if len(self._buffer) > HEAD_BYTES_MAX:
                raise ConnectionError(f"its head or a line has more than {HEAD_BYTES_MAX} bytes")
            await self._more()
        return self._take(found.end())

    def _take(self, size: int) -> bytes:
        taken = bytes(self._buffer[:size])
        del self._buffer[:size]
        return taken

    async def _more(self) -> None:
        if self._has_ended:
            raise ConnectionError(str(self._error or "") or "the other side has closed the connection")
        self._waiter = asyncio.get_running_loop().create_future()
        await self._waiter

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)


def _length_of(response: Response) -> int | None:
    """None if the body ends with the connection."""
    lengths = set(response.words_in("content-length"))
    length = lengths.pop() if len(lengths) == 1 and "transfer-encoding" not in response.headers else ""
    return int(length) if length.isdecimal() and len(length) < 20 else None


def _chunk_size(line: bytes) -> int:
    if not (size := _CHUNK_SIZE.match(line)):
        raise ConnectionError("a chunk has no size")
    return int(size[1], 16)

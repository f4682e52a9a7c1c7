"""The HTTP of customers and of the provider. They share the cores with what is measured, so it does as little as it can."""

import asyncio
import contextlib
import json
import re
from collections import Counter, defaultdict

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
# A path, and the order that it is called for.
Call = tuple[str, str]


class Client:
    """Sends requests to one port of the loopback, over kept connections."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._idle: list[Connection] = []

    async def ask(self, path: str, body: object = None, key: str | None = None) -> bytes:
        """Repeats a request until it succeeds. With a body it is a POST."""
        text = "" if body is None else json.dumps(body)
        lines = [f"{'POST' if text else 'GET'} {path} HTTP/1.1", f"Host: 127.0.0.1:{self._port}", f"Content-Length: {len(text)}"]
        if text:
            lines += ["Content-Type: application/json", "Accept: application/json"]
        if key:
            lines.append(f"Idempotency-Key: {key}")
        while True:
            with contextlib.suppress(OSError, EOFError):
                reader, writer = await self._connection()
                writer.write("\r\n".join([*lines, "", text]).encode())
                head, content = await read_message(reader)
                self._idle.append((reader, writer))
                if int(head.split()[1]) < 300:
                    return content
            await asyncio.sleep(0.05)

    async def _connection(self) -> Connection:
        while self._idle and self._idle[-1][0].at_eof():
            self._idle.pop()[1].close()
        return self._idle.pop() if self._idle else await asyncio.open_connection("127.0.0.1", self._port)


class Provider:
    """Charges, ships and refunds at once. It declines the order `declined`."""

    def __init__(self) -> None:
        self.calls = Counter[Call]()
        self._came = defaultdict[Call, asyncio.Event](asyncio.Event)

    async def called(self, path: str, order: str) -> None:
        await self._came[path, order].wait()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, EOFError, asyncio.CancelledError), contextlib.closing(writer):
            while True:
                head, body = await read_message(reader)
                path, order = head.split()[1], json.loads(body)["order"]
                status = b"402 Declined" if order == "declined" else b"200 OK"
                writer.write(b"HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}" % status)
                self.calls[path, order] += 1
                self._came[path, order].set()


async def read_message(reader: asyncio.StreamReader) -> tuple[str, bytes]:
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    if length := re.search(r"content-length: *(\d+)", head.lower()):
        return head, await reader.readexactly(int(length[1]))
    body = b""
    if "transfer-encoding: chunked" in head.lower():
        while size := int(await reader.readline(), 16):
            body += (await reader.readexactly(size + 2))[:-2]
        await reader.readline()
    return head, body

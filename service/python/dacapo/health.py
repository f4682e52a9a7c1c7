"""Whether an instance does its work, and an HTTP server that tells it, for a service that has none of its own."""

import asyncio
import contextlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus

REQUEST_WITHIN = 10


@dataclass(frozen=True, slots=True)
class Health:
    """It is true if the instance is healthy; `reason` says why it is not."""

    is_healthy: bool
    reason: str | None = None
    failing_timers: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Why the latest tick of these timers has had no effect. That is no reason to restart an instance, so it stays healthy."""

    def __bool__(self) -> bool:
        return self.is_healthy


def response_of(health: Health) -> tuple[int, dict[str, object]]:
    timers: dict[str, object] = {"failing_timers": health.failing_timers} if health.failing_timers else {}
    return (503, {"error": health.reason, **timers}) if health.reason else (200, {"status": "ok", **timers})


async def serve(address: str, health: Callable[[], Health], *, is_shared: bool) -> asyncio.Server:
    """Forked workers share the port, and any of them answers."""
    host, colon, port = address.rpartition(":")
    if not colon or not port.isdecimal() or int(port) > 65535:
        raise ValueError(f"{address!r} is no address to listen at; write one like 0.0.0.0:8080")

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError, ValueError, asyncio.LimitOverrunError):
            async with asyncio.timeout(REQUEST_WITHIN):
                method, target, _ = (await reader.readuntil(b"\r\n\r\n")).split(b" ", 2)
            said: dict[str, object]
            if target.partition(b"?")[0] not in (b"/readyz", b"/healthz", b"/health_check"):
                status, said = 404, {"error": "there is no such route; ask /readyz"}
            else:
                status, said = response_of(health())
            body = json.dumps(said)
            head = f"HTTP/1.1 {status} {HTTPStatus(status).phrase}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
            writer.write(f"{head}\r\nConnection: close\r\n\r\n{'' if method == b'HEAD' else body}".encode())

    return await asyncio.start_server(answer, host.strip("[]") or None, int(port), reuse_port=is_shared)

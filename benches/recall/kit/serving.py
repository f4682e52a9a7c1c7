"""A threaded HTTP server with routes. It starts several times faster than the standard library's."""

import json
import os
import re
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, BinaryIO
from urllib.parse import parse_qsl

# Whether this is the twin without the bug.
FIXED = os.environ.get("FIXED") == "1"


class Request:
    def __init__(self, stream: BinaryIO) -> None:
        """Raises ValueError if the request is cut short."""
        self.method, target, _ = stream.readline().decode().split()
        self.path, _, query = target.partition("?")
        self.query = dict(parse_qsl(query))
        self.headers: dict[str, str] = {}
        while (line := stream.readline().decode()) != "\r\n":
            name, value = line.split(":", 1)
            self.headers[name.lower()] = value.strip()
        length = int(self.headers.get("content-length", 0))
        self.body = stream.read(length)
        if len(self.body) < length:
            raise ValueError("the body is cut short")

    def json(self) -> Any:
        return json.loads(self.body)

    def form(self) -> dict[str, str]:
        return dict(parse_qsl(self.body.decode()))

    def cookie(self, name: str) -> str:
        return dict(parse_qsl(self.headers.get("cookie", "").replace("; ", "&"))).get(name, "")


Response = tuple[int, dict[str, str], str]
Handler = Callable[..., Response]
ROUTES: dict[str, Handler] = {}


def reply(value: object, status: int = 200) -> Response:
    return status, {"Content-Type": "application/json"}, json.dumps(value, default=str)


def page(title: str, *lines: str, status: int = 200) -> Response:
    html = ["<!doctype html>", f"<title>{title}</title>", f"<h1>{title}</h1>", *lines]
    return status, {"Content-Type": "text/html; charset=utf-8"}, "\n".join(html)


def redirect(path: str, cookie: str = "") -> Response:
    return 303, {"Location": path} | ({"Set-Cookie": f"{cookie}; Path=/; HttpOnly; SameSite=Lax"} if cookie else {}), ""


def escape(text: str) -> str:
    return text.replace("&", "&amp;").replace("<", "&lt;")


def token() -> str:
    return os.urandom(12).hex()


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def route(pattern: str) -> Callable[[Handler], Handler]:
    """The handler of `GET /things/*` gets the request, and what each star stands for."""
    return lambda handler: ROUTES.setdefault(pattern.replace("*", "([^/]+)"), handler)


def dispatch(request: Request) -> Response:
    for pattern, handler in ROUTES.items():
        if match := re.fullmatch(pattern, f"{request.method} {request.path}"):
            try:
                return handler(request, *match.groups())
            except Exception as error:  # noqa: BLE001
                print(f"{match[0]}: {error!r}", file=sys.stderr)
                return reply({"error": "internal error"}, 500)
    return reply({"error": "no such route"}, 404)


def answer(peer: socket.socket) -> None:
    with suppress(OSError, ValueError), peer, peer.makefile("rb") as stream:
        status, headers, body = dispatch(Request(stream))
        headers = headers | {"Content-Length": str(len(body.encode())), "Connection": "close"}
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        peer.sendall(f"HTTP/1.1 {status} \r\n{head}\r\n{body}".encode())


def serve(port: int = 8000) -> None:
    with socket.create_server(("", port)) as listener:
        while True:
            with suppress(ConnectionError):
                threading.Thread(target=answer, args=(listener.accept()[0],), daemon=True).start()


def repeat(work: Callable[[], None], seconds: float) -> None:
    while True:
        try:
            work()
        except Exception as error:  # noqa: BLE001
            print(f"{work.__name__}: {error!r}", file=sys.stderr)
        time.sleep(seconds)


def in_background(work: Callable[[], None], seconds: float) -> None:
    threading.Thread(target=repeat, args=(work, seconds), daemon=True).start()

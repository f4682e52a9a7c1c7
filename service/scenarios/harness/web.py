"""HTTP on the loopback: asking a server, and standing in for one."""

import contextlib
import http.client
import http.server
import json
import socket
import time
from dataclasses import dataclass
from decimal import Decimal

from . import PATIENCE, until
from .relay import in_background


def ask(port, method, path, body=None, headers=None):
    """Returns status, body and headers. A body that is a text is sent as it is."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        connection.request(method, path, body if body is None or isinstance(body, str) else json.dumps(body), headers or {})
        answer = connection.getresponse()
        body = answer.read().decode()
        with contextlib.suppress(ValueError):
            body = json.loads(body, parse_float=Decimal)
        return answer.status, body, answer.headers


@dataclass
class Request:
    method: str
    path: str
    headers: http.client.HTTPMessage
    body: bytes
    time: float
    # How many requests for this path came before it.
    earlier: int
    # That of its sender, which tells connections apart.
    port: int


class Server(http.server.ThreadingHTTPServer):
    """`answer` takes a request, and returns the bytes to send before the connection is closed."""

    request_queue_size = 128
    # If so, only an empty answer closes a connection.
    keeps_connections = False

    def __init__(self, answer):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.requests, self.address = answer, [], f"http://127.0.0.1:{self.server_port}"
        in_background(self.serve_forever, 0.05)

    def accepted(self, connection: socket.socket) -> socket.socket:
        """A scenario may replace this, to speak TLS. After an `OSError`, the connection is not served."""
        return connection

    def get_request(self) -> tuple[socket.socket, object]:
        connection, address = super().get_request()
        return self.accepted(connection), address

    def until(self, count):
        return until(lambda: len(self.requests) >= count and self.requests[:], f"{count} requests")

    def close(self):
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionResetError):
            super().handle()

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        earlier = sum(it.path == self.path for it in self.server.requests)
        self.server.requests.append(request := Request(self.command, self.path, self.headers, body, time.time(), earlier, self.client_address[1]))
        with contextlib.suppress(OSError):
            self.wfile.write(answer := self.server.answer(request))
            self.close_connection = not (answer and self.server.keeps_connections)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_CONNECT = do_GET


def reply(status, body=b"", **headers):
    headers = {"content_length": len(body), "connection": "close", **headers}
    lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items() if value is not None)
    return f"HTTP/1.1 {status} Status\r\n{lines}\r\n".encode() + body

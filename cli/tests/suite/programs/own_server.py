"""A shop whose sales lose an update, and a suite that starts it for each case, beside mocks. No hook knows either."""

import http.client
import http.server
import os
import shutil
import socket
import sqlite3
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import closing

GOODS = ["/tea", "/rice"]
Application = Callable[[str, str, str], tuple[int, str]]


def sql(file: str, text: str, *values: object) -> list[tuple[int]]:
    with closing(sqlite3.connect(file, isolation_level=None, timeout=60)) as database:
        return database.execute(text, values).fetchall()


def new_token() -> str:
    return f"{os.urandom(12).hex()}{int(time.time()):08x}"


def is_from_the_future(token: str) -> bool:
    return int(token[-8:], 16) > time.time()


def shop(file: str, notify: Callable[[], object]) -> Application:
    def handle(method: str, path: str, token: str) -> tuple[int, str]:
        if path not in GOODS:
            return 404, "{}"
        rows = sql(file, "select sold from sellers where token = ?", token[::-1])
        if not rows or is_from_the_future(token):
            return 401, "{}"
        if method == "GET":
            return 200, f'{{"sold": {rows[0][0]}}}'
        time.sleep(0.01)
        sql(file, "update sellers set sold = ?", rows[0][0] + 1)
        notify()
        return 200, "{}"

    return handle


def serve(application: Application, host: str = "::1", port: int = 0) -> http.client.HTTPConnection:
    """Returns a connection that is kept alive."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            status, body = application(self.command, self.path, self.headers.get("authorization", ""))
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_GET

    class Server(http.server.ThreadingHTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    server = Server((host, port), Handler)
    threading.Thread(target=server.serve_forever, args=[60], daemon=True).start()
    return http.client.HTTPConnection(host, server.server_port)


def mock() -> http.client.HTTPConnection:
    return serve(lambda *_: (200, "{}"))


def ask(server: http.client.HTTPConnection, method: str, path: str, token: str = "") -> bytes:
    server.request(method, path, headers={"authorization": token})
    return server.getresponse().read()


def case(path: str, start: threading.Barrier) -> None:
    with tempfile.TemporaryDirectory() as folder:
        file, token, mail = shutil.copy("shop.db", folder), new_token(), mock()
        sql(file, "insert into sellers values (?, 3)", token[::-1])
        server = serve(shop(file, lambda: ask(mail, "POST", "/mail")))
        start.wait()
        ask(server, "POST", path, token)
        assert ask(server, "GET", path, token) == b'{"sold": 4}'


sql("shop.db", "create table if not exists sellers (token, sold)")
if sys.argv[1] == "service":
    # The time of a fixture has to include that of a slow start.
    time.sleep(5)
    serve(shop("shop.db", lambda: None), "0.0.0.0", 8000)
    threading.Event().wait()
elif sys.argv[1] == "parallel":
    together = threading.Barrier(len(GOODS))
    cases = [threading.Thread(target=case, args=[path, together]) for path in GOODS]
    for thread in cases:
        thread.start()
    for thread in cases:
        thread.join()
else:
    for good in GOODS:
        case(good, threading.Barrier(1))
    # A job sends mail outside of any request, and a case asks something that is not the shop.
    ask(mock(), "POST", "/mail")
    ask(mock(), "POST", "/stranger")

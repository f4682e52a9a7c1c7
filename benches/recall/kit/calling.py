"""An HTTP client, for the tests and for calls to providers."""

import json
import socket
import time
from typing import Any
from urllib.parse import urlencode


class Answer:
    def __init__(self, peer: socket.socket) -> None:
        with peer.makefile("rb") as stream:
            self.status = int(stream.readline()[9:12])
            self.headers: dict[str, str] = {}
            while (line := stream.readline().decode()) != "\r\n":
                name, value = line.split(":", 1)
                self.headers[name.lower()] = value.strip()
            length = int(self.headers.get("content-length", -1))
            body = stream.read(length)
        if len(body) < length:
            raise ValueError("the body is cut short")
        self.text = body.decode()

    def json(self) -> Any:
        return json.loads(self.text)

    def expect(self, status: int) -> "Answer":
        if self.status != status:
            raise OSError(f"expected {status}, got {self.status}: {self.text}")
        return self


class Client:
    """Keeps one cookie. Every failure of a call is an OSError."""

    def __init__(self, host: str = "localhost:8000", bearer: str = "", timeout: float | None = 5) -> None:
        name, _, port = host.partition(":")
        self.address, self.timeout = (name, int(port or 80)), timeout
        self.headers = {"Host": host, "Connection": "close"} | ({"Authorization": f"Bearer {bearer}"} if bearer else {})

    def request(self, method: str, path: str, body: str, headers: dict[str, str]) -> Answer:
        headers = self.headers | headers | ({} if method == "GET" else {"Content-Length": str(len(body.encode()))})
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        with socket.socket() as peer:
            peer.settimeout(self.timeout)
            peer.connect(self.address)
            peer.sendall(f"{method} {path} HTTP/1.1\r\n{head}\r\n{body}".encode())
            try:
                answer = Answer(peer)
            except ValueError as error:
                raise ConnectionError("no whole response") from error
        if cookie := answer.headers.get("set-cookie"):
            self.headers["Cookie"] = cookie.partition(";")[0]
        return answer

    def get(self, path: str) -> Answer:
        return self.request("GET", path, "", {}).expect(200)

    def send(self, method: str, path: str, value: object, key: str = "") -> Answer:
        headers = {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})
        return self.request(method, path, json.dumps(value), headers)

    def submit(self, path: str, **fields: str) -> Answer:
        return self.request("POST", path, urlencode(fields), {"Content-Type": "application/x-www-form-urlencoded"})

    def wait_for(self, path: str, text: str) -> Answer:
        for _ in range(30):
            if text in (answer := self.get(path)).text:
                return answer
            time.sleep(1)
        raise TimeoutError(f"{path} never had {text}")

"""One run of a recipe: its bus, its service, its database and its provider, and the processor time that they use."""

import contextlib
import json
import os
import random
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, TypeVar

from processes import DIRECT, Server, wait_until

T = TypeVar("T")
Command = Sequence[str | Path]
# A type, a key and data.
NewEvent = tuple[str, str, Any]
# The bus takes 1,024 events at once.
BATCH = 1000
# Idle processes use less of a core than this, for their heartbeats.
IDLE_SHARE = 0.04
NOBODY = 65534


@dataclass(frozen=True)
class Store:
    name: str
    # The address of a database, and its process if that is ours.
    postgres: str | None = None
    pid: int | None = None

    def new_log(self, directory: Path) -> str:
        if not self.postgres:
            return str(directory / "bus.db")
        return f"{self.postgres}{'&' if '?' in self.postgres else '?'}log=recipe_{uuid.uuid4().hex}"

    def processor_seconds(self) -> float:
        if not self.pid:
            return 0
        process = Path(f"/proc/{self.pid}")
        ended = sum(map(int, (process / "stat").read_text().rsplit(")")[-1].split()[13:15])) / os.sysconf("SC_CLK_TCK")
        return ended + sum(processor_seconds(int(child)) for child in (process / f"task/{self.pid}/children").read_text().split())


class Run:
    """A recipe calls `start`, fills the log, and does its work in `cold_and_warm`. Or it calls `check` twice."""

    def __init__(self, bus: Server, store: Store, log: str, directory: Path, variables: dict[str, str]) -> None:
        self.bus, self.store, self.log, self.directory, self.variables = bus, store, log, directory, variables
        self.random = random.Random(1)
        self.times: list[float] = []
        self.is_cut_off = False
        self.service: subprocess.Popen[bytes] | None = None
        self.port = self.position = 0

    def start(self, command: Command) -> None:
        """Starts the service. Its arguments may name variables, such as `{PORT}`."""
        before = self.processor_seconds()
        self.command, self.port = command, free_port()
        self.service = self.spawn(command)
        self.wait_until_idle()
        self.start_seconds = self.processor_seconds() - before

    def stop(self) -> None:
        if self.service:
            self.service.terminate()
            self.service.wait()
            self.service = None

    def cut_off(self) -> None:
        self.is_cut_off = True
        for process in (self.service, self.bus.process):
            if process:
                process.kill()

    def cold_and_warm(self) -> Iterator[str]:
        """Restarts the service, and times the loop's body twice. Cold includes what the log has added to the start."""
        self.wait_until_idle()
        self.stop()
        on_an_empty_log = self.start_seconds
        self.start(self.command)
        for turn, extra in [("cold", max(0, self.start_seconds - on_an_empty_log)), ("warm", 0)]:
            self.position = json.loads(self.bus.ask("/readyz"))["position"]
            before = self.processor_seconds()
            yield turn
            self.wait_until_idle()
            self.times.append(self.processor_seconds() - before + extra)

    def check(self, command: Command, ids: int) -> None:
        """Times a check of the log, which must pass and judge so many ids."""
        self.stop()
        self.wait_until_idle()
        before = self.processor_seconds()
        self.service = self.spawn(command)
        os.waitid(os.P_PID, self.service.pid, os.WEXITED | os.WNOWAIT)
        seconds = self.processor_seconds() - before
        assert self.service.wait() == 0, "the check does not pass"
        assert f" {ids:,} id" in self.output(), f"the check has not judged {ids} ids"
        self.times.append(seconds)

    def publish(self, events: Iterable[NewEvent], source: str = "recipes") -> None:
        batch = [{"id": f"{time.time_ns()}-{number}", "type": type, "key": key, "data": data, "source": source}
                 for number, (type, key, data) in enumerate(events)]
        for first in range(0, len(batch), BATCH):
            self.bus.ask("/v1/events", batch[first : first + BATCH])

    def events(self, type: str, count: int) -> list[Any]:
        """Waits for so many events of a type, since this turn began."""
        events = []
        with DIRECT.open(f"{self.bus.url}/v1/events?follow=true&type={type}&cursor={self.position}") as stream:
            for line in stream:
                if line.startswith(b"data:"):
                    events.append(json.loads(line.removeprefix(b"data:")))
                if len(events) == count:
                    return events
        raise AssertionError(f"only {len(events)} of {count} events {type} have come")

    def ask(self, method: str, path: str, body: Any = None, status: int = 200, headers: dict[str, str] | None = None) -> Any:
        """Asks the service until it is available, demands a status, and returns the response's JSON."""
        content = None if body is None else json.dumps(body).encode()
        headers = {"Idempotency-Key": uuid.uuid4().hex, "Content-Type": "application/json", **(headers or {})}
        while not self.is_cut_off:
            try:
                response = DIRECT.open(urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", content, headers, method=method))
            except urllib.error.HTTPError as error:
                response = error
            except urllib.error.URLError:
                assert self.service and self.service.poll() is None, "the service has ended"
                response = None
            if response and response.status != 503:
                answer = response.read()
                assert response.status == status, f"{method} {path} got {response.status} {answer[:200]}"
                return json.loads(answer or "null")
            time.sleep(0.05)
        raise TimeoutError

    def uneven(self, count: int) -> int:
        """Draws a number below `count`. The lowest tenth gets about half of the draws."""
        return int(count * self.random.random() ** 3)

    def text(self) -> str:
        """Draws a text. Most have a few dozen characters, and some 2,000."""
        return self.random.randbytes(min(1000, int(8 * self.random.paretovariate(1)))).hex()

    def output(self) -> str:
        return (self.directory / "output").read_text()

    def spawn(self, command: Command) -> subprocess.Popen[bytes]:
        assert not self.is_cut_off
        variables = self.variables | {"DACAPO_BUS": self.bus.url, "LOG": self.log, "PORT": str(self.port)}
        with (self.directory / "output").open("w") as output:
            arguments = [it.format_map(variables) if isinstance(it, str) else it for it in command]
            return subprocess.Popen(arguments, cwd=self.directory, env=os.environ | variables, stdout=output, stderr=output)

    def processor_seconds(self) -> float:
        processes = (self.bus.process, self.service)
        return self.store.processor_seconds() + sum(processor_seconds(it.pid) for it in processes if it)

    def wait_until_idle(self) -> None:
        while True:
            before = self.processor_seconds()
            time.sleep(0.1)
            if self.processor_seconds() - before < 0.1 * IDLE_SHARE and not self.has_backlog():
                return

    def has_backlog(self) -> bool:
        """Processes that wait for a slow disk look idle too."""
        services = json.loads(self.bus.ask("/v1/services"))["services"]
        return any(service["pending"] for service in services if service["instances"])


def by_clients(clients: int, work: Callable[[int], T], count: int) -> list[T]:
    """Does the work for each number below `count`, so many at a time."""
    with ThreadPoolExecutor(clients) as pool:
        return list(pool.map(work, range(count)))


def processor_seconds(pid: int) -> float:
    """Reads the clock that `clock_getcpuclockid` names. `/proc` counts only hundredths of a second."""
    try:
        return time.clock_gettime(~pid << 3 | 2)
    except OSError:
        return 0


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextlib.contextmanager
def own_postgres() -> Iterator[Store]:
    """A cluster of the newest server that Debian's packages have installed."""
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not installed:
        raise SystemExit("PostgreSQL is not installed; install the package postgresql, or give --postgres or --only sqlite")
    programs, port = installed[-1].parent, free_port()
    user = NOBODY if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)
        initdb: Command = [programs / "initdb", "-D", data, "-U", "dacapo", "-A", "trust", "-E", "UTF8", "-N"]
        subprocess.run(initdb, user=user, cwd=data, check=True, stdout=subprocess.DEVNULL)
        command: Command = [programs / "postgres", "-D", data, "-k", data, "-h", "127.0.0.1", "-p", str(port)]
        with subprocess.Popen(command, user=user, cwd=data, stderr=subprocess.DEVNULL) as server:
            try:
                wait_until("PostgreSQL is ready", lambda: "ready" in Path(data, "postmaster.pid").read_text())
                yield Store("PostgreSQL", f"postgres://dacapo@127.0.0.1:{port}/postgres", server.pid)
            finally:
                server.terminate()


@contextlib.contextmanager
def provider() -> Iterator[str]:
    """A mock that accepts every call, in the words of Stripe. Yields its address."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            body = b'{"id": "pi_1", "status": "succeeded"}'
            self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    class Provider(ThreadingHTTPServer):
        request_queue_size = 1024

    with Provider(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()

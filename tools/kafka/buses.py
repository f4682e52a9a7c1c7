"""Buses and bridges as processes: what `check` and `measure` share."""

import contextlib
import json
import os
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import IO, Any

PATIENCE_S = 300
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
Event = dict[str, Any]
Process = subprocess.Popen[bytes]


def until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if holds():
                return
        time.sleep(0.05)
    raise TimeoutError(f"waited {PATIENCE_S} s in vain")


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def ask(address: str, path: str, body: bytes | None = None, content_type: str = "application/json") -> Any:
    request = urllib.request.Request(f"http://{address}{path}", body, {"Content-Type": content_type})
    with DIRECT.open(request, timeout=PATIENCE_S) as response:
        return json.load(response)


class Bus(contextlib.ExitStack[None]):
    """A bus on a new store. All that was started for it ends with it."""

    def __init__(self, dacapo: str, brokers: str, name: str = "shop") -> None:
        super().__init__()
        self.dacapo, self.name, self.address = dacapo, name, free_address()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        (self.folder / "kafka.conf").write_text(f"bootstrap.servers={brokers}\nsession.timeout.ms=6000\nheartbeat.interval.ms=1000\n")
        self.serve()

    def serve(self) -> None:
        self.server = self.start(f"serve --db bus.db --listen {self.address}")
        until(lambda: ask(self.address, "/readyz"))

    def start(self, words: str, log: IO[bytes] | None = None) -> Process:
        variables = {"RUST_LOG": "warn"} | os.environ | {"DACAPO_BUS": f"http://{self.address}"}
        command = [self.dacapo, "--json", *words.split()]
        process = subprocess.Popen(command, cwd=self.folder, env=variables, stdout=subprocess.DEVNULL, stderr=log)
        self.callback(kill, process)
        return process

    def bridge(self, words: str, log: IO[bytes] | None = None) -> Process:
        return self.start(f"bridge {words} --bus-name {self.name} --kafka-config kafka.conf", log)

    def publish(self, events: Iterable[Event]) -> None:
        with (self.folder / "events.jsonl").open("w") as file:
            file.writelines(json.dumps(event) + "\n" for event in events)
        assert self.start("publish events.jsonl").wait() == 0

    def position(self) -> int:
        return int(ask(self.address, "/readyz")["position"])

    def events(self) -> list[Event]:
        """The log, without the keys of the bus."""
        events: list[Event] = []
        cursor = 0
        while cursor is not None:
            page = ask(self.address, f"/v1/events?limit=1000&cursor={cursor}")
            events += (event for event in page["events"] if not event["key"].startswith("$"))
            cursor = page["next"]
        return events

    def settle(self, services: int = 1) -> None:
        """Waits until there are so many services, and no event waits for any."""

        def backlogs() -> list[str]:
            with DIRECT.open(f"http://{self.address}/metrics") as page:
                return [line.split()[-1] for line in page.read().decode().splitlines() if line.startswith("dacapo_service_backlog_events")]

        until(lambda: backlogs() == ["0"] * services)


def kill(process: Process) -> None:
    process.kill()
    process.wait()

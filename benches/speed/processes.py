"""Starting a build of Dacapo, asking it, and timing it: what the scripts beside this file share."""

import contextlib
import json
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

PATIENCE_S = 120
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(dacapo: Path, *arguments: object, cwd: Path | None = None) -> Any:
    """Runs a verb to its end, and returns the last object that it printed."""
    done = subprocess.run([dacapo, "--json", *map(str, arguments)], capture_output=True, text=True, cwd=cwd)
    if done.returncode:
        raise SystemExit(f"dacapo {arguments[0]} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return json.loads(done.stdout.splitlines()[-1])


@contextlib.contextmanager
def running(dacapo: Path, *arguments: object) -> Iterator[subprocess.Popen[str]]:
    """A verb that runs until the block ends."""
    command = [str(dacapo), "--json", *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


class Server:
    """A process whose first line names its address in this field."""

    def __init__(self, process: subprocess.Popen[str], field: str) -> None:
        assert process.stdout
        self.process = process
        self.url = json.loads(process.stdout.readline())[field].rstrip("/")
        self.address = self.url.removeprefix("http://")

    def ask(self, path: str, body: Any = None) -> bytes:
        with DIRECT.open(self.url + path, body and json.dumps(body).encode(), PATIENCE_S) as answer:
            return bytes(answer.read())

    def wait_until_idle(self) -> None:
        def ticks() -> int:
            return sum(map(int, Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")")[-1].split()[11:13]))

        def is_idle() -> bool:
            before = ticks()
            time.sleep(0.25)
            return ticks() == before

        wait_until("it is idle", is_idle)

    def peak_mb(self) -> float:
        return peak_mb(self.process)


def peak_mb(process: subprocess.Popen[str]) -> float:
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024


@contextlib.contextmanager
def serving(dacapo: Path, store: Path | str) -> Iterator[Server]:
    """A bus that is ready."""
    with running(dacapo, "serve", "--listen", "127.0.0.1:0", "--db", store) as process:
        bus = Server(process, "bus")
        wait_until("the bus is ready", lambda: process.poll() is not None or bus.ask("/readyz"))
        if process.returncode is not None:
            raise SystemExit(f"dacapo serve failed:\n{process.communicate()[0]}")
        yield bus


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if holds():
                return
        time.sleep(0.005)
    raise SystemExit(f"waited {PATIENCE_S} s in vain until {what}")


def seconds(work: Callable[[], object]) -> float:
    begun = time.perf_counter()
    work()
    return time.perf_counter() - begun


def print_row(*cells: str | float) -> None:
    def shown(cell: str | float) -> str:
        return cell if isinstance(cell, str) else f"{cell:,.0f}" if cell >= 100 else f"{cell:.3g}"

    print("|", " | ".join(map(shown, cells)), "|", flush=True)


def print_head(*cells: str) -> None:
    print_row(*cells)
    print("|---|" + "---:|" * (len(cells) - 1))

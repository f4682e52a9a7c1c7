"""How each system is started, given orders, and asked for its stock. Ports are fixed, since all runs in a network namespace."""

import asyncio
import contextlib
import json
import os
import signal
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path

from web import Client

SAGAS = Path(__file__).resolve().parent / "sagas"
ITEMS, STOCK = [f"item-{n}" for n in range(20)], 10**7
PROVIDER_PORT, WORKER_PORT, BUS_PORT, DATABASE_PORT = 9900, 8100, 7171, 5544
VARIABLES = {
    "PATH": os.environ["PATH"],
    "PORT": str(WORKER_PORT),
    "PROVIDER": f"http://127.0.0.1:{PROVIDER_PORT}",
    "DACAPO_BUS": f"http://127.0.0.1:{BUS_PORT}",
    "DATABASE": f"postgresql://postgres@127.0.0.1:{DATABASE_PORT}/postgres",
    "DO_NOT_TRACK": "1",
    "RESTATE_DISABLE_TELEMETRY": "true",
}

Command = list[str | Path]


class Process:
    """A program with its children."""

    def __init__(self, command: Command, folder: Path) -> None:
        with (folder / "log").open("a") as log:
            variables = VARIABLES | {"HOME": str(folder)}
            self._popen = subprocess.Popen(command, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def processor_ms(self) -> float:
        ticks = sum(int(count) for fields in self._family().values() for count in fields[11:15])
        return ticks * 1000 / os.sysconf("SC_CLK_TCK")

    def stop(self) -> None:
        self._popen.terminate()
        self._popen.wait()

    def kill(self) -> None:
        if self._popen.poll() is None:
            for pid in self._family():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            self._popen.wait()

    def _family(self) -> dict[int, list[str]]:
        """For it and each child, the fields of /proc/PID/stat that follow the name."""
        family = {}
        for stat in (process / "stat" for process in Path("/proc").glob("[0-9]*")):
            with contextlib.suppress(OSError):
                pid, fields = int(stat.parent.name), stat.read_text().rpartition(")")[2].split()
                if self._popen.pid in (pid, int(fields[1])):
                    family[pid] = fields
        return family


class System(contextlib.ExitStack, ABC):
    """A durable server, and one worker with the saga."""

    server: Process
    worker: Process

    def __init__(self, tools: Path, folder: Path) -> None:
        super().__init__()
        self.tools, self.folder, self.python = tools, folder, tools / "venv/bin/python"
        self._routes = Client(WORKER_PORT)

    @abstractmethod
    async def start(self) -> None:
        """Starts both, and stocks the items."""

    @abstractmethod
    async def stock(self) -> int:
        """What is left of all items."""

    async def place(self, order: str, **fields: object) -> None:
        await self._routes.ask(f"/orders/{order}", fields, key=order)

    async def confirm(self, order: str) -> None:
        await self._routes.ask(f"/orders/{order}/confirm", {}, key=order)

    def spawn(self, *command: str | Path) -> Process:
        process = Process(list(command), self.folder)
        self.callback(process.kill)
        return process

    def run(self, *command: str | Path) -> str:
        return subprocess.run(command, cwd=self.folder, env=VARIABLES, check=True, capture_output=True, text=True).stdout


class Dacapo(System):
    def __init__(self, tools: Path, folder: Path, language: str) -> None:
        super().__init__(tools, folder)
        self._binary, self._bus = tools / "dacapo", Client(BUS_PORT)
        flags = ["--listen", f"127.0.0.1:{WORKER_PORT}", "--outside", f"provider={VARIABLES['PROVIDER']}", "--state", "sqlite:state.db"]
        commands: dict[str, Command] = {
            "rust": [tools / "order-saga"],
            "lua": [self._binary, "service", SAGAS / "on_dacapo.lua", *flags],
            "typescript": ["node", tools / "clients/typescript/dist/examples/on_dacapo.js"],
            "python": ["env", f"PYTHONPATH={tools}/clients/python", self.python, SAGAS / "on_dacapo.py"],
        }
        for client in ("typescript", "python"):
            commands[f"{client}-kept"] = ["env", "KEEP_CONNECTIONS=1", *commands[client]]
        self._command = commands[language]

    async def start(self) -> None:
        self.server = self.spawn(self._binary, "serve", "--db", "bus.db")
        await self._bus.ask("/v1/events", [stocked(item, item, STOCK) for item in ITEMS])
        self.worker = self.spawn(*self._command)

    async def stock(self) -> int:
        total, cursor = 0, 0
        while events := json.loads(await self._bus.ask(f"/v1/events?type=Stocked,Reserved&limit=1000&cursor={cursor}"))["events"]:
            total += sum(event["data"]["n"] for event in events)
            cursor = events[-1]["position"]
        return total

    async def age(self, item: str, events: int) -> None:
        """Gives an item a past, which the worker folds and is not delivered."""
        self.worker.stop()
        types: Command = [self._binary, "types", "orders", "--bus", VARIABLES["DACAPO_BUS"]]
        while any(service["instances"] for service in json.loads(await self._bus.ask("/v1/services"))["services"]):
            await asyncio.sleep(0.2)
        self.run(*types, "--give-up", "Stocked")
        for first in range(0, events, 1000):
            await self._bus.ask("/v1/events", [stocked(f"past-{n:09}", item, 0) for n in range(first, min(first + 1000, events))])
        self.run(*types, "--add", "Stocked")
        self.worker = self.spawn(*self._command)


class Restate(System):
    async def start(self) -> None:
        server = next(self.tools.glob("npm/node_modules/@restatedev/restate-server-linux-*/bin/restate-server"))
        flags = "--bind-ip 127.0.0.1 --advertised-host 127.0.0.1 --listen-mode tcp --log-filter warn --default-num-partitions 4"
        self.server = self.spawn(server, *flags.split())
        self.worker = self.spawn(self.python, SAGAS / "on_restate.py")
        self._routes, admin = Client(8080), Client(9070)
        await admin.ask("/deployments", {"uri": f"http://127.0.0.1:{WORKER_PORT}"})
        await asyncio.gather(*(self._routes.ask(f"/stock/{item}/add", STOCK, key="first") for item in ITEMS))

    async def stock(self) -> int:
        return sum([int(await self._routes.ask(f"/stock/{item}/add", 0)) for item in ITEMS])

    async def place(self, order: str, **fields: object) -> None:
        await self._routes.ask(f"/orders/{order}/run/send", fields)

    async def confirm(self, order: str) -> None:
        await self._routes.ask(f"/orders/{order}/confirm/send", {})


class Dbos(System):
    async def start(self) -> None:
        programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        as_postgres = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        self.run("chown", "postgres", self.folder)
        self.run(*as_postgres, programs / "initdb", "--no-sync", "--auth=trust", "--encoding=UTF8", "data")
        self.server = self.spawn(*as_postgres, programs / "postgres", "-D", "data", "-p", str(DATABASE_PORT), "-h", "127.0.0.1", "-k", "")
        while subprocess.run([programs / "pg_isready", "--quiet", "--dbname", VARIABLES["DATABASE"]]).returncode:
            await asyncio.sleep(0.2)
        rows = ", ".join(f"('{item}', {STOCK})" for item in ITEMS)
        self._sql(f"CREATE TABLE stock (item text PRIMARY KEY, n int); INSERT INTO stock VALUES {rows}")
        self.worker = self.spawn(self.python, SAGAS / "on_dbos.py")

    async def stock(self) -> int:
        return int(self._sql("SELECT sum(n) FROM stock"))

    def _sql(self, statements: str) -> str:
        return self.run("psql", "-XAtq", VARIABLES["DATABASE"], "-c", statements)


def stocked(id: str, item: str, count: int) -> dict[str, object]:
    return {"id": id, "source": "warehouse", "type": "Stocked", "key": item, "data": {"n": count}}

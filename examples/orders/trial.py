"""Tries the order service for real: under `kill -9`, a provider that is down, a forgetting and a restore.

usage: trial.py [--kills N] [--outage SECONDS] COMMAND…, with `dacapo` in the PATH. COMMAND starts one instance.
"""

import argparse
import collections
import contextlib
import itertools
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from http.client import HTTPException
from pathlib import Path
from typing import Any

STATUSES = {"OrderPlaced": "placed", "PaymentBegun": "charging", "OrderPaid": "paid", "OrderCancelled": "cancelled"}
INSTANCES = ("one", "two")
PATIENCE = 180


def until(flaw: Callable[[], object]) -> None:
    """Waits until a function finds nothing wrong."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            found = flaw()
        except (OSError, HTTPException) as error:
            found = error
        if not found:
            return
        if time.monotonic() > end:
            print(f"failed: {found}")
            sys.exit(1)
        time.sleep(0.1)


class Shop:
    """A bus, a provider and two instances, with their files in a folder of their own."""

    def __init__(self, command: list[str], stack: contextlib.ExitStack) -> None:
        self.stack, self.folder = stack, Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.ports = {name: self.reserve_port() for name in ("bus", "provider", *INSTANCES)}
        self.commands = dict.fromkeys(INSTANCES, command) | {
            "bus": ["dacapo", "serve", "--db", f"{self.folder}/bus.db", "--listen", f"127.0.0.1:{self.ports['bus']}"],
            "provider": [sys.executable, str(Path(__file__).with_name("provider.py"))],
        }
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.draw, self.opener = random.Random(1), urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def reserve_port(self) -> int:
        """The socket does not listen. It keeps others from getting the port while its program is down."""
        holder = self.stack.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return int(holder.getsockname()[1])

    def url(self, name: str) -> str:
        return f"http://127.0.0.1:{self.ports[name]}"

    def start(self, name: str) -> None:
        own = {"HOST": "127.0.0.1", "PORT": str(self.ports[name]), "DATABASE": f"{self.folder}/{name}.db"}
        variables = os.environ | own | {"DACAPO_BUS": self.url("bus"), "PAYMENTS": self.url("provider"), "PAY_WITHIN": "4"}
        self.processes[name] = self.stack.enter_context(subprocess.Popen(self.commands[name], env=variables, stdout=sys.stderr))
        self.stack.callback(self.processes[name].kill)

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.processes[name].wait()

    def dacapo(self, *words: str) -> str:
        return subprocess.run(["dacapo", *words], cwd=self.folder, check=True, stdout=subprocess.PIPE, text=True).stdout

    def ask(self, name: str, path: str, method: str = "GET", body: object = None) -> Any:
        content = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url(name) + path, content, {"Idempotency-Key": "first"}, method=method)
        with self.opener.open(request, timeout=PATIENCE) as answer:
            return json.load(answer)

    def insist(self, method: str, path: str, body: object = None) -> None:
        """Repeats a request at any instance, until it is accepted or declined."""

        def attempt() -> None:
            try:
                self.ask(self.draw.choice(INSTANCES), path, method, body)
            except urllib.error.HTTPError as error:
                if (method, error.code) != ("POST", 409):
                    raise

        until(attempt)

    def place(self, n: int) -> None:
        self.insist("PUT", f"/orders/{n}", {"pence": 1 + n * 997 % 6000, "customer": str(n % 7), "name": f"Customer No. {n % 7}"})

    def pay(self, n: int) -> None:
        self.insist("POST", f"/orders/{n}/pay")

    def logged(self) -> dict[str, dict[str, Any]]:
        """The rows that the log makes, by their keys."""
        rows: dict[str, dict[str, Any]] = {}
        cursor = 0
        while cursor is not None:
            page = self.ask("bus", f"/v1/events?limit=1000&cursor={cursor}&type={','.join(STATUSES)}")
            for event in page["events"]:
                rows.setdefault(event["key"], event["data"]).update(key=event["key"], status=STATUSES[event["type"]])
            cursor = page["next"]
        return rows

    def flaw(self) -> str | None:
        rows, charges = self.logged(), collections.Counter(self.ask("provider", "/charges"))
        for key in rows.keys() | charges.keys():
            if ((status := rows.get(key, {}).get("status")), charges[key]) not in (("paid", 1), ("cancelled", 0)):
                return f"{key} is {status}, with {charges[key]} charges"
        for name in INSTANCES:
            if {row["key"]: row for row in self.ask(name, "/orders")} != rows:
                return f"the table of {name} differs from the log"
        parked = self.ask("bus", "/v1/events?type=$Parked")["events"]
        return f"a key was parked: {parked[0]}" if parked else None

    def files_with(self, text: bytes) -> list[Path]:
        return [file for name in INSTANCES for file in self.folder.glob(f"{name}.db*") if text in file.read_bytes()]


def try_out(shop: Shop, kills: int, outage: float) -> str:
    numbers = itertools.count()

    def trade(seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.1)
            shop.place(n := next(numbers))
            if n % 5:
                shop.pay(n)

    for name in shop.commands:
        shop.start(name)
    for n in itertools.islice(numbers, 7):
        shop.place(n)
    for victim in itertools.islice(itertools.cycle([*INSTANCES, "bus"]), kills):
        trade(shop.draw.uniform(0.5, 2))
        shop.kill(victim)
        shop.start(victim)
    shop.kill("provider")
    trade(outage)
    shop.start("provider")
    until(shop.flaw)

    # The backup lacks a payment, ten orders and the forgetting.
    shop.place(late := next(numbers))
    shop.dacapo("backup", "--bus", shop.url("bus"), "--output", "backup.db")
    shop.pay(late)
    for n in itertools.islice(numbers, 10):
        shop.place(n)
    until(lambda: not shop.files_with(b"Customer No. 3") and "no table has the name")
    shop.dacapo("forget", "customer-3", "--bus", shop.url("bus"))
    until(lambda: shop.flaw() or shop.files_with(b"Customer No. 3"))

    # One instance lives through the restore, and one starts after it.
    shop.kill("bus")
    shop.kill("two")
    shop.dacapo("restore", "backup.db", "--db", "bus.db")
    shop.start("bus")
    shop.start("two")
    trade(2)
    until(lambda: shop.flaw() or shop.files_with(b"Customer No. 3"))
    counts = collections.Counter(row["status"] for row in shop.logged().values())
    return f"{counts['paid']} orders are charged once and {counts['cancelled']} cancelled; nothing was parked; both tables equal the log"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--outage", type=float, default=60)
    parser.add_argument("command", nargs="+")
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        print(try_out(Shop(arguments.command, stack), arguments.kills, arguments.outage))

"""Tries the bank's accounts service in each language on a real bus: how fast it is, and what `kill -9` does to the money.

usage: bank.py DACAPO CLIENTS [--transfers N] [--kills N], where CLIENTS is the folder of build-clients. This Python needs
h11, websockets, starlette and uvicorn. DACAPO must be a release build: with debug assertions the bus checks its whole backlog
after each message, which takes minutes here.
"""

import argparse
import asyncio
import contextlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
ACCOUNTS = 1000
DECISIONS = ["AcceptedTransaction", "RejectedTransaction"]


class Bank:
    """A bus in a folder of its own, with accounts that are open and hold money."""

    def __init__(self, dacapo: str, stack: contextlib.ExitStack) -> None:
        self.dacapo, self.stack, self.folder = dacapo, stack, stack.enter_context(tempfile.TemporaryDirectory())
        self.variables = os.environ | {"HOST": "127.0.0.1", "PORT": "0", "PYTHONPATH": str(HERE / "python")}
        self.variables["DACAPO_BUS"] = self.address = self.serve("serve", "--db", "bus.db")["bus"]

    def start(self, *command: str) -> "subprocess.Popen[bytes]":
        process = self.stack.enter_context(subprocess.Popen(command, cwd=self.folder, env=self.variables, stdout=subprocess.PIPE))
        self.stack.callback(process.kill)
        return process

    def serve(self, *words: str) -> dict[str, str]:
        output = self.start(self.dacapo, *words, "--json", "--listen", "127.0.0.1:0").stdout
        assert output
        return dict(json.loads(output.readline()))

    def publish(self, events: Iterator[tuple[str, str, object]]) -> None:
        lines = "\n".join(json.dumps({"type": type, "key": key, "data": data}) for type, key, data in events)
        subprocess.run([self.dacapo, "publish"], input=lines.encode(), env=self.variables, check=True, capture_output=True)

    def open_accounts(self, count: int) -> None:
        self.publish(("AccountCreated", f"acc-a{n}", {"user": "ann", "account": f"a{n}", "name": "main"}) for n in range(count))
        self.publish(("ConfirmedCredit", f"acc-a{n}", {"why": "deposit", "pence": 1000}) for n in range(count))

    async def decided(self, count: int) -> float:
        """Waits for so many decisions, and returns the seconds from the first to the last."""
        from dacapo import Bus

        times: list[int] = []
        async with asyncio.timeout(600), Bus(self.address) as bus, contextlib.aclosing(bus.follow(types=DECISIONS)) as decisions:
            while len(times) < count:
                times.append((await anext(decisions)).time)
        return (times[-1] - times[0]) / 1e6


def order(draw: random.Random, accounts: int, pence_max: int) -> dict[str, object]:
    sender, recipient = draw.sample(range(accounts), 2)
    return {"from": f"a{sender}", "to": f"a{recipient}", "pence": draw.randint(1, pence_max)}


def speed(bank: Bank, service: list[str], transfers: int) -> str:
    draw = random.Random(1)
    bank.open_accounts(ACCOUNTS)
    bank.publish(("PendingTransaction", f"trans-t{n}", order(draw, ACCOUNTS, 9)) for n in range(transfers))
    bank.start(*service)
    return f"{transfers / asyncio.run(bank.decided(transfers)):,.0f} transfers a second"


def kills(bank: Bank, service: list[str], count: int) -> str:
    draw, orders = random.Random(1), 0
    bank.open_accounts(4)
    bank.serve("service", "bank:users", "--instance", "own")
    transactions = bank.serve("service", "bank:transactions", "--instance", "own")["http"]
    instances = [bank.start(*service), bank.start(*service)]
    for kill in range(count):
        end = time.monotonic() + draw.uniform(0.2, 1)
        while time.monotonic() < end:
            body = json.dumps(order(draw, 4, 900) | {"id": f"t{(orders := orders + 1)}"}).encode()
            headers = {"Content-Type": "application/json", "Idempotency-Key": f"t{orders}"}
            urllib.request.urlopen(urllib.request.Request(f"{transactions}/transactions", body, headers)).close()
            time.sleep(0.01)
        instances[kill % 2].kill()
        instances[kill % 2] = bank.start(*service)
    asyncio.run(bank.decided(orders))
    for instance in instances:
        instance.kill()
    audit = f"demo --bus {bank.address} --customers 0 --time 1s --page 127.0.0.1:0 --service-port 0"
    said = subprocess.run([bank.dacapo, *audit.split()], cwd=bank.folder, check=True, stdout=subprocess.PIPE, text=True).stdout
    return f"{count} kills during {orders} orders; {said[said.index('audit'):].splitlines()[0]}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dacapo", type=os.path.abspath)
    parser.add_argument("clients", type=os.path.abspath)
    parser.add_argument("--transfers", type=int, default=10_000)
    parser.add_argument("--kills", type=int, default=50)
    arguments = parser.parse_args()
    sys.path.insert(0, str(HERE / "python"))
    services = {
        "Python": [sys.executable, str(HERE / "python/examples/accounts.py")],
        "TypeScript": ["node", f"{arguments.clients}/typescript/dist/examples/accounts.js"],
    }
    rust = [arguments.dacapo, "service", "bank:accounts"]
    for trial, count, tried in ((speed, arguments.transfers, {"Rust": rust} | services), (kills, arguments.kills, services)):
        for language, service in tried.items() if count else ():
            with contextlib.ExitStack() as stack:
                print(f"{language}: {trial(Bank(arguments.dacapo, stack), service, count)}", flush=True)


if __name__ == "__main__":
    main()

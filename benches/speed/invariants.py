#!/usr/bin/env python3
"""Measures what invariants cost, in processor seconds, for each binary in turn.

invariants.py check BINARY...      a cold `dacapo check` of a shop's 500,000 events
invariants.py campaign BINARY...   100 seeds of the template, without and with five folds that take every event
"""

import json
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

TURNS = 3
ORDERS = 100_000
ADDRESS = "127.0.0.1:7175"

SHOP = """
local function order(event) return event.data.order end
bus:workflow("order", { begins = "Placed", ends = "Shipped", next = { Placed = "Paid" }, within = 3600 })
bus:workflow("reservation", { by = order, begins = "Reserved", ends = "Packed", within = 3600 })
bus:invariant("stock", { start = { held = 0 }, on = {
  Reserved = function(shelf, event) shelf.held = shelf.held + event.data.count end,
  Packed = function(shelf, event) shelf.held = shelf.held - event.data.count assert(shelf.held >= 0) end } })
bus:invariant("paid_in_full", { within = 3600, at_rest = function(state) assert(state.due == 0) end, on = {
  Placed = function(state, event) state.due = event.data.cents end,
  Paid = function(state, event) state.due = state.due - event.data.cents end } })
bus:invariant("shipped_once", { on = { Shipped = function(state) assert(not state.was) state.was = true end } })
"""

FOLDS = """
for n = 1, 5 do
  local function add(state, event) state.sum = state.sum + event.data.count assert(state.sum > 0) end
  bus:invariant("fold_" .. n, { start = { sum = 0 }, on = { Added = add, Taken = add } })
end
"""


def seconds(folder: Path, *command: str) -> float:
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return float(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before)


def events() -> Iterator[str]:
    for number in range(ORDERS):
        order, shelf = f"order-{number}", f"shelf-{number % 500}"
        data = {"order": order, "count": 1 + number % 3, "cents": 100 + number % 900, "customer": number % 7000}
        for name, key in [("Placed", order), ("Reserved", shelf), ("Paid", order), ("Packed", shelf), ("Shipped", order)]:
            yield json.dumps({"id": f"{name}-{number}", "type": name, "key": key, "data": data}) + "\n"


def check(folder: Path, binaries: list[str]) -> None:
    (folder / "invariants.lua").write_text(SHOP)
    (folder / "events.jsonl").write_text("".join(events()))
    serve = [binaries[0], "serve", "--db", "bus.db", "--listen", ADDRESS]
    with subprocess.Popen(serve, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as bus:
        try:
            assert bus.stdout and bus.stdout.readline(), "the bus has not started"
            seconds(folder, binaries[0], "publish", "events.jsonl", "--bus", f"http://{ADDRESS}")
        finally:
            bus.terminate()
    times: dict[str, list[float]] = {binary: [] for binary in binaries}
    for binary in binaries * TURNS:
        shutil.rmtree(folder / ".dacapo", ignore_errors=True)
        times[binary].append(seconds(folder, binary, "check", "invariants.lua", "--db", "bus.db"))
    for binary, turns in times.items():
        print(f"{binary}: {statistics.median(turns):.1f} s, from {min(turns):.1f} to {max(turns):.1f}")


def campaign(folder: Path, binaries: list[str]) -> None:
    seconds(folder, binaries[0], "new", "service", "shop", "--language", "lua")
    for binary in binaries:
        times: dict[str, list[float]] = {"": [], FOLDS: []}
        for rules in [*times] * TURNS:
            (folder / "shop/invariants.lua").write_text(rules)
            times[rules].append(seconds(folder / "shop", binary, "sim", "--jobs", "1"))
        without, with_folds = (statistics.median(turns) for turns in times.values())
        print(f"{binary}: {without:.2f} s without, {with_folds:.2f} s with; {with_folds / without:.2f} times")


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[1] not in ("check", "campaign"):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch:
        measure = check if sys.argv[1] == "check" else campaign
        measure(Path(scratch), [str(Path(binary).resolve()) for binary in sys.argv[2:]])

"""Does with the client what lines of JSON say. `service/scenarios.py` drives it, and its twin in TypeScript."""

import asyncio
import dataclasses
import os
import ssl
import sys
from typing import Any

from dacapo import Bus, BusError, Event, NewEvent, Service, Step, exact

Line = dict[str, Any]

SETTINGS: Line = exact.loads(sys.argv[1])
TLS = ssl.create_default_context(cafile=SETTINGS["ca"]) if "ca" in SETTINGS else None
OPTIONS: Line = {"tls": TLS, "timeout": SETTINGS.get("timeout", 30)}

accounts = Service("accounts", int, instance=SETTINGS.get("instance"), rebuild=SETTINGS.get("rebuild", False), **OPTIONS)
bus = accounts if "instance" in SETTINGS else Bus(source="puppet", **OPTIONS)
failures: dict[str, int] = {}


def say(**line: object) -> None:
    print(exact.dumps(line), flush=True)


@accounts.fold("Deposited", "Withdrawn")
def add(balance: int, event: Event) -> int:
    if SETTINGS.get("rebuild"):
        say(folds=event.id)
    return balance + int(event.data) * (1 if event.type == "Deposited" else -1)


async def withdraw(order: Line, step: Step[int]) -> None:
    is_covered = await step.state(order["from"]) >= order["amount"]
    is_allowed = "unless" not in order or await step.state(order["unless"]) == 0
    if "sleep" in order:
        say(sleeps=order["from"])
        await asyncio.sleep(order["sleep"])
    step.emit("Withdrawn" if is_covered and is_allowed else "Declined", order["from"], order["amount"])


@accounts.on("Ordered")
async def ordered(event: Event, step: Step[int]) -> None:
    say(handles=event.id)
    failures[event.id] = failures.get(event.id, 0) + 1
    if failures[event.id] <= event.data.get("fail", 0):
        raise ValueError("not yet")
    await withdraw(event.data, step)


@accounts.on("Echo")
def echo(event: Event, step: Step[int]) -> None:
    step.emit("Echoed", event.key, event.data)


async def do(line: Line) -> object:
    match line["do"]:
        case "publish":
            receipts = await bus.publish(*(NewEvent(**event) for event in line["events"]), guards=line.get("guards"))
        case "decide":
            receipts = await accounts.decide(lambda step: withdraw(line, step), id=line.get("id"))
        case "state":
            return await accounts.state(line["key"])
        case "read":
            history = await bus.read(line["key"], after=line.get("after", 0), types=line.get("types", ()))
            return [[dataclasses.asdict(event) for event in history.events], history.version]
        case "query":
            return [event.id async for event in bus.query(key=line.get("key"), types=line.get("types", ()), order=line["order"])]
        case _:
            async for event in bus.follow(types=line["types"], live=line["live"]):
                say(follows=event.id)
            return None
    return [[receipt.position, receipt.version, receipt.is_duplicate] for receipt in receipts]


async def answer(line: Line) -> None:
    try:
        say(n=line["n"], result=await do(line))
    except BusError as error:
        say(n=line["n"], error=type(error).__name__, reason=getattr(error, "reason", None), head=getattr(error, "head", None))


async def listen() -> None:
    reader = asyncio.StreamReader(limit=1 << 24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    async with asyncio.TaskGroup() as tasks:
        async for line in reader:
            tasks.create_task(answer(exact.loads(line)))


async def main() -> None:
    if bus is not accounts:
        async with bus:
            return await listen()
    listening = asyncio.create_task(listen())
    try:
        await accounts.run()
    except BusError as error:
        say(ends=getattr(error, "reason", None))
        os._exit(77)
    listening.cancel()


asyncio.run(main())

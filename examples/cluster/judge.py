"""Publishes, reads from every bus, has the standby promoted, and compares all that it was told with the log in the end."""

import asyncio
import contextlib
import json
import os
import random
import subprocess
import urllib.request
from http.client import HTTPException

from antithesis.assertions import always, sometimes  # type: ignore[import-untyped]
from failover import fail_over, insist

from dacapo import Bus, Event, NewEvent

OPERATIONS, SECONDS = int(os.environ["DACAPO_OPERATIONS"]), int(os.environ["DACAPO_SECONDS"])
PUBLISHERS = 3
draw = random.Random(os.environ["DACAPO_SEED"])
token = str(insist("db", "select token from secret"))

# The position and the id of each event that a bus has acknowledged, and of each that it has shown.
acknowledged: set[tuple[int, str]] = set()
shown: set[tuple[int, str]] = set()


def say(process: int, kind: str, f: str, value: object) -> None:
    print(json.dumps({"process": process, "type": kind, "f": f, "value": value}))


def connected() -> Bus:
    return Bus(token=token, timeout=600)


async def publish(number: int) -> None:
    async with connected() as bus:
        for n in range(number, OPERATIONS, PUBLISHERS):
            say(number, "invoke", "add", n)
            (receipt,) = await bus.publish(NewEvent("Added", f"key-{number}", n, id=f"added-{n}"))
            acknowledged.add((receipt.position, f"added-{n}"))
            say(number, "ok", "add", n)
            await asyncio.sleep(SECONDS * PUBLISHERS / OPERATIONS)


async def watch(address: str) -> None:
    def look() -> None:
        request = urllib.request.Request(f"{address}/v1/events?order=desc&limit=4", headers={"Authorization": f"Bearer {token}"})
        with contextlib.suppress(OSError, HTTPException), urllib.request.urlopen(request, timeout=2) as answer:
            shown.update((event["position"], event["id"]) for event in json.load(answer)["events"])

    while True:
        await asyncio.to_thread(look)
        await asyncio.sleep(0.3)


async def operate() -> None:
    if promotes := draw.random() < 0.8:
        await asyncio.sleep(draw.uniform(0.1, 0.7) * SECONDS)
        await asyncio.to_thread(fail_over, draw)
    sometimes(promotes, "the standby is promoted", {})


async def final_log() -> list[Event]:
    """The log, when the consumer has answered as many events as were added."""
    log: list[Event] = []
    async with connected() as bus:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(45), contextlib.aclosing(bus.follow(types=["Counted"])) as counts:
                for _ in range(OPERATIONS):
                    await anext(counts)
        await asyncio.sleep(1)
        log += [event async for event in bus.follow(live=False)]
    return log


async def main() -> None:
    watchers = [asyncio.create_task(watch(address)) for address in os.environ["DACAPO_BUS"].split(",")]
    await asyncio.gather(operate(), asyncio.sleep(SECONDS), *map(publish, range(PUBLISHERS)))
    for watcher in watchers:
        watcher.cancel()
    told = set(shown)
    say(0, "invoke", "read", None)
    log = await final_log()
    say(0, "ok", "read", [event.data for event in log if event.type == "Added"])

    there = {(event.position, event.id) for event in log}
    always(acknowledged <= there, "what is acknowledged stays in its place", {"lost": sorted(acknowledged - there)})
    always(told <= there, "what is shown stays in its place", {"lost": sorted(told - there)})
    for number in range(PUBLISHERS):
        sent = [f"added-{n}" for n in range(number, OPERATIONS, PUBLISHERS)]
        added = [event.id for event in log if event.key == f"key-{number}"]
        counted = [event.data for event in log if event.key == f"count-of-key-{number}"]
        always(added == sent, "each event is in the log once and in order", {"log": added})
        always(counted == sent, "each event is consumed once and in order", {"consumed": counted})
    verify = ["dacapo", "verify", "--store", os.environ["DACAPO_STORE"]]
    verified = await asyncio.to_thread(subprocess.run, verify, capture_output=True, text=True)
    always(verified.returncode == 0, "the chain verifies", {"said": str(verified.stdout) + str(verified.stderr)})


asyncio.run(main())

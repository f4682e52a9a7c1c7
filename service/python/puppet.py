"""The puppet in Python. See service/scenarios/README.md."""

import asyncio
import contextlib
import dataclasses
import hashlib
import logging
import os
import ssl
import sys
import threading
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from dacapo import Appended, Bus, BusError, Change, Declined, Event, Fixture, Forgotten, NewEvent, Outcome, Request, Service, Step, Tick, Unanswered, exact

Line = dict[str, Any]

SETTINGS: Line = exact.loads(sys.argv[-1])
HAS_ROUTES = "--fastapi" in sys.argv
TLS = ssl.create_default_context(cafile=SETTINGS["ca"]) if "ca" in SETTINGS else None
OPTIONS: Line = {"tls": TLS, "timeout": SETTINGS.get("timeout", 30), "numbers": "decimal" if "numbers" in SETTINGS else "native"}

accounts: Service[Line] = Service(
    SETTINGS.get("name", "accounts"),
    lambda: {"balance": 0, "name": ""} | ({"hash": hashlib.sha256()} if "uncopyable" in SETTINGS else {}),
    health_at=f"127.0.0.1:{SETTINGS['port']}" if "port" in SETTINGS and not HAS_ROUTES else None,
    **{name: SETTINGS[name] for name in ("instance", "start", "rebuild", "handling_max", "retry_parked", "retired") if name in SETTINGS},
    secrets=["iban"],
    **OPTIONS,
)
bus = accounts if "instance" in SETTINGS else Bus(source="puppet", **OPTIONS)
home = threading.local()
detached: list[asyncio.Task[None]] = []


def say(**line: object) -> None:
    print(exact.dumps(line) + "\n", end="", flush=True)


class Unprintable(Exception):
    def __repr__(self) -> str:
        raise self

    __str__ = __repr__


ENDS = {
    "error": lambda: ValueError("it fails"),
    "cancelled": asyncio.CancelledError,
    "time-out": TimeoutError,
    "base": BaseException,
    "generator exit": GeneratorExit,
    "stop iteration": StopIteration,
    "group": lambda: BaseExceptionGroup("both", [asyncio.CancelledError(), ValueError()]),
    "declined": lambda: Declined("no"),
    "unprintable": Unprintable,
    "half a character": lambda: ValueError("\ud83d"),
    "long": lambda: ValueError("é" * (3 << 20)),
    "no data": object,
    "no number": lambda: float("nan"),
    "half a character in data": lambda: "\ud83d",
    "cancels itself": None,
}


async def end(name: str, step: Step[Line]) -> None:
    if not (make := ENDS[name]):
        asyncio.current_task().cancel()
        await asyncio.Event().wait()
    if isinstance(made := make(), BaseException):
        raise made
    step.emit("Made", "k", made)


@accounts.fold("Deposited", "Withdrawn", "Paid", "Signed", *SETTINGS.get("folds", ()))
def fold(account: Line, event: Event) -> Line:
    if "says_folds" in SETTINGS:
        say(folds=event.key, event={name: getattr(event, name) for name in event.__slots__})
    amount = event.data.get("amount", 0) * (-1 if event.type == "Withdrawn" else 1)
    folded = account if "in_place" in SETTINGS else dict(account)
    folded.update(balance=account["balance"] + amount, name=event.data.get("name", account["name"]))
    return folded


async def wait(gate: str, how: str | None) -> None:
    say(gate="enters", is_at_home=getattr(home, "loop", None) is asyncio.get_running_loop())
    while not os.path.exists(gate):
        try:
            time.sleep(0.02) if how == "blocking" else await asyncio.sleep(0.02)
        except asyncio.CancelledError:
            say(is_cancelled=True)
            if how != "stubborn":
                raise
    say(gate="leaves")


def numbered_keys(count: int) -> list[str]:
    return [f"k-{n}" for n in range(count)]


async def state_total(order: Line, step: Step[Line]) -> None:
    read = accounts.state_unguarded if "unguarded" in order else step.state
    keys = [f"k-{(await read(order['account']))['balance']}"] if "follows" in order else numbered_keys(order["totals"])
    if "together" in order:
        states = await (step if order["together"] == "step" else accounts).states(keys)
    else:
        states = [await read(key) for key in keys]
    say(total=(total := sum(it["balance"] for it in states)))
    match order.get("tells"):
        case "refusal":
            raise Declined(str(total))
        case "error":
            raise ValueError(total)
        case None:
            step.emit("Stated", "statements", {"balance": total})


async def states_of(line: Line) -> object:
    try:
        states = await accounts.states(line["keys"])
    except Unanswered as error:
        return str(error)
    if "gate" in line:
        await wait(line["gate"], None)
    return [[it["balance"], it["name"]] for it in states]


async def emit_after(seconds: float, step: Step[Line]) -> None:
    await asyncio.sleep(seconds)
    step.emit("Made", "late")


async def carry_out(order: Line, step: Step[Line]) -> None:
    if order.get("detached"):
        return detached.append(asyncio.create_task(carry_out(order | {"detached": False}, step)))
    if "races" in order:
        contenders = [asyncio.create_task(it) for it in (emit_after(order["races"], step), asyncio.sleep(0))]
        detached.extend(contenders)
        await asyncio.wait(contenders, return_when=asyncio.FIRST_COMPLETED)
    if order.get("spoils"):
        (await step.state(order["account"]))["balance"] = -1
    if "totals" in order or "follows" in order:
        return await state_total(order, step)
    account, data = await (accounts.state_unguarded if "unguarded" in order else step.state)(order["account"]), {"amount": order["amount"]}
    if "counts" in order:
        return step.emit("Stated", "statements", {"events": len((await accounts.read(order["account"])).events)})
    if "renews" in order:
        if order["renews"] == "events":
            await accounts.read(order["account"])
        return step.schedule("Echo", order["account"], {"balance": account["balance"]}, after=86_400)
    if "needs" in order and (await step.state(order["needs"]))["balance"] == 0:
        raise ValueError("not yet")
    is_allowed = "unless" not in order or (await step.state(order["unless"]))["balance"] == 0
    if "unless_by_service" in order:
        is_allowed = (await accounts.state(order["unless_by_service"]))["balance"] == 0
    if "pause" in order:
        say(pauses=order["pause"])
        await asyncio.sleep(order["pause"])
    if "gate" in order:
        await wait(order["gate"], order.get("how"))
    if "greet" in order:
        step.emit("Greeted", "letters", {"name": account["name"]})
    elif is_allowed and account["balance"] >= order["amount"]:
        step.emit("Withdrawn", order["account"], data)
    elif order.get("otherwise") != "nothing":
        step.emit("Declined", order["account"], data)
        if order.get("otherwise") == "refuse":
            raise Declined(f"{account['name']} has {account['balance']}".strip())
    if "end" in order:
        await end(order["end"], step)


@accounts.on("Ordered")
async def ordered(event: Event, step: Step[Line]) -> None:
    say(handles=event.data["amount"])
    await carry_out(event.data, step)


@accounts.on("Paid")
async def paid(event: Event, step: Step[Line]) -> None:
    step.emit("Stated", "statements", {"balance": (await step.state_at_event())["balance"]})


@accounts.on("Echo")
def echo(event: Event, step: Step[Line]) -> None:
    step.emit("Echoed", event.key, event.data)


@accounts.on("Told")
def told(event: Event, step: Step[Line]) -> None:
    for it in event.data["emit"]:
        step.emit(it["type"], it["key"], "x" * it["size"] if "size" in it else it["data"])
    for call in map(dict, event.data["calls"]):
        step.call(call.pop("to", "mail"), event.key, answer="Answered", **call)
    for timer in event.data.get("timers", ()):
        if "cancel" in timer:
            step.cancel(event.key, timer["cancel"])
        else:
            step.schedule(key=event.key, **timer)


@accounts.on("Answered")
def answered(event: Event, step: Step[Line]) -> None:
    outcome = Outcome.of(event)
    step.emit("Heard", event.key, {"status": outcome.status, "body": outcome.body, "effect": outcome.effect})


async def sweep(tick: Tick, step: Step[Line]) -> None:
    if (await step.state("stopped"))["balance"] > 0:
        raise ValueError("the clock is stopped")
    step.emit("Ticked", "clock", {"time": tick.time})
    if "outside" in SETTINGS:
        step.call("mail", "clock", "/swept", answer="Answered")


def form(event: Event) -> Line:
    if "pounds" in event.data:
        event.data["amount"] = event.data.get("amount", 0) + event.data["pounds"] * 100
    if "amount" not in event.data:
        raise ValueError("`amount` is missing")
    return event.data


async def slip(name: str) -> object:
    logging.getLogger("dacapo").filters = [lambda record: say(warns=name, text=record.getMessage())]
    service, steps = Service(name, int), []

    def change_data(step: Step[int]) -> None:
        data = {}
        for data["n"] in (1, 2):
            step.emit("Made", name, data)

    match name:
        case "empty key":
            return len([it async for it in bus.query(key="")])
        case "one type":
            return len([it async for it in bus.query(types="Slipped")])
        case "followers":
            streams = [bus.follow(types=["Slipped"]) for _ in range(17)]
            return len(await asyncio.gather(*map(anext, streams)))
    async with service:
        match name:
            case "changed data":
                await service.decide(change_data)
            case "copied event":
                for fields in [{"type": "Made", "key": name, "data": {"n": 1}}] * 2:
                    await service.publish(NewEvent(**fields))
            case "late emit":
                await service.decide(steps.append)
                steps[0].emit("Made", name, {"n": 1})
    return [it.data["n"] for it in (await bus.read(name)).events]


def word_for(change: Change) -> str:
    if isinstance(change, Appended):
        return change.event.id
    return f"forgotten {change.persons[0]}" if isinstance(change, Forgotten) else "replaced"


async def take(change: Change) -> None:
    data = change.event.data if isinstance(change, Appended) else {}
    if "fails_until" in data and not os.path.exists(data["fails_until"]):
        raise ValueError("the database is away")
    if "gate" in data:
        await wait(data["gate"], None)
    say(change=word_for(change), data=data)
    checkpoints.append(change.checkpoint)


async def keep(line: Line) -> Line:
    async def decision(step: Step[Line]) -> Line:
        await carry_out(line["order"], step)
        return await step.state(line["order"]["account"])

    request = Request(**line["request"]) if "request" in line else None
    it = await accounts.decide(decision, id=line["id"], keep=True, request=request)
    return {"kept": it.result if it.has_result else "none", "events": len(it.receipts), "position": it.position, "is_repeat": it.is_repeat}


async def do(line: Line) -> object:
    match line["do"]:
        case "publish":
            receipts = await bus.publish(*(NewEvent(**event) for event in line["events"]), guards=line.get("guards"))
        case "decide":
            receipts = await accounts.decide(lambda step: carry_out(line["order"], step), id=line["id"], **line.get("trace", {}))
        case "keep":
            return await keep(line)
        case "emit":
            await (Fixture(accounts) if line["in_fixture"] else accounts).decide(lambda step: [step.emit(**it) for it in line["events"]])
            return None
        case "reached":
            return await table.reached(line.get("position"), timeout=line["timeout"])
        case "state":
            return {name: it for name, it in (await accounts.state(line["key"])).items() if name != "hash"}
        case "states":
            return await states_of(line)
        case "total":
            return sum(it["balance"] for it in await accounts.states(numbered_keys(line["count"])))
        case "start" | "stop":
            return await getattr(accounts, line["do"])()
        case "slip":
            return await slip(line["slip"])
        case "read":
            history = await bus.read(line["key"], after=line.get("after", 0), types=line.get("types", ()))
            return [[dataclasses.asdict(event) for event in history.events], history.version]
        case "query":
            return [event.id async for event in bus.query(key=line.get("key"), types=line.get("types", ()), order=line["order"])]
        case "follow":
            async for event in bus.follow(types=line["types"], live=line["live"]):
                say(follows=event.id)
            return None
        case _:
            async for it in bus.changes(types=line["types"], after=line["after"]):
                say(change=word_for(it), place=it.checkpoint)
            return None
    return [[receipt.position, receipt.version, receipt.is_duplicate] for receipt in receipts]


async def answer(line: Line) -> None:
    try:
        say(n=line["n"], result=await do(line))
    except BusError as error:
        say(n=line["n"], error=type(error).__name__, reason=getattr(error, "reason", getattr(error, "head", None)))
    except Exception as error:
        say(n=line["n"], error="Declined" if isinstance(error, Declined) else "Failed", reason=str(error))


async def listen() -> None:
    reader = asyncio.StreamReader(limit=1 << 24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    async with asyncio.TaskGroup() as tasks:
        async for line in reader:
            tasks.create_task(answer(exact.loads(line)))


async def main() -> None:
    home.loop = asyncio.get_running_loop()
    if bus is not accounts or "by_hand" in SETTINGS:
        async with bus:
            return await listen()
    listening = asyncio.create_task(listen())
    try:
        await accounts.run()
    except BusError as error:
        print(error, file=sys.stderr)
        os._exit(77)
    listening.cancel()


def serve_routes() -> None:
    import fastapi

    from dacapo import health
    from dacapo.fastapi import attach, serve

    async def name_caller(request: fastapi.Request) -> None:
        request.state.caller = request.headers.get("caller")

    def json(body: object, status: int = 200) -> fastapi.Response:
        return fastapi.Response(exact.dumps(body), status)

    @contextlib.asynccontextmanager
    async def lifespan(_: object) -> AsyncIterator[None]:
        home.loop = asyncio.get_running_loop()
        yield

    app = fastapi.FastAPI(dependencies=[fastapi.Depends(name_caller)], lifespan=lifespan)
    app.add_exception_handler(Exception, lambda _, error: json({"error": str(error)}, 500))
    attach(app, accounts)

    @app.post("/decide")
    async def decide(step: Step[Line], request: fastapi.Request) -> None:
        await carry_out(exact.loads(await request.body()), step)

    @app.get("/state/{key}")
    async def state(key: str) -> fastapi.Response:
        return json(await do({"do": "state", "key": key}))

    @app.get("/healthz")
    @app.get("/health_check")
    async def check_health() -> fastapi.Response:
        status, body = health.response_of(accounts.health())
        return json(body, status)

    @app.get("/total/{count}")
    async def total(count: int) -> fastapi.Response:
        return json({"total": await do({"do": "total", "count": count})})

    try:
        serve(app, port=SETTINGS["port"], log_level="warning")
    except BusError:
        sys.exit(77)


async def credentials() -> dict[str, str]:
    return {"Authorization": Path(SETTINGS["credentials"]).read_text().removeprefix("Authorization: ")}


if "outside" in SETTINGS:
    headers: Any = credentials if "credentials" in SETTINGS else {"Authorization": "Bearer sesame"}
    names = "rate", "at_once", "key_lifetime", "key_header", "response_headers", "keep_connections"
    options = {name: SETTINGS[name] for name in names if name in SETTINGS}
    if "outside_ca" in SETTINGS:
        options["tls"] = ssl.create_default_context(cafile=SETTINGS["outside_ca"])
    accounts.outside("mail", SETTINGS["outside"], headers=headers, hold_unauthorized=SETTINGS.get("hold"), **options)
if "personal" in SETTINGS:
    accounts.personal("Signed", ["name"], about="user")
if "timer" in SETTINGS:
    accounts.every(SETTINGS["timer"], "sweep")(sweep)
for version in SETTINGS.get("versions", ()):
    accounts.on(version)(lambda event, step: step.call("mail", event.key, "/placed", answer="Answered"))
if "read_model" in SETTINGS:
    checkpoints = [""]
    table = accounts.read_model("table", types=["Deposited", "Signed"], checkpoint=lambda: checkpoints[-1], take=take, behind_max=SETTINGS["read_model"])
if "forms" in SETTINGS:
    accounts.form("Deposited", "Ordered")(form)

if "describe" in SETTINGS:
    lacks = ["embedded", "decide", "demands"] if HAS_ROUTES else ["routes", "demands"]
    say(lacks=lacks, adapter=HAS_ROUTES, ends=list(ENDS), amounts=["0.10", "0.20", "5", "33.333333333333333333333"])
elif HAS_ROUTES and "instance" in SETTINGS:
    serve_routes()
elif "forks" in SETTINGS:
    os.fork()
    asyncio.run(accounts.run())
else:
    asyncio.run(main())

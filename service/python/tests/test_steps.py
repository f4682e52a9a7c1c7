"""Runs of steps: what they share, when they are whole, and how campaigns compare them. No bus is needed."""

import asyncio
import collections
import contextvars
import enum
import functools
import hashlib
import itertools
import logging
import os
import random
import secrets
import sqlite3
import subprocess
import sys
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from random import randint
from time import time_ns
from types import MappingProxyType
from typing import NamedTuple
from unittest.mock import patch

import msgspec
import pydantic
import uvloop

from dacapo import BusError, Declined, Event, Fixture, NewEvent, Service, Step, calls, copies, side_tasks, step_report, workers
from dacapo.client import Page
from dacapo.copies import Uncopyable, copied
from dacapo.events import new_id
from dacapo.reads import Reads


class Size(enum.Enum):
    SMALL = 1


class Place(NamedTuple):
    shelf: object


@dataclass(frozen=True, slots=True)
class Line:
    item: object


@dataclass
class Cart:
    lines: list = field(default_factory=list)


class Price(pydantic.BaseModel, frozen=True):
    pence: object


class Customer(pydantic.BaseModel):
    tags: list[str] = []
    _notes: list[str] = pydantic.PrivateAttr(default_factory=list)


class Parcel(msgspec.Struct, frozen=True):
    content: object


class Stamped(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    at: datetime = pydantic.Field(default_factory=datetime.now)
    seconds: float = pydantic.Field(default_factory=time.time)
    luck: float = pydantic.Field(default_factory=random.random)


class Status:
    def __init__(self, name):
        self.name = name


OPEN, EMPTY_CART = Status("open"), Cart()
PLANS = {"basic": Status("basic")}
Status.paid = Status("paid")


class Log:
    """A service whose cache reads from a list."""

    def __init__(self, initial, fold):
        self.service, self.events = Service("shop", initial), []
        self.service.fold("Added")(fold)
        client = self.client = self.service._bus_client
        client.running, client._pid = asyncio.get_running_loop().create_future(), os.getpid()
        client.page, client.catch_up, client.repeated = self.page, self.end, lambda attempt: attempt()

    async def page(self, key, after, _):
        await asyncio.sleep(0)
        events = [it for it in self.events if it.key == key]
        return Page(events[after:], len(events), False, len(self.events))

    async def end(self):
        return len(self.events)

    def add(self, key, data):
        version = sum(it.key == key for it in self.events) + 1
        self.events.append(event := Event(len(self.events) + 1, "id", "Added", key, version, "id", 0, "test", data, None, {"from": "web"}))
        self.client.states.offer(event, version - 1)
        return event

    async def decide(self, decision):
        return await self.client.decisions.step(Reads(self.client.states, {}))._take(decision)

    async def handle(self, handler, event):
        self.client.definition.handlers[event.type] = handler
        return await self.client._run(event, Reads(self.client.states, {}))


def added(state, event):
    state["lines"].append(event.data)
    return state


class Copies(unittest.TestCase):
    def test_a_change_to_a_copy_does_not_reach_the_original(self):
        holders = {
            "dict": (lambda it: {"a": {1: it}}, lambda it: it["a"][1]),
            "tuple": (lambda it: (1, Place(it)), lambda it: it[1].shelf),
            "frozen dataclass": (Line, lambda it: it.item),
            "dataclass": (Cart, lambda it: it.lines),
            "frozen model": (lambda it: Price(pence=it), lambda it: it.pence),
            "model": (lambda it: Customer(tags=it), lambda it: it.tags),
            "private attribute": (lambda _: Customer(), lambda it: it._notes),
            "struct": (Parcel, lambda it: it.content),
            "view": (lambda it: MappingProxyType({"a": it}), lambda it: it["a"]),
            "defaultdict": (lambda it: collections.defaultdict(lambda: [], a=it), lambda it: it["a"]),
            "deque": (lambda it: collections.deque([it], maxlen=2), lambda it: it[0]),
            "subclass": (lambda it: collections.UserDict(a=it), lambda it: it["a"]),
        }
        for name, (make, part_of) in holders.items():
            with self.subTest(name):
                copy = copied(original := make([]))
                self.assertEqual((type(copy), copy), (type(original), original))
                part_of(copy).append("changed")
                self.assertEqual(part_of(original), [])
                part_of(copied(table := [make([]) for _ in range(100)])[7]).append("changed")
                self.assertEqual(part_of(table[7]), [])

    def test_a_table_of_flat_records_is_copied_whole(self):
        class Stock(pydantic.BaseModel):
            count: int = 0

        for make, change in [
            (lambda n: {"count": n}, dict.clear),
            (lambda n: [n], list.clear),
            (Cart, lambda it: setattr(it, "lines", None)),
            (lambda n: Stock(count=n), lambda it: setattr(it, "count", -1)),
        ]:
            for table in (dict, collections.OrderedDict):
                copy = copied(original := [table((n, make(n)) for n in range(100))])
                self.assertEqual(copy, original)
                change(copy[0][7])
                self.assertEqual(original[0][7], make(7))

    def test_an_immutable_state_is_its_own_copy(self):
        parts = 1, "a", Decimal("0.10"), Size.SMALL, object(), Place(1), Line((1,)), Price(pence=1), Parcel(1), frozenset({(1, 2)}), len, added
        for state in (*parts, parts, MappingProxyType({"a": parts})):
            self.assertIs(copied(state), state)

    def test_a_constant_that_is_compared_by_identity_stays_itself(self):
        for constant in (OPEN, PLANS["basic"], Status.paid):
            copy = copied(original := [constant, *(Status(n) for n in range(100))])
            self.assertTrue(copy[0] is constant and copy[1] is not original[1])

    def test_a_constant_that_can_change_is_copied_with_a_warning(self):
        with self.assertLogs("dacapo") as logged:
            copied(EMPTY_CART).lines.append("tea")
        self.assertEqual(EMPTY_CART, Cart())
        self.assertIn("the constant EMPTY_CART", logged.output[0])

    def test_the_immutable_parts_of_the_state_before_are_not_looked_into(self):
        state, parts = tuple(Line((n,)) for n in range(1000)), {}
        copied(state, parts)
        with patch.object(copies._Copier, "instance", autospec=True, side_effect=copies._Copier.instance) as looks:
            for later in (state, grown := (*state, Line(0)), Line(grown)):
                self.assertIs(copied(later, parts), later)
        self.assertEqual(looks.call_count, 2)

    def test_parts_that_are_one_object_stay_one(self):
        state = {"by_id": {1: (cart := Cart())}, "latest": cart, "counts": (counts := {}), "view": MappingProxyType(counts)}
        cart.lines.append(state)
        copy = copied(state)
        counts["a"] = 1
        self.assertTrue(copy["by_id"][1] is copy["latest"] is not cart and copy["latest"].lines[0] is copy and not copy["view"])

    def test_nothing_is_shared_that_leads_to_the_original(self):
        lines = []
        for part in (lines.append, lambda: lines, hashlib.sha256(), (it for it in lines)):
            self.assertRaises(Uncopyable, copied, {"lines": lines, "part": part})
        with (lock := threading.Lock()):
            self.assertFalse(copied([lock])[0].locked())


class Isolation(unittest.IsolatedAsyncioTestCase):
    async def test_no_read_gives_the_cached_state(self):
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)
        for extra in (dict, lambda: {"hash": hashlib.sha256()}):
            log = Log(lambda: {"lines": [], **extra()}, added)
            service, event = log.service, log.add("a", {"n": 1})

            async def handler(_, step):
                states = [await step.state("a"), await step.state_at_event(), await service.state("a"), await service.state_unguarded("a")]
                for state in [*states, *await step.states(["a", "a"]), *await service.states(["a"])]:
                    self.assertEqual(state["lines"].pop().pop("n"), 1)

            for _ in range(2):
                await log.handle(handler, event)

    async def test_a_fold_in_place_does_not_change_a_state_that_a_run_holds(self):
        log = Log(lambda: {"lines": []}, added)

        async def decision(step):
            held, shared = await step.state("a"), await step.state_without_copy("a")
            log.add("a", 1)
            self.assertEqual((held, shared, step._read), ({"lines": []}, {"lines": [1]}, {"a": 0}))

        await log.decide(decision)

    async def test_constants_of_the_application_and_events_are_not_shared(self):
        empty, default = {"lines": []}, {"tags": []}

        def fold(state, event):
            event.data["tags"].append(event.attributes.pop("from", "nowhere"))
            return added(state, event)

        log = Log(lambda: empty, fold)
        log.client.definition.forms["Added"] = lambda event: default
        events, fixture = [log.add("a", None), log.add("b", None)], Fixture(log.service)
        fixture.given(*(NewEvent("Added", it.key, attributes=it.attributes) for it in events))
        for states in (await log.service.states(["a", "b"]), fixture.states(["a", "b"]), fixture.states(["a", "b"])):
            self.assertEqual(states, [{"lines": [{"tags": ["web"]}]}] * 2)
        self.assertEqual((empty, default, events[0].attributes), ({"lines": []}, {"tags": []}, {"from": "web"}))


class PendingWork(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.fixture, self.tasks, self.gate = Fixture(Service("shop", int)), [], threading.Event()
        self.addCleanup(self.gate.set)

    def start(self, coroutine):
        self.tasks.append(asyncio.create_task(coroutine))
        return self.tasks[-1]

    def ways_to_emit_later(self, seconds):
        """Each takes a function that emits, and has it called after so many seconds, or at the test's end."""
        loop, current = asyncio.get_running_loop(), contextvars.ContextVar("emit")
        busy_pool = ThreadPoolExecutor(1)

        async def later(emit):
            await asyncio.sleep(seconds)
            (emit or current.get())()

        def blocked(emit):
            self.gate.wait(seconds)
            emit()

        def in_context(emit):
            token = current.set(emit)
            self.start(later(None))
            current.reset(token)

        return {
            "task": lambda emit: self.start(later(emit)),
            "task of a task": lambda emit: self.start(asyncio.wait_for(later(emit), 1000)),
            "context variable": in_context,
            "timer": lambda emit: loop.call_later(seconds, emit),
            "callback of a task": lambda emit: self.start(asyncio.sleep(seconds)).add_done_callback(lambda _: emit()),
            "thread": lambda emit: threading.Thread(target=blocked, args=[emit]).start(),
            "pool": lambda emit: loop.run_in_executor(None, blocked, emit),
            "queue of a pool": lambda emit: (busy_pool.submit(self.gate.wait, seconds), busy_pool.submit(emit)),
        }

    async def confirm(self, start):
        def decision(step):
            start(lambda: step.emit("Reserved", "order"))
            step.emit("Confirmed", "order")

        return sorted(it.type for it in await self.fixture.decide(decision))

    async def test_a_step_waits_for_work_that_emits_soon(self):
        for name, start in self.ways_to_emit_later(0.02).items():
            with self.subTest(name), patch.object(side_tasks, "WAIT_MAX", 1000):
                self.assertEqual(await self.confirm(start), ["Confirmed", "Reserved"])

    def test_it_does_so_on_uvloop_too(self):
        uvloop.run(self.test_a_step_waits_for_work_that_emits_soon())

    async def test_a_step_fails_whole_if_work_can_still_emit(self):
        for name, start in self.ways_to_emit_later(1000).items():
            with self.subTest(name), patch.object(side_tasks, "WAIT_MAX", 0.002), self.assertRaisesRegex(RuntimeError, "await that work or cancel it"):
                await self.confirm(start)
        self.gate.set()
        self.assertEqual(self.fixture.events, [])

    async def test_a_step_fails_with_work_that_fails_before_it_emits(self):
        async def fail(emit):
            await asyncio.sleep(0.01)
            emit(1 // 0)

        with patch.object(side_tasks, "WAIT_MAX", 1000), self.assertRaises(ZeroDivisionError):
            await self.confirm(lambda emit: self.start(fail(emit)))

    async def test_a_step_waits_neither_for_losers_nor_for_work_without_a_hold_of_it(self):
        async def slow(step):
            await asyncio.sleep(1000)

        async def slow_children(step):
            await asyncio.gather(slow(step), asyncio.to_thread(lambda: self.gate.wait() and step))

        async def shielded(step):
            async with asyncio.timeout(0.001):
                await asyncio.shield(self.start(slow(step)))

        async def first_completed(step):
            for it in asyncio.as_completed([self.start(slow(step)), asyncio.sleep(0)]):
                return await it

        async def background(step):
            self.tasks.append(step)
            self.start(slow(None))
            asyncio.get_running_loop().call_later(1000, print)
            threading.Thread(target=self.gate.wait).start()

        async def cancelled(step):
            self.start(slow(step)).cancel()

        async def late_race(step):
            await asyncio.sleep(0.001)
            await asyncio.wait([self.start(slow(step)), self.start(asyncio.sleep(0))], return_when=asyncio.FIRST_COMPLETED)

        async def in_group(step):
            async with asyncio.TaskGroup() as group:
                group.create_task(late_race(step))

        for name, race in {
            "race": lambda step: asyncio.wait([self.start(slow_children(step)), self.start(asyncio.sleep(0.01))], return_when=asyncio.FIRST_COMPLETED),
            "race of a child": lambda step: self.start(late_race(step)),
            "race of a gathered child": lambda step: asyncio.gather(late_race(step), first_completed(step)),
            "race of a grandchild": lambda step: asyncio.wait([self.start(in_group(step))]),
            "wait": lambda step: asyncio.wait([self.start(slow(step))], timeout=0.001),
            "wait_for": lambda step: asyncio.wait_for(asyncio.shield(self.start(slow(step))), 0.001),
            "thread": lambda step: asyncio.wait_for(asyncio.to_thread(lambda: self.gate.wait() and step), 0.01),
            "timeout": shielded,
            "as_completed": first_completed,
            "background": background,
            "cancelled": cancelled,
        }.items():

            async def decision(step):
                try:
                    await race(step)
                except TimeoutError:
                    pass
                step.emit("Confirmed", "order")

            with self.subTest(name), patch.object(side_tasks, "WAIT_MAX", 0):
                self.assertEqual(len(await self.fixture.decide(decision)), 1)
        self.gate.set()

    async def test_an_older_worker_that_emits_at_once_is_part_of_the_step(self):
        async def work():
            while True:
                (await jobs.get())()

        jobs = asyncio.Queue()
        self.start(work())
        self.assertEqual(await self.confirm(jobs.put_nowait), ["Confirmed", "Reserved"])

    async def test_a_step_that_was_only_kept_refuses_a_late_event(self):
        await self.fixture.decide(self.tasks.append)
        with self.assertLogs("dacapo"), self.assertRaisesRegex(BusError, "Taken of late is not published"):
            self.tasks[0].emit("Taken", "late")


class SecondRuns(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.log, self.lines = Log(lambda: {"lines": []}, added), []
        self.enterContext(patch.object(step_report, "PATH", "campaign"))
        self.enterContext(patch.object(step_report, "_write", self.lines.append))
        self.enterContext(patch("dacapo.second_runs.ONE_IN", 1))

    def differences(self):
        found = [line["difference"] for line in self.lines if "difference" in line]
        self.lines.clear()
        return found

    async def emit(self, data):
        async def decision(step):
            await asyncio.gather(step.state("a"), step.state("b"))
            logging.getLogger("shop").debug("placing")
            step.emit("Placed", "order-1", data())

        return await self.log.decide(decision)

    async def test_a_counter_is_reported_with_its_line_and_the_last_run_counts(self):
        step = await self.emit(functools.partial(next, itertools.count(1)))
        [found] = self.differences()
        self.assertEqual((found["first"], found["second"]), ("emitted Placed of order-1 with 1", "emitted Placed of order-1 with 2"))
        self.assertEqual((found["stack"][0]["function"], [it.data for it in step._events]), ("decision", [2]))

    async def test_what_a_run_leaves_behind_is_reported_also_beside_a_clock_or_an_id(self):
        for chance in (int, time.time, uuid.uuid4, datetime.now, lambda: secrets.token_urlsafe(8), lambda: uuid.uuid4().hex[:6], Stamped):
            numbers, taken, stock = itertools.count(1), [], {"tea": 3}
            for name, leftover in {
                "counter": lambda: f"INV-{next(numbers):04}",
                "list": lambda: taken.append("tea") or taken,
                "dictionary": lambda: stock.update(tea=stock["tea"] - 1) or stock,
            }.items():
                with self.subTest(name, chance=chance):
                    await self.emit(lambda: {"chance": chance(), "left": leftover()})
                    self.assertEqual(len(self.differences()), 1)

    async def test_a_report_shows_the_counter_and_not_a_time_before_it(self):
        numbers = itertools.count(1)
        await self.emit(lambda: [datetime.now(), "x" * 500, next(numbers)])
        self.assertEqual([(it["first"][-3:], it["second"][-3:]) for it in self.differences()], [(",1]", ",2]")])

    async def test_a_step_that_skips_what_it_has_seen_is_reported(self):
        seen = set()

        def decision(step):
            data = [uuid.uuid4(), time.time()]
            if "order-1" not in seen:
                seen.add("order-1")
                step.emit("Placed", "order-1", [*data, datetime.now()])

        await self.log.decide(decision)
        self.assertEqual([it["second"] for it in self.differences()], ["emitted nothing more"])

    async def test_results_and_refusals_are_compared_by_value(self):
        numbers = itertools.count(1)

        def refuse(_):
            raise Declined(f"only {next(numbers)} left")

        await self.log.decide(lambda _: [Cart([b"body"]), threading.Lock()])
        await self.log.decide(lambda _: ["x" * 500, next(numbers)])
        with self.assertRaisesRegex(Declined, "only 4"):
            await self.log.decide(refuse)
        returned, raised = self.differences()
        self.assertRegex(returned["second"], r'^returned \["x+…x+",2\]$')
        self.assertEqual(raised["first"], "raised Declined: only 3 left (409)")

    async def test_chance_and_warm_caches_are_not_reported(self):
        sequence, began, codes = itertools.count(), time.monotonic(), set()

        def unused_code():
            while (code := secrets.token_hex(3)) in codes:
                pass
            codes.add(code)
            return code

        def short_ordered_id(counts=collections.Counter()):
            counts[now := time.time_ns() // 10**6] += 1
            return f"t{now % 16**7:07x}{counts[now]}"

        for chance in (
            unused_code,
            short_ordered_id,
            time.time,
            lambda: time_ns() // 1000 % 1_000_000,
            lambda: round((time.monotonic() - began) * 1000),
            lambda: asyncio.get_running_loop().time(),
            lambda: datetime.now(UTC).microsecond,
            lambda: uuid.uuid4().hex[:4],
            new_id,
            lambda: time_ns() // 10**6 << 22 | next(sequence),
            lambda: f"{int(time.time()):08x}{next(sequence):016x}",
            lambda: secrets.randbelow(2),
            lambda: ["heads"] * randint(0, 2),
            lambda: random.Random().random() < 0.5,
            Stamped,
            functools.cache(uuid.uuid4),
            functools.cache(lambda: {"rate": 20}),
        ):
            for _ in range(10):
                await self.emit(chance)
            self.assertEqual(self.differences(), [])

    async def test_a_second_run_gets_the_same_reads_and_event(self):
        runs = []

        async def handler(event, step):
            states = [await step.state("a"), *await step.states(["b"]), await self.log.service.state_unguarded("c"), await step.state_at_event()]
            runs.append([self.log.add(key, 0) for key in "abc"])
            step.emit("Counted", "a", [event.data.pop(), [len(it.pop("lines")) for it in states]])

        step = await self.log.handle(handler, self.log.add("a", [7]))
        self.assertEqual((len(runs), self.differences(), [it.data for it in step._events]), (2, [], [[7, [1, 0, 0, 1]]]))

    async def test_a_step_with_io_of_its_own_runs_once(self):
        database = sqlite3.connect(":memory:")
        self.addCleanup(database.close)
        for io in (
            lambda: asyncio.sleep(0),
            lambda: asyncio.to_thread(int),
            lambda: asyncio.gather(asyncio.sleep(0)),
            lambda: asyncio.create_task(asyncio.sleep(0)) and None,
            lambda: database.execute("select 1") and None,
            lambda: open(__file__).close(),
        ):
            runs = []

            async def decision(step):
                runs.append(await step.state("a"))
                if waiting := io():
                    await waiting
                step.emit("Placed", "order-1", len(runs))

            await self.log.decide(decision)
            self.assertEqual((len(runs), self.differences()), (1, []))


class Deadlines(unittest.IsolatedAsyncioTestCase):
    async def test_a_stated_deadline_is_never_taken_for_the_default(self):
        (service := Service("shop", int)).outside("sms", "http://127.0.0.1:1")

        def decision(step: Step[int]):
            for stated in ({}, {"deadline": 600}, {"deadline": 599}):
                step.call("sms", "k", "/", answer="Sent", **stated)

        events = await Fixture(service).decide(decision)
        self.assertEqual([calls.has_default_deadline(it) for it in events], [True, False, False])
        self.assertEqual([list(it.data["call"])[3] for it in events], ["timeout_ms", "deadline_stated", "timeout_ms"])


@unittest.skipUnless(sys.platform == "linux", "workers number themselves only on Linux")
class Workers(unittest.TestCase):
    def test_the_workers_of_one_server_have_names_of_their_own_and_those_of_two_servers_do_not(self):
        def name_in_another_worker(server):
            program = f"from dacapo import workers; print(workers.claim_name({server}, 'shop', 'shop-0'))"
            return subprocess.check_output([sys.executable, "-B", "-c", program], text=True).strip()

        server = os.getpid()
        self.assertEqual([workers.claim_name(server, "shop", "shop-0") for _ in range(2)], ["shop-0"] * 2)
        self.assertEqual([name_in_another_worker(it) for it in (server, server, -server)], ["shop-0-worker-2", "shop-0-worker-2", "shop-0"])

    def test_workers_that_are_forked_from_the_service_number_themselves(self):
        program = """if True:
            import asyncio, multiprocessing, dacapo
            service, forks = dacapo.Service("shop", int, "http://127.0.0.1:1", instance="shop-0"), multiprocessing.get_context("fork")
            both_have_names = forks.Barrier(2)

            def connect():
                print(service._bus_client.options.instance, flush=True)
                both_have_names.wait()
                raise SystemExit

            service._bus_client.connect = connect
            for _ in range(2):
                forks.Process(target=lambda: asyncio.run(service.start())).start()
        """
        names = subprocess.check_output([sys.executable, "-B", "-c", program], text=True).split()
        self.assertEqual(sorted(names), ["shop-0", "shop-0-worker-2"])

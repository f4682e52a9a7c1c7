"""The parts of the client that need no bus. `service/scenarios.py` judges the rest."""

import asyncio
import collections
import enum
import functools
import gzip
import itertools
import logging
import queue
import random
import runpy
import socket
import ssl
import subprocess
import sys
import threading
import time
import unittest
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Literal, NamedTuple, NewType
from unittest.mock import Mock, patch
from urllib.parse import urlsplit
from uuid import UUID

import msgspec
import pydantic
from websockets.sync.server import serve

from dacapo import Event, Fixture, Inconsistent, NewEvent, Outcome, Refused, Service, Unreadable, exact, http1, ids
from dacapo.connections import Connections, Exchange
from dacapo.data import plain
from dacapo.fold_report import canonical
from dacapo.handlers import SLICE, Handlers
from dacapo.outside import decoded
from dacapo.queries import Queries
from dacapo.read_window import READS_BYTES_MAX, READS_OPEN_MAX, ReadWindow
from dacapo.states import STATES_BYTES_MAX
from dacapo.turns import READS, WRITES, Turns
from dacapo.wire import SHARED_BYTES_MAX, Outbox, Settings, Wire

Sku = NewType("Sku", str)


class Size(enum.IntEnum):
    NONE = 0
    LARGE = 2


class Place(NamedTuple):
    row: int
    since: date


@dataclass(frozen=True)
class Line:
    sku: Sku
    price: Decimal
    size: Size


class Customer(pydantic.BaseModel, strict=True):
    id: UUID
    born: date = pydantic.Field(alias="bornOn")
    limit: Decimal


@dataclass(frozen=True)
class Order:
    at: datetime
    within: timedelta
    lines: tuple[Line, ...]
    tags: frozenset[str]
    places: dict[UUID, Place]
    weights: dict[int, float]
    customer: Customer | None
    kind: Literal["gift", "sale"] = "sale"


def stored(data, numbers="native"):
    return Fixture(Service("shop", int, numbers=numbers)).given(NewEvent("Placed", "order", data))[0]


class Data(unittest.TestCase):
    def test_an_emitted_outcome_has_its_released_fields_unless_it_is_in_doubt(self):
        released = {"status": 409, "body": "", "base64": False, "error": None, "about": None}
        self.assertEqual(plain(Outcome(409)), released)
        self.assertEqual(plain(Outcome(409, in_doubt=True)), released | {"in_doubt": True})

    def test_typed_data_comes_back_as_it_was(self):
        for seed in range(200):
            draw = random.Random(seed)
            id, day = UUID(int=draw.getrandbits(128)), date.fromordinal(draw.randint(1, 800_000))
            amount = Decimal(f"{draw.randint(-(10 ** draw.randint(0, 40)), 10)}e{draw.randint(-20, 3)}")
            order = Order(
                datetime.fromtimestamp(draw.uniform(0, 4e9), UTC),
                timedelta(milliseconds=draw.randint(0, 10**9)),
                tuple(Line(Sku('é"'), amount, draw.choice(list(Size))) for _ in range(draw.randint(0, 3))),
                frozenset(draw.sample("abcdef", 3)),
                {id: Place(seed, day)},
                {seed: draw.choice([0.0, 2.0, draw.random()])},
                draw.choice([None, Customer(id=id, bornOn=day, limit=amount)]),
            )
            for numbers in ("native", "decimal"):
                self.assertEqual(stored(order, numbers).data_as(Order), order, seed)

    def test_other_languages_can_read_it(self):
        data = [datetime(2021, 3, 1, 12, tzinfo=UTC), UUID(int=1), {"b", "a"}, Line("x", Decimal("0.5"), Size.LARGE)]
        written = ["2021-03-01T12:00:00+00:00", "00000000-0000-0000-0000-000000000001", ["a", "b"], {"sku": "x", "price": 0.5, "size": 2}]
        self.assertEqual(stored(data).data, written)

    def test_data_that_does_not_fit_is_named_by_its_place_and_not_its_value(self):
        line = {"sku": "x", "price": 1, "size": 0, "added later": 1}
        self.assertEqual(stored(line).data_as(Line), Line("x", 1, Size.NONE))
        with self.assertRaisesRegex(ValueError, r"^data\[1\].price cannot be read as Decimal$"):
            stored([line, line | {"price": "Erika"}]).data_as(list[Line])
        for wrong, kind in ((1.5, int), (True, int), (None, str), ({}, Line), ([1], tuple[int, int])):
            self.assertRaises(ValueError, stored(wrong).data_as, kind)
        self.assertRaisesRegex(TypeError, "JSON has no bytes", stored, [b""])

    def test_a_forgotten_value_that_does_not_fit_its_type_is_none(self):
        class Member(pydantic.BaseModel):
            name: str
            born: date | None

        @dataclass
        class Joined:
            member: Member
            line: Line | None
            notes: dict

        data = {"member": {"name": "(forgotten)", "born": "(forgotten)"}, "line": {}, "notes": {"age": 0}}
        event = replace(stored(data), attributes={"forgotten": "member.name,member.born,line,notes.age"})
        self.assertEqual(event.data_as(Joined), Joined(Member(name="(forgotten)", born=None), None, {"age": 0}))
        self.assertRaises(ValueError, stored(data).data_as, Joined)
        event = replace(stored({"id": UUID(int=1), "bornOn": "(forgotten)", "limit": 1}), attributes={"forgotten": "bornOn"})
        self.assertRaisesRegex(ValueError, "allow None", event.data_as, Customer)

    def test_json_is_the_same_with_and_without_msgspec(self):
        def outcome(function, *arguments):
            try:
                return repr(function(*arguments))
            except (TypeError, ValueError) as error:
                return type(error)

        def sent(value):
            return exact.loads(exact.for_wire(value))

        draw = random.Random(1)
        texts = ["-0", "-0.0", "1E2", "1e400", "0.10", "NaN", "01", "[1,]", "", '"\\ud800"', '"\ud800"', '"\n"', '{"a":1,"a":2}', str(-(2**63) - 1), "9" * 400]
        texts += [f"{draw.randint(-(10 ** draw.randint(0, 30)), 10**20)}{draw.choice(['', '.0', '.5', 'e-9', 'e300'])}" for _ in range(500)]
        values = [float("nan"), -float("inf"), Decimal("1.50"), Decimal("sNaN"), 2**64, -0.0, 1e16, 1e-7, "\ud800\x7fé", (1,), {1: True}, UUID(int=1), b"", {1}]
        values += [Size.LARGE, date.min, *(draw.random() * 10.0 ** draw.randint(-300, 300) for _ in range(500))]
        cases = [(exact.loads, f"[{text}]", numbers) for text in texts for numbers in ("native", "decimal")] + [(sent, {"a": it}) for it in values]
        with patch("msgspec.json.encode", wraps=msgspec.json.encode) as encode:
            quick = [outcome(*case) for case in cases]
        with patch.object(exact, "_HAS_MSGSPEC", False):
            self.assertEqual((quick, encode.call_count), ([outcome(*case) for case in cases], len(values)))

    def test_an_old_msgspec_is_not_used(self):
        with patch("msgspec.__version__", "0.18.6"):
            self.assertEqual((runpy.run_path(exact.__file__)["_HAS_MSGSPEC"], exact._HAS_MSGSPEC), (False, True))

    def test_a_body_of_any_bytes_is_decoded_or_kept(self):
        draw = random.Random(1)
        for _ in range(2000):
            content, headers = draw.randbytes(draw.randint(1, 12)), {}
            headers["content-type"] = [f"text/plain; charset={draw.choice(['utf-8', 'utf-16', 'odd', 'hex', 'utf-7'])}"]
            headers["content-encoding"] = [draw.choice(["", "gzip", "deflate", "br"])]
            content = draw.choice([content, gzip.compress(content)[: draw.randint(1, 40)]])
            outcome = decoded(http1.Response(200, headers, content))
            self.assertEqual(outcome.body.encode().decode(), outcome.body)
            if outcome.error:
                self.assertEqual(outcome.content, content)


class Parts(unittest.IsolatedAsyncioTestCase):
    def test_the_socket_does_without_a_thread_under_gevent(self):
        program = """
from gevent import monkey; monkey.patch_all()
import asyncio, dacapo, websockets
async def answer(socket):
    async for message in socket:
        await socket.send('{"kind":"events","request":1,"position":7,"heads":[{"version":7}]}' if "read" in message else "[]")
async def main():
    async with websockets.serve(answer, "127.0.0.1", 0) as server, dacapo.Bus("%s:%d" % server.sockets[0].getsockname()) as bus:
        print((await bus.read("k")).version)
asyncio.run(main())"""
        self.assertEqual(subprocess.check_output([sys.executable, "-B", "-c", program], timeout=120), b"7\n")

    def test_digests_are_those_of_the_core(self):
        self.assertEqual(int(ids.digest("request", 17, "acc-3", seeds=(1, 0))[:16], 16), 5_908_793_301_261_008_451)

    def test_a_ticket_has_its_turn_exactly_if_no_earlier_one_is_in_its_way(self):
        draw, turns, tickets = random.Random(1), Turns(), []
        for _ in range(5000):
            if draw.randint(0, 12) < len(tickets):
                turns.leave(tickets.pop(draw.randrange(len(tickets))))
            else:
                tickets.append(turns.join({key: draw.randint(1, 3) for key in draw.sample("abcde", draw.randint(1, 2))}))
            for place, ticket in enumerate(tickets):
                shared = [it.uses[key] | use for it in tickets[:place] for key, use in ticket.uses.items() if key in it.uses]
                self.assertEqual(ticket.granted.is_set(), READS | WRITES not in shared)

    def test_equal_states_are_reported_alike_whatever_was_read_of_them(self):
        @dataclass
        class Noted:
            note: int = field(compare=False)

        class State:
            def __init__(self, count, n):
                self.counts, self.itself, self._cache = collections.defaultdict(int, a=count), self, n
                self.others = [object(), logging.getLogger(str(n)), Noted(n), {8 * n, 8 - 8 * n}]

            total = functools.cached_property(lambda self: self.counts["a"] + self.counts["b"])

        read = State(5, 0)
        self.assertEqual(read.total, 5)
        self.assertEqual(canonical(read), canonical(State(5, 1)))
        self.assertNotEqual(canonical(read), canonical(State(6, 0)))

    async def test_a_call_that_cannot_be_made_fails_its_step(self):
        service = Service("shop", int)
        service.outside("mail", "http://mail.example")
        for given, words in [
            ({"outside": "male"}, "none of its outsides"),
            ({"method": "PO ST"}, "not a method"),
            ({"path": "http://elsewhere/"}, "not a path"),
            ({"path": "/a/%2E%2e/b"}, "not a path"),
            ({"segments": [".."]}, "not a path"),
            ({"headers": {"X-Name": "a\r\nX-Other: b"}}, "control character"),
            ({"headers": {"Host": "elsewhere"}}, "leave it out"),
            ({"idempotency_key": "a\n"}, "control character"),
            ({"timeout": 0}, "out of range"),
            ({"expiry": 0}, "expiry is out of range"),
            ({"answer": "$Sent"}, "type of its answer"),
            ({"json": 1, "body": ""}, "one body"),
            ({"about": "x" * (128 << 10)}, "keep less"),
        ]:
            with self.assertRaisesRegex(ValueError, words):
                await Fixture(service).decide(lambda step: step.call(**{"outside": "mail", "key": "k", "path": "/", "answer": "Sent"} | given))

    async def test_a_fixture_fails_where_a_bus_would(self):
        service = Service("shop", int)
        service.form("Placed")(lambda event: event.data["shelf"])
        service.on("Placed")(lambda event, step: step.emit("Taken", event.data))
        with self.assertRaisesRegex(Unreadable, "Placed at 1 cannot be read by shop"):
            await Fixture(service).handle(NewEvent("Placed", "order", {}))
        with self.assertRaisesRegex(ValueError, "a bus would refuse ''"):
            await Fixture(service).handle(NewEvent("Placed", "order", {"shelf": ""}))

    def test_only_well_formed_frames_share_a_message(self):
        outbox, large = Outbox(), "9" * SHARED_BYTES_MAX
        for text in ("1", "2", "doubtful", "3", large, "4", "5"):
            outbox.put(text, text.isdecimal())
        self.assertEqual(list(iter(outbox.take, None)), ["[1,2]", "doubtful", "3", large, "[4,5]"])

    async def test_a_frame_leaves_although_the_loop_blocks_at_once(self):
        heard = queue.Queue()

        def listen(socket):
            for _ in range(6):
                heard.put(socket.recv())

        # No ping comes that could take the frame along.
        with serve(listen, "127.0.0.1", 0) as server, patch.multiple("dacapo.wire", PING_EVERY=600, SILENCE_MAX=6000):
            threading.Thread(target=server.serve_forever, daemon=True).start()
            wire = Wire("http://%s:%d" % server.socket.getsockname(), Settings([], {}, None, 60, "native"), None)
            await wire.receive()
            self.assertIn("ping", heard.get(timeout=60))
            for text in "12345":
                wire.send(text, is_well_formed=True)
                self.assertEqual(heard.get(timeout=60), text)
            await wire.close()

    async def test_certificates_are_not_loaded_on_the_thread_of_the_heartbeats(self):
        def load():
            raise OSError(threading.current_thread().name)

        with patch("ssl.create_default_context", load), self.assertRaises(OSError) as failure:
            await Wire("https://127.0.0.1:1", Settings([], {}, None, 60, "native"), None).receive()
        self.assertRegex(str(failure.exception), "^asyncio_")

    async def test_a_step_that_has_read_does_not_wait_for_the_callbacks_of_the_client(self):
        handlers, turns = Handlers(None), []
        asyncio.get_running_loop().call_soon(turns.append, "the loop has turned")
        await Fixture(Service("shop", int)).decide(lambda _: handlers.pace())
        self.assertEqual(turns, [])

    async def test_a_key_whose_handlers_block_does_not_take_every_slice(self):
        handlers, order = Handlers(None), []

        async def busy():
            for _ in range(4):
                await handlers.pace()
                order.append("busy")
                time.sleep(SLICE * 1.1)

        async def quiet():
            await asyncio.sleep(0)
            await handlers.pace()
            order.append("quiet")

        await asyncio.gather(quiet(), busy())
        self.assertLessEqual(order.index("quiet"), 2)


class Memory(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        service = Service("shop", list[str])
        service.fold("Added")(lambda texts, event: [*texts, event.data])
        service.fold("Counted")(lambda _, event: [event.data[:9]])
        self.service, self.states = service, service._bus_client.states

    def deliver(self, type: str, key: str, version: int = 1) -> None:
        self.states.offer(Event(version, "id", type, key, version, "id", 0, "test", "x" * (1 << 20)), version - 1)

    def at_hand(self, keys: list[str]) -> list[str]:
        return [key for key in keys if self.states.is_past(key, 0, is_whole=True)]

    def test_the_oldest_states_make_room_for_bytes(self) -> None:
        keys, fitting = [f"k-{n}" for n in range(200)], (STATES_BYTES_MAX >> 20) - 1
        for key in keys:
            self.deliver("Added", key)
        self.assertEqual(self.at_hand(keys), keys[-fitting:])

    def test_small_states_stay_however_long_their_history(self) -> None:
        keys = [f"k-{n}" for n in range(200)]
        for version in (1, 2, 3):
            for key in keys:
                self.deliver("Counted", key, version)
        self.assertEqual(self.at_hand(keys), keys)

    def test_a_state_beyond_the_budget_stays_while_it_is_in_use(self) -> None:
        for version in range(1, 201):
            self.deliver("Added", "large", version)
        self.assertTrue(self.states.is_past("large", 199, is_whole=True))

    async def test_large_pages_are_read_few_at_a_time(self) -> None:
        window, open_reads = ReadWindow(), [0]

        async def read(size: int) -> None:
            async with window:
                open_reads.append(open_reads[-1] + 1)
                await asyncio.sleep(0)
                open_reads.append(open_reads[-1] - 1)
                window.note(size)

        await asyncio.gather(*(read(100) for _ in range(1000)))
        self.assertEqual(max(open_reads), READS_OPEN_MAX)
        await read(2 << 20)
        del open_reads[1:]
        await asyncio.gather(*(read(2 << 20) for _ in range(1000)))
        self.assertEqual(max(open_reads), READS_BYTES_MAX // (2 << 20))

    async def test_a_fixture_gives_states_in_the_order_of_their_keys(self) -> None:
        fixture = Fixture(self.service)
        fixture.given(NewEvent("Added", "a", "x"))
        self.assertEqual(fixture.states(["b", "a"]), [[], ["x"]])
        self.assertEqual(await fixture.result_of(lambda step: step.states(["a", "b"])), [["x"], []])


class Timers(unittest.IsolatedAsyncioTestCase):
    async def test_a_fixture_fires_timers_at_their_times_unless_they_are_replaced_or_cancelled(self):
        month, service = timedelta(days=30), Service("shop", int, numbers="decimal")
        service.on("Due")(lambda event, step: step.schedule("Due", event.key, "next", after=month))

        def subscribe(step):
            step.schedule("Due", "ann", "first", after=month)
            step.schedule("Reminded", "ann", "early", at=datetime.fromisoformat("1970-01-06T01:00+01:00"))
            step.schedule("Reminded", "ann", "cancelled", after=1, name="other")
            step.cancel("ann", "other")

        await (fixture := Fixture(service)).decide(lambda step: step.schedule("Due", "ann", "replaced", after=1))
        asked, *_ = await fixture.decide(subscribe)
        self.assertEqual(await fixture.advance(4), [])
        fired = [it for it in await fixture.advance(2 * month - timedelta(seconds=4)) if "timer" in it.attributes]
        self.assertEqual([(it.data, it.time / 86_400e6) for it in fired], [("early", 5), ("first", 30), ("next", 60)])
        self.assertEqual({(it.correlation, it.source) for it in fired}, {(asked.correlation, "shop")})

    async def test_a_timer_without_a_proper_time_fails_its_step_and_one_in_a_circle_its_test(self):
        fixture = Fixture(service := Service("shop", int))
        service.on("Due")(lambda event, step: step.schedule("Due", event.key, at=event.time))
        for due in ({}, {"after": 1, "at": 1}, {"after": float("nan")}, {"at": time.time()}, {"at": datetime.now()}):
            with self.assertRaisesRegex(ValueError, "; give "):
                await fixture.decide(lambda step: step.schedule("Due", "ann", **due))
        await fixture.handle(NewEvent("Due", "ann"))
        with self.assertRaisesRegex(ValueError, "again and again"):
            await fixture.advance(1)

    async def test_a_fixture_keeps_the_rules_of_ids_and_expectations(self):
        fixture, event = Fixture(Service("shop", int)), NewEvent("Placed", "k", 1, expectation=0)
        self.assertEqual(fixture.given(event, event), fixture.events * 2)
        self.assertRaises(Inconsistent, fixture.given, replace(event, id="other"))
        for wrong in (replace(event, data=2), NewEvent("$Parked", "k"), NewEvent("Placed", "k", attributes={"Trace": ""})):
            self.assertRaises(Refused, fixture.given, wrong)

    async def test_a_fixture_returns_results_and_feeds_read_models(self):
        fixture, taken = Fixture(service := Service("shop", int)), []
        service.form("Placed")(lambda event: event.data * 100)
        table = service.read_model("table", types="Placed", checkpoint=lambda: taken and taken[-1].checkpoint, take=taken.append)
        for type in ("Placed", "Other", "Placed"):
            self.assertEqual(await fixture.result_of(lambda step: (step.emit(type, "k", 2), date.min)), [None, "0001-01-01"])
            await fixture.feed(table)
        self.assertEqual([(it.event.position, it.event.data) for it in taken], [(1, 200), (3, 200)])

    async def test_a_step_waits_for_the_reads_of_its_tasks(self):
        fixture, tasks = Fixture(service := Service("shop", int)), []
        service.fold("Taken")(lambda count, _: count + 1)

        async def take(step, key):
            for _ in range(10):
                await asyncio.gather(step.state(key), step.state("stock"))
            step.emit("Taken", key)

        def taking(*keys):
            return lambda step: tasks.extend(asyncio.create_task(take(step, key)) for key in keys)

        self.assertEqual([it.key for it in await fixture.decide(taking("a", "b"))], ["a", "b"])

    def test_a_function_that_would_not_run_is_refused(self):
        def generator(event, step):
            yield

        async def awaited(state, event):
            return state

        service = Service("shop", int)
        service.on("Taken")(print)
        for register, function, why in [
            (service.on("Added", "Taken"), repr, "has a handler for Taken already"),
            (service.on("Added"), generator, "is a generator"),
            (service.fold("Added"), awaited, "would not be awaited"),
        ]:
            self.assertRaisesRegex((TypeError, ValueError), why, register, function)
        self.assertRaisesRegex(ValueError, "would never be called", service.on, print)

    async def test_a_timer_replaces_none_of_its_own_step(self):
        def remind(step, *, cancels):
            step.schedule("Due", "a", data := {"n": 1}, after=1)
            step.schedule("Due", "a", after=2, name="other")
            if cancels:
                step.cancel("a", "Due")
            data["n"] = 2
            step.schedule("Due", "a", data, after=1)

        fixture = Fixture(Service("shop", int))
        await fixture.decide(lambda step: remind(step, cancels=True))
        with self.assertRaisesRegex(ValueError, "has set the timer Due of a already"):
            await fixture.decide(lambda step: remind(step, cancels=False))

    async def test_a_step_fails_with_a_task_that_has_read_for_it(self):
        fixture, tasks = Fixture(service := Service("shop", int)), []
        service.fold("Taken")(lambda count, _: count + 1)

        async def take(step):
            step.emit("Taken", "a", 1 // await step.state("a"))

        def confirm(step):
            tasks.append(asyncio.create_task(take(step)))
            step.emit("Confirmed", "order")

        with self.assertRaises(ZeroDivisionError):
            await fixture.decide(confirm)
        self.assertEqual(fixture.events, [])


class KeptQueries(unittest.IsolatedAsyncioTestCase):
    async def test_only_a_whole_200_is_taken(self):
        whole = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
        chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"

        async def respond(response, reader, writer):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(response)
            writer.close()

        for response in (whole, whole[:-1], whole.replace(b"200", b"307"), chunked, b""):
            async with await asyncio.start_server(functools.partial(respond, response), "127.0.0.1", 0) as server:
                queries = Queries(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", None)
                self.assertEqual(await queries.get("/", {}), b"{}" if response in (whole, chunked) else None)
                queries.close()


class Http(unittest.IsolatedAsyncioTestCase):
    OK, CHUNKED = b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"

    async def read(self, sent: bytes, *, cut: int = 1 << 20, method: str = "POST", ends: bool = True):
        """The response as far as it was read, whether it broke off, and whether its connection may be kept."""
        connection, response = http1.Connection(), http1.Response()
        connection.connection_made(Mock())
        reading = asyncio.create_task(connection.exchange(http1.request(method, "host", "/", {"upgrade": "h2c"}), response, 8))
        for start in range(0, len(sent), cut):
            connection.data_received(sent[start : start + cut])
            await asyncio.sleep(0)
        is_reusable = connection.is_reusable
        connection.connection_lost(None if ends else ConnectionResetError())
        [error] = await asyncio.gather(reading, return_exceptions=True)
        self.assertIsInstance(error, OSError | None)
        self.assertNotIn("secret", str(error))
        return response, error is not None, is_reusable

    async def test_a_response_is_read_alike_however_it_is_cut(self):
        for sent, body, is_kept in [
            (self.OK + b"Content-Length: 2\r\nContent-Length: 2\r\n\r\nok", b"ok", True),
            (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 200\nCONTENT-LENGTH:2\n\nok", b"ok", True),
            (self.CHUNKED + b"1;a=b\r\no\r\n01\r\nk\r\n0\r\nTrailer: a\r\n\r\n", b"ok", True),
            (self.OK + b"Connection: Close\r\nContent-Length: 2\r\n\r\nok", b"ok", False),
            (b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok", b"ok", False),
            (self.OK + b"\r\nok", b"ok", False),
            (self.OK + b"Content-Length: 2\r\n\r\nok" + self.OK, b"ok", False),
            (b"HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n", b"", True),
            (self.OK + b"Content-Length: 9\r\n\r\n", None, False),
            (self.CHUNKED + b"8\r\n12345678\r\n1\r\n9", None, False),
            (self.OK + b"\r\n123456789", None, False),
        ]:
            for cut in (1, 2, 7, len(sent)):
                response, is_broken, is_reusable = await self.read(sent, cut=cut)
                self.assertEqual((response.body, is_broken, is_reusable), (body, False, is_kept), (sent, cut))

    async def test_the_status_counts_once_the_head_is_whole(self):
        for head, body in ((self.OK + b"Content-Length: 2\r\n\r\n", b"ok"), (self.CHUNKED, b"2\r\nok\r\n0\r\n\r\n")):
            for size, ends in itertools.product(range(len(whole := head + body) + 1), (False, True)):
                response, is_broken, _ = await self.read(whole[:size], ends=ends)
                self.assertEqual((response.status, is_broken), (200 if size >= len(head) else None, size < len(whole)), size)
        self.assertTrue((await self.read(self.OK + b"\r\nok", ends=False))[1])

    async def test_a_malformed_response_is_broken_and_no_refusal(self):
        refusal, switch = b"HTTP/1.1 400 Bad\r\n", b"HTTP/1.1 101 Switching\r\n\r\n"
        heads = [b"Content-Length: -1", b"Content-Length: 1, 2", b"Set-Cookie : secret", b"Transfer-Encoding: gzip"]
        for wrong in (b"SSH-2.0\r\n", switch, refusal + b"a" * http1.HEAD_BYTES_MAX, *(refusal + it + b"\r\n\r\n" for it in heads)):
            self.assertEqual(await self.read(wrong), (http1.Response(), True, False), wrong[:80])
        response, is_broken, _ = await self.read(self.CHUNKED + b"secret\r\n")
        self.assertEqual((response.status, is_broken), (200, True))

    def test_a_header_is_sent_in_utf_8_and_cannot_begin_another(self):
        head, *_ = http1.request("GET", "host", "/", {"name": " Zoë\t"})
        self.assertIn((b"name", "Zoë".encode()), list(head.headers))
        with self.assertRaises(ValueError) as refusal:
            http1.request("GET", "host", "/", {"idempotency-key": "secret\r\nOther: a"})
        self.assertNotIn("secret", str(refusal.exception))

    async def test_the_response_to_head_has_headers_and_no_body(self):
        response, _, is_reusable = await self.read(self.OK + b"Content-Length: 99\r\nA: b\r\n c\r\na:\td \r\n\r\n", method="HEAD")
        self.assertEqual((response.headers["a"], response.body, is_reusable), (["b c", "d"], b"", True))

    def test_the_host_is_ascii_and_has_no_default_port(self):
        hosts = {"https://zoë.example:443": "xn--zo-ija.example", "http://[::1]:80": "[::1]", "https://pay:80": "pay:80", "http://pay:8080": "pay:8080"}
        self.assertEqual({url: http1.host_of(urlsplit(url)) for url in hosts}, hosts)

    async def test_an_attempt_goes_on_while_the_loop_blocks(self):
        with socket.create_server(("127.0.0.1", 0)) as server:
            connections = Connections(urlsplit(f"http://localhost:{server.getsockname()[1]}"), None, are_kept=False)
            self.addCleanup(connections.close)
            exchange = Exchange(http1.request("GET", "host", "/", {}), asyncio.get_running_loop().time() + 60)
            attempt = asyncio.create_task(connections.carry_out(exchange))
            await asyncio.sleep(0)
            server.settimeout(60)
            with server.accept()[0] as peer:
                self.assertEqual(peer.recv(999)[:5], b"GET /")
                peer.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
                self.assertEqual(peer.recv(9), b"")
            await attempt
            self.assertEqual((exchange.response.status, exchange.error), (204, None))

    async def attempt(self, address: str, timeout: float = 60) -> Exchange:
        connections = Connections(urlsplit(address), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), are_kept=False)
        self.addCleanup(connections.close)
        await connections.carry_out(exchange := Exchange(http1.request("GET", "host", "/", {}), asyncio.get_running_loop().time() + timeout))
        return exchange

    async def test_look_ups_that_hang_hold_up_neither_others_nor_the_exit(self):
        released, threads = threading.Event(), []
        self.addCleanup(released.set)

        def look_up(host, *_, **__):
            threads.append(threading.current_thread())
            if host == "hangs":
                released.wait()
            raise socket.gaierror("no such name")

        with patch("socket.getaddrinfo", look_up):
            late = await asyncio.gather(*(self.attempt("http://hangs", 0.05) for _ in range(40)))
            other = await self.attempt("http://other")
        self.assertEqual({(it.is_late, it.may_be_sent) for it in late}, {(True, False)})
        self.assertEqual((type(other.error), {it.daemon for it in threads}), (socket.gaierror, {True}))

    async def test_the_next_address_does_not_hide_a_failed_handshake(self):
        async def respond(reader, writer):
            await reader.read(4096)
            writer.write(self.OK)
            writer.close()

        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
            with patch("socket.getaddrinfo", return_value=[((address, 0),) for address in ("127.0.0.2", "127.0.0.1", "127.0.0.2")]):
                exchange = await self.attempt(f"https://pay:{server.sockets[0].getsockname()[1]}")
        self.assertEqual((type(exchange.error), exchange.may_be_sent), (ssl.SSLError, False))


class Calls(unittest.IsolatedAsyncioTestCase):
    async def test_dates_decimals_and_lists_of_plain_values_do_not_nest(self) -> None:
        service = Service("shop", int)
        service.outside("mail", "http://mail")
        form = {"on": date(2027, 1, 2), "sum": Decimal("1.50"), "tag": ("a", 1), "no": None, "place": {"row": Decimal("2.0")}}
        [event] = await Fixture(service).decide(lambda step: step.call("mail", "k", "/", form=form, query={"at": {"gte": 1}}, answer="Sent"))
        request = event.data["call"]["request"]
        self.assertEqual((request["path"], request["body"]), ("/?at%5Bgte%5D=1", "on=2027-01-02&sum=1.50&tag=a&tag=1&place%5Brow%5D=2.0"))

    def test_names_of_headers_that_cannot_be_used_are_refused(self) -> None:
        for words, names in {"cannot carry": {"key_header": "Host"}, "no name": {"response_headers": ["a b"]}, "fewer": {"response_headers": ["a"] * 9}}.items():
            with self.assertRaisesRegex(ValueError, words):
                Service("shop", int).outside("mail", "http://mail", **names)


class Imports(unittest.TestCase):
    def test_an_event_happened_at_its_own_time_between_1970_and_its_acceptance(self) -> None:
        accepted, march = 1_800_000_000_000_000, 1_614_556_800_000_000
        event = Event(1, "e", "T", "k", 1, "e", accepted, "shop")
        times = {"2021-03-01": march, "2021-03-01T01:00:00.1234567+01:00": march + 123_456, str(march): march, "1961-08-04T19:24:00Z": 0}
        for text, happened in (times | dict.fromkeys(("2099-01-01", "0001-01-01T00:00:00Z", "2021-03-01T12:00", "soon"), accepted)).items():
            self.assertEqual(replace(event, attributes={"time": text}).happened, happened, text)
        for text in ("1614556800", "1614556800000", "1961-08-04", "2021-02-30", "2021-03-01T24:00:00Z"):
            self.assertEqual(replace(event, attributes={"time": text}).happened, accepted, text)
        self.assertEqual(event.happened, accepted)

"""Runs a recipe as a process on a real bus. The same tests judge both languages; README.md has the commands."""

import contextlib
import hmac
import json
import os
import sqlite3
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

BUS = os.environ.get("DACAPO_BUS", "http://127.0.0.1:7171")
APP = f"http://127.0.0.1:{os.environ.get('PORT', '8080')}"
# It is longer than anything takes here, on a slow machine too.
PATIENCE = 60

Json = dict[str, Any]


def ask(method: str, url: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    """Returns the status and the body. The status is 0 if nothing listens."""
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with without_proxy.open(urllib.request.Request(url, body, headers or {}, method=method), timeout=PATIENCE) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read()
    except urllib.error.URLError:
        return 0, b""


def until(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_so():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.05)


def publish(key: str, *events: tuple[str, object]) -> None:
    """Publishes these types with their data, in one commit."""
    batch = [{"id": str(uuid.uuid4()), "type": type, "key": key, "source": "test", "data": data} for type, data in events]
    status, body = ask("POST", f"{BUS}/v1/events", json.dumps(batch).encode())
    assert status == 200, body


def administer(path: str, asked: Json | None = None) -> None:
    status, body = ask("POST", f"{BUS}/v1/{path}", json.dumps(asked).encode() if asked else None)
    assert status == 200, body


def events_of(key: str) -> list[Json]:
    return list(json.loads(ask("GET", f"{BUS}/v1/events?key={key}&limit=1000")[1])["events"])


def data_of(key: str, type: str) -> list[Any]:
    return [event.get("data") for event in events_of(key) if event["type"] == type]


@contextlib.contextmanager
def running(*arguments: str, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs the recipe, whose command is the JSON list in `RECIPE`, and kills it in the end."""
    with subprocess.Popen([*json.loads(os.environ["RECIPE"]), *arguments], env=os.environ | variables) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def provider(carry_out: Callable[[Json], int | None]) -> Iterator[str]:
    """Serves a mock, and yields its address. Where `carry_out` returns no status, the connection closes without a response."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            if status := carry_out(json.loads(self.rfile.read(int(self.headers["Content-Length"])))):
                self.send_response_only(status)
                self.send_header("Content-Length", "0")
                self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Webhook(unittest.TestCase):
    SECRET = "for tests"

    @classmethod
    def setUpClass(cls) -> None:
        cls.enterClassContext(running(WEBHOOK_SECRET=cls.SECRET))
        until("it listens", lambda: ask("GET", APP)[0])

    def body(self, id: str, order: str, pence: int = 500) -> bytes:
        # Parsing and encoding it again would change its spaces and its escape.
        return json.dumps({"id": id, "order": order, "pence": pence, "note": "café"}, indent=3).encode()

    def signed(self, body: bytes, *, age: int = 0, secret: str = SECRET) -> dict[str, str]:
        timestamp = str(int(time.time()) - age)
        signature = hmac.new(secret.encode(), f"{timestamp}.".encode() + body, "sha256").hexdigest()
        return {"Webhook-Timestamp": timestamp, "Webhook-Signature": signature}

    def post(self, body: bytes, headers: dict[str, str]) -> int:
        return ask("POST", f"{APP}/webhooks", body, headers | {"Content-Type": "application/json"})[0]

    def test_a_repeated_webhook_counts_once_and_another_one_counts_too(self) -> None:
        first, second = self.body("a", "1"), self.body("b", "1", 70)
        for body, age in [(first, 20), (first, 0), (second, 0)]:
            self.assertEqual(self.post(body, self.signed(body, age=age)), 204)
        self.assertEqual(data_of("order-1", "Settled"), [500, 70])

    def test_a_forged_or_old_webhook_is_refused_and_does_not_use_up_its_id(self) -> None:
        body = self.body("c", "2")
        old = self.signed(body, age=3600)
        wrong_headers = {
            "no signature": {},
            "another secret": self.signed(body, secret="guessed"),
            "the signature of another body": self.signed(self.body("c", "2", 1)),
            "an old signature": old,
            "an old signature with a new timestamp": old | {"Webhook-Timestamp": str(int(time.time()))},
        }
        for what, headers in wrong_headers.items():
            self.assertEqual(self.post(body, headers), 401, what)
        self.assertEqual(events_of("order-2"), [])
        self.assertEqual(self.post(body, self.signed(body)), 204)
        self.assertEqual(data_of("order-2", "Settled"), [500])


class Mail(unittest.TestCase):
    def test_no_mail_is_sent_twice_and_the_log_says_what_became_of_each(self) -> None:
        # What the relay responds at first. It sends a mail with 202, and also where its response is lost.
        first_statuses: dict[str, int | None] = {"busy": 429, "invalid": 422, "lost": None}
        sent: list[str] = []

        def relay(mail: Json) -> int | None:
            user = mail["to"].removesuffix("@mail.example")
            status = first_statuses.pop(user, 202)
            if status in (202, None):
                sent.append(user)
            return status

        def register(user: str) -> None:
            publish(f"user-{user}", ("Registered", {"email": f"{user}@mail.example"}))

        def endings(user: str) -> list[str]:
            types = [event["type"] for event in events_of(f"user-{user}")]
            return [type for type in types if type in ("MailSent", "MailRefused", "MailInDoubt")]

        expected = {"ann": ["MailSent"], "busy": ["MailSent"], "invalid": ["MailRefused"], "lost": ["MailInDoubt"]}
        register("old")
        with provider(relay) as address, running(MAIL_RELAY=address, MAIL_TOKEN="for-tests"):
            until("it is ready", lambda: ask("GET", f"{APP}/readyz")[0] == 200)
            administer("services/mails/pause")
            for user in ("gone", *expected):
                register(user)
            administer("forgotten", {"persons": ["user-gone"]})
            administer("services/mails/resume")
            until("each mail has ended", lambda: all(endings(user) for user in expected))
        self.assertEqual({user: endings(user) for user in expected}, expected)
        self.assertEqual(sorted(sent), ["ann", "busy", "lost"])
        self.assertEqual(data_of("user-gone", "CallRequested.mails.relay"), [])


class Checkout(unittest.TestCase):
    def setUp(self) -> None:
        self.charged: list[str] = []
        self.may_respond = threading.Event()
        self.payments = self.enterContext(provider(self.charge))
        self.addCleanup(self.may_respond.set)

    def charge(self, asked: Json) -> int:
        self.may_respond.wait()
        if asked["pence"] > 1000:
            return 402
        self.charged.append(asked["order"])
        return 201

    def start(self, wait_seconds: float) -> None:
        self.enterContext(running(PAYMENTS=self.payments, WAIT_SECONDS=str(wait_seconds)))
        until("it listens", lambda: ask("GET", APP)[0])

    def put(self, order: str, pence: int) -> tuple[int, str | None]:
        status, body = ask("PUT", f"{APP}/orders/{order}", json.dumps({"pence": pence}).encode())
        return status, json.loads(body).get("state")

    def test_the_response_has_the_result_and_so_has_a_repeat(self) -> None:
        self.may_respond.set()
        self.start(PATIENCE)
        self.assertEqual(self.put("cheap", 0), (400, None))
        for _ in range(2):
            self.assertEqual(self.put("cheap", 500), (201, "Paid"))
            self.assertEqual(self.put("dear", 5000), (402, "Cancelled"))
        self.assertEqual(self.put("cheap", 600), (422, None))
        self.assertEqual(self.charged, ["order-cheap"])

    def test_a_slow_saga_goes_on_and_asking_again_begins_no_second_one(self) -> None:
        self.start(0.1)
        for _ in range(2):
            self.assertEqual(self.put("slow", 500), (202, "Placed"))
        self.may_respond.set()
        until("it is paid", lambda: data_of("order-slow", "Paid"))
        self.assertEqual(self.put("slow", 500), (201, "Paid"))
        self.assertEqual(data_of("order-slow", "Placed"), [500])
        self.assertEqual(len(data_of("order-slow", "CallRequested.checkout.payments")), 1)


class Stripe(ThreadingHTTPServer):
    """A mock of `POST /v1/payment_intents`, written from Stripe's documents. The payment method says what goes wrong."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), StripeHandler)
        self.ledger: list[tuple[str, str, int]] = []
        self.results: dict[str, tuple[Json, int, Json]] = {}
        self.requests: list[str] = []

    def result_of(self, key: str, form: Json) -> tuple[int, Json]:
        """The first result of an idempotency key is repeated, also an error."""
        if key not in self.results:
            self.results[key] = (form, *self.charge(form))
        first_form, status, body = self.results[key]
        return (status, body) if form == first_form else (400, {"error": {"type": "idempotency_error"}})

    def charge(self, form: Json) -> tuple[int, Json]:
        names = {"amount", "currency", "customer", "payment_method", "confirm", "off_session", "metadata[order]"}
        if form.keys() != names or form["confirm"] != "true" or int(form["amount"]) < 1:
            return 400, {"error": {"type": "invalid_request_error"}}
        id, method = f"pi_{len(self.results)}", form["payment_method"]
        if method == "declined":
            return 402, {"error": {"type": "card_error", "code": "card_declined"}}
        if method == "unknown":
            return 400, {"error": {"type": "invalid_request_error"}}
        if method == "processing":
            return 200, {"id": id, "status": "processing"}
        self.ledger.append((form["metadata[order]"], id, int(form["amount"])))
        return (500, {"error": {"type": "api_error"}}) if method == "failing" else (200, {"id": id, "status": "succeeded"})


class StripeHandler(BaseHTTPRequestHandler):
    server: Stripe

    def do_POST(self) -> None:
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        sent_as = self.path, self.headers["Authorization"], self.headers["Content-Type"]
        assert sent_as == ("/v1/payment_intents", "Bearer for-tests", "application/x-www-form-urlencoded"), sent_as
        status, body = self.server.result_of(self.headers["Idempotency-Key"], form)
        self.server.requests.append(method := form["payment_method"])
        count, content = self.server.requests.count(method), json.dumps(body).encode()
        if method == "garbled":
            content = b"<html>"
        if method == "expired" and count == 1:
            status = 401
        if method == "lost" and count == 1:
            return
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(content)))
        if status == 500:
            # A pause beyond the deadline ends the call at once, which would else be retried for ten minutes.
            self.send_header("Retry-After", "9999")
        self.end_headers()
        # After three broken bodies, a call is done without one.
        self.wfile.write(content[:5] if method == "broken" and count <= 3 else content)


class Payment(unittest.TestCase):
    def ending(self, method: str) -> list[str]:
        return [event["type"] for event in events_of(f"order-{method}") if event["type"] in ("Paid", "Declined", "NeedsReview")]

    def test_the_log_agrees_with_the_ledger(self) -> None:
        expected = {"good": "Paid", "lost": "Paid", "broken": "Paid", "declined": "Declined", "processing": "NeedsReview", "failing": "NeedsReview"}
        expected |= {"unknown": "NeedsReview", "garbled": "NeedsReview", "expired": "Paid"}
        stripe = self.enterContext(Stripe())
        threading.Thread(target=stripe.serve_forever, args=[0.05]).start()
        self.addCleanup(stripe.shutdown)
        for method in expected:
            publish(f"order-{method}", ("Ordered", {"amount": 500, "currency": "gbp", "customer": "cus_1", "payment_method": method}))
        with running(STRIPE=f"http://127.0.0.1:{stripe.server_port}", STRIPE_KEY="for-tests"):
            until("each order has ended", lambda: all(map(self.ending, expected)))
        self.assertEqual({method: self.ending(method) for method in expected}, {method: [it] for method, it in expected.items()})
        paid = [(f"order-{method}", id, 500) for method in expected for id in data_of(f"order-{method}", "Paid")]
        self.assertCountEqual([charge for charge in stripe.ledger if charge[0] not in ("order-failing", "order-garbled")], paid)
        self.assertEqual((len(stripe.ledger), stripe.requests.count("failing"), stripe.requests.count("processing")), (6, 3, 1))


class Monthly(unittest.TestCase):
    """The subscriptions began in the past, so all their months were missed, as in an outage."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.enterClassContext(running())

    def timers(self, key: str) -> list[str]:
        """Waits until a timer is set for the future. Returns the times of all that were set, in UTC."""
        until("it has caught up", lambda: any(timer["at"] / 1e6 > time.time() for timer in data_of(key, "$TimerSet")))
        return [f"{datetime.fromtimestamp(timer['at'] / 1e6, UTC):%F %R}" for timer in data_of(key, "$TimerSet")]

    def test_each_missed_month_is_billed_once_and_the_31st_comes_back(self) -> None:
        publish("ann", ("Subscribed", {"first": "2024-01-31", "zone": "Europe/Berlin"}))
        timers = self.timers("ann")
        self.assertEqual(timers[:4], ["2024-01-31 08:00", "2024-02-29 08:00", "2024-03-31 07:00", "2024-04-30 07:00"])
        days = data_of("ann", "Billed")
        self.assertEqual(days[11:15], ["2024-12-31", "2025-01-31", "2025-02-28", "2025-03-31"])
        months = [f"{2024 + number // 12}-{number % 12 + 1:02}" for number in range(len(timers) - 1)]
        self.assertEqual([day[:7] for day in days[: len(months)]], months)

    def test_it_is_nine_also_on_the_day_on_which_clocks_change(self) -> None:
        publish("bob", ("Subscribed", {"first": "2025-02-09", "zone": "America/Los_Angeles"}))
        self.assertEqual(self.timers("bob")[:2], ["2025-02-09 17:00", "2025-03-09 16:00"])

    def test_a_timer_that_fired_before_its_plan_ended_bills_nothing(self) -> None:
        former_plan = ("Subscribed", {"first": "2024-05-01", "zone": "UTC"})
        new_plan = ("Subscribed", {"first": "2025-06-15", "zone": "UTC"})
        fired = ("MonthDue", "2024-05-01")
        publish("cy", former_plan, fired, ("Unsubscribed", None))
        until("its timer is cancelled", lambda: len(data_of("cy", "$TimerCancelled")) == 2)
        self.assertEqual(data_of("cy", "Billed"), [])
        publish("di", former_plan, fired, ("Unsubscribed", None), new_plan)
        self.timers("di")
        self.assertEqual(data_of("di", "Billed")[:2], ["2025-06-15", "2025-07-15"])

    def test_a_changed_or_renewed_plan_bills_no_day_again(self) -> None:
        in_berlin = ("Subscribed", {"first": "2025-10-31", "zone": "Europe/Berlin"})
        publish("ed", in_berlin)
        timers = self.timers("ed")
        publish("ed", ("Unsubscribed", None), in_berlin, ("Subscribed", {"first": "2025-10-31", "zone": "Europe/London"}))
        until("each change has set a timer", lambda: len(data_of("ed", "$TimerSet")) >= len(timers) + 3)
        self.assertGreaterEqual(min(self.timers("ed")[len(timers) :]), timers[-1])
        days = data_of("ed", "Billed")
        self.assertEqual(days, sorted(set(days)))


class Outbox(unittest.TestCase):
    def setUp(self) -> None:
        self.file = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "shop.db")

    def sql(self, statement: str) -> list[Any]:
        with contextlib.closing(sqlite3.connect(self.file, timeout=PATIENCE)) as database:
            return database.execute(statement).fetchall()

    def exit_code(self, *arguments: str) -> int:
        with running(*arguments, DATABASE=self.file) as process:
            return process.wait(PATIENCE)

    def prices(self) -> list[int]:
        return [data["pence"] for data in data_of("product-tea", "Priced")]

    def test_a_crash_between_publishing_and_deleting_repeats_nothing_and_keeps_the_order(self) -> None:
        for pence in ("100", "300"):
            self.assertEqual(self.exit_code("price", "tea", pence), 0)
        self.sql("CREATE TRIGGER crash BEFORE DELETE ON outbox BEGIN SELECT RAISE(ABORT, 'the planned crash'); END")
        self.assertNotEqual(self.exit_code("relay"), 0)
        self.assertEqual((self.prices(), self.sql("SELECT count(*) FROM outbox")), ([100], [(2,)]))

        self.sql("DROP TRIGGER crash")
        with running("relay", DATABASE=self.file):
            until("the outbox is empty", lambda: not self.sql("SELECT * FROM outbox"))
            # This row gets the number that the first one had.
            self.assertEqual(self.exit_code("price", "tea", "200"), 0)
            until("the outbox is empty again", lambda: not self.sql("SELECT * FROM outbox"))
        self.assertEqual(self.prices(), [100, 300, 200])
        self.assertEqual(self.sql("SELECT * FROM prices"), [("tea", 200)])


if __name__ == "__main__":
    unittest.main()

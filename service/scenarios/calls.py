"""Calls to other systems."""

import base64
import gzip
import threading
import time
import zlib

from .harness import PATIENCE, event, rule, same, told, until
from .harness.derived import digest, wide
from .harness.web import reply

REQUESTED = "CallRequested.accounts.mail"


def begin(world, answer, **limits):
    world.serve(**limits)
    outside = world.server(answer)
    return world.service(outside=outside.address), outside


def outcomes(world, paths, **more):
    """Calls each path, on a key of the same name."""
    world.publish(*(told(path, calls=[{"path": path, **more}]) for path in paths))
    return {path: world.events(1, type="Answered", key=path)[0]["data"] for path in paths}


def barrier(world):
    """Something for an outside to wait for, at most until the scenario ends."""
    world.callback((passed := threading.Event()).set)
    return passed


@rule()
def a_call_and_its_answer_are_the_same_events_in_all_languages(world):
    """A call and its one response are [the events](#calls) that all languages use. The headers of the address enter no log."""
    world.serve()
    outside = world.server(lambda _: reply(201, b"sent"))
    world.service(outside=f"{outside.address}/v2")
    world.publish(told("k", calls=[{"path": "/letters", "json": {"to": "Zoë"}, "about": {"n": 1}}]))
    asked, answer = world.events(2, type=f"{REQUESTED},Answered", key="k")
    request = {"method": "POST", "path": "/letters", "headers": {"content-type": "application/json"}, "body": '{"to":"Zoë"}'}
    call = {"to": "mail", "request": request, "deadline_ms": 600_000, "timeout_ms": 10_000, "about": {"n": 1}}
    same(asked["data"], {"call": call, "answer": "Answered"})
    same((answer["data"], answer["source"], answer["causation"]), ({"status": 201, "body": "sent", "about": {"n": 1}}, "accounts.mail", asked["id"]))
    same(world.events(1, type="Heard")[0]["data"], {"status": 201, "body": "sent", "effect": "done"})
    [sent] = outside.requests
    same((sent.method, sent.path, sent.body.decode(), sent.headers["authorization"]), ("POST", "/v2/letters", request["body"], "Bearer sesame"))
    same(sent.headers["idempotency-key"], wide("call", REQUESTED, asked["causation"], "k", "POST", "/letters", 0))
    assert "sesame" not in str(world.events())


@rule()
def credentials_enter_no_call(world):
    """Refuse to ask for a call with the header `Authorization`. Send one that is in the log."""
    service, outside = begin(world, lambda _: reply(200))
    world.publish(told("k", calls=[{"path": "/", "headers": {"Authorization": "mine"}}]))
    service.logs("has the header Authorization")
    same(world.events(type=REQUESTED), [])
    request = {"method": "POST", "path": "/earlier", "headers": {"authorization": "mine"}}
    call = {"to": "mail", "request": request, "deadline_ms": 600_000, "timeout_ms": 10_000}
    world.publish({"type": REQUESTED, "key": "earlier", "data": {"call": call, "answer": "Answered"}})
    outside.until(1)


@rule()
def a_request_is_sent_as_it_was_asked_for(world):
    """Send method, headers and body as they were given. Encode segments, query and form."""
    _, outside = begin(world, lambda _: reply(200))
    calls = [
        {"method": "GET", "path": "/to", "segments": ["../é?x", "a b!*'()~"], "query": {"a&b": "c=d #"}},
        {"method": "PUT", "path": "/", "form": {"k": "1&2 é"}, "headers": {"X-Colour": "red"}, "idempotency_key": "mine"},
        {"method": "DELETE", "path": "/a?b=1", "query": {"c": "2"}, "body": "né"},
    ]
    world.publish(told("k", calls=calls))
    get, put, delete = [(it.method, it.path, it.headers["content-type"], it.body.decode()) for it in outside.until(3)]
    same(get, ("GET", "/to/..%2F%C3%A9%3Fx/a%20b%21%2A%27%28%29~?a%26b=c%3Dd%20%23", None, ""))
    same(put, ("PUT", "/", "application/x-www-form-urlencoded", "k=1%262%20%C3%A9"))
    same(delete, ("DELETE", "/a?b=1&c=2", "text/plain; charset=utf-8", "né"))
    same([outside.requests[1].headers[it] for it in ("x-colour", "idempotency-key")], ["red", "mine"])


@rule()
def a_call_that_cannot_be_made_fails_its_handler(world):
    """A call fails its handler if its outside is unknown, its path leaves the address, or a header cannot be sent."""
    service, outside = begin(world, lambda _: reply(200), failures_max=1)
    wrong = [{"to": "male"}, {"path": "letters"}, {"path": "/a/%2E./b"}, {"path": "/a b"}, {"segments": [".."]}, {"method": "PO ST"}]
    wrong += [{"headers": {"x-name": "a\r\nb"}}, {"headers": {"Content-Length": "1"}}, {"idempotency_key": "a\n"}, {"about": "x" * 140_000}]
    for n, call in enumerate(wrong):
        position = world.publish(told(f"k-{n}", calls=[{"path": "/", **call}]))
        until(lambda: service.relay.all("nack", position=position) or service.relay.all("completed", position=position))
    same((world.events(type=REQUESTED), outside.requests, len({it["position"] for it in service.relay.all("nack")})), ([], [], len(wrong)))


@rule()
def attempts_are_repeated_under_one_key_until_a_status_is_final(world):
    """Repeat a call under the same `Idempotency-Key` after no response, 408, 425, 429, `retry_on` and from 500 on. Any other status
    is final, but for 409 and 422; follow no redirect."""

    def answer(request):
        return reply(200) if request.earlier else b"" if request.path == "/closed" else reply(request.path[1:], location="/200")

    _, outside = begin(world, answer)
    repeated, final = ["/closed", "/408", "/425", "/429", "/409", "/500", "/503"], ["/204", "/302", "/307", "/400", "/404"]
    statuses = [it["status"] for it in outcomes(world, repeated + final, retry_on=[409]).values()]
    same(statuses, [200] * len(repeated) + [int(it[1:]) for it in final])
    same(sorted(it.path for it in outside.requests), sorted(repeated * 2 + final))
    keys = {(it.path, it.headers["idempotency-key"]) for it in outside.requests}
    same([len(keys), len({key for _, key in keys})], [len(statuses)] * 2)


@rule()
def an_outage_parks_nothing(world):
    """Ask for `pauses` in `hello`. Between attempts, give the delivery back by a `nack` with the last failure and a `pause_ms` that
    doubles. An outage is no failure, and parks nothing."""
    service, outside = begin(world, lambda request: reply(503 if request.earlier < 3 else 200), failures_max=1)
    same(outcomes(world, ["/"])["/"]["status"], 200)
    pauses = service.relay.all("nack")
    same(([it["reason"] for it in pauses], len(outside.requests)), (["status 503"] * 3, 4))
    # Jitter takes up to half of a pause.
    assert all(100 * 2**n <= it["pause_ms"] <= 200 * 2**n for n, it in enumerate(pauses)), pauses


@rule()
def calls_that_pause_hold_nobody_up(world):
    """Calls that pause take no place from other keys, nor do the calls behind them. One that is given up gets its one response."""
    service, outside = begin(world, lambda request: reply(503, retry_after=300) if request.path == "/down" else reply(200))
    keys = service.relay.until("hello", service="accounts.mail")["credit"] + 1
    world.publish(*(told(f"k-{n}", calls=[{"path": "/down"}, {"path": "/behind"}]) for n in range(keys)))
    service.relay.until("nack", keys)
    same(outcomes(world, ["/other"])["/other"]["status"], 200)
    same([it.path for it in outside.requests], ["/down"] * keys + ["/other"])
    world.ask("POST", "services/accounts.mail/lanes/k-0/skip")
    same([it["data"].get("status") for it in world.events(2, type="Heard", key="k-0")], [None, 200])


@rule()
def no_attempt_begins_after_the_expiry(world):
    """Begin no attempt later than `expiry_ms` after the commit, and end a pause by then. Respond without `status`, with an `error` that
    begins with "expired". A call that is only past its deadline gets one attempt."""
    answered = barrier(world)
    _, outside = begin(world, lambda it: reply(503, retry_after=300) if it.path == "/down" else answered.wait() and reply(200))
    calls = [{"path": "/first", "expiry": 600, "timeout": PATIENCE}, {"path": "/expired", "expiry": 0.1}, {"path": "/late", "deadline": 0.1}]
    world.publish(told("k", calls=calls))
    asked = world.events(3, type=REQUESTED)
    same([it["data"]["call"].get("expiry_ms") for it in asked], [600_000, 100, None])
    until(lambda: time.time() > asked[1]["time"] / 1e6 + 0.11)
    answered.set()
    first, expired, late = [it["data"] for it in world.events(3, type="Answered")]
    same((first["status"], late["status"], [it.path for it in outside.requests]), (200, 200, ["/first", "/late"]))
    for outcome in (expired, outcomes(world, ["/down"], expiry=0.5)["/down"]):
        same((outcome.get("status"), outcome["error"][:7]), (None, "expired"))


@rule()
def retry_after_is_obeyed(world):
    """Obey `Retry-After`, in seconds or in any of the three forms of a date, whatever your time zone."""

    def answer(request):
        then = time.gmtime(time.time() + 2)
        after = time.strftime(dates[request.path], then) if request.path in dates else {"/seconds": 1, "/nonsense": "soon"}[request.path]
        return reply(200) if request.earlier else reply(429, retry_after=after)

    dates = {"/date": "%a, %d %b %Y %H:%M:%S GMT", "/rfc850": "%A, %d-%b-%y %H:%M:%S GMT", "/asctime": "%a %b %e %H:%M:%S %Y"}
    world.serve()
    outside = world.server(answer)
    world.service(outside=outside.address, variables={"TZ": "America/New_York"})
    same([it.get("status") for it in outcomes(world, ["/seconds", *dates, "/nonsense"]).values()], [200] * 5)
    for path in ("/seconds", *dates):
        first, second = [it.time for it in outside.requests if it.path == path]
        assert second - first >= 0.99, (path, second - first)


@rule()
def after_the_deadline_the_answer_has_no_status(world):
    """End an attempt at its timeout. When the deadline allows no other, respond without `status`, and name the last failure."""
    never = barrier(world)
    begin(world, lambda it: never.wait() and b"" if it.path == "/silent" else reply(503, retry_after=3600 if it.path == "/later" else None))
    found = outcomes(world, ["/down"], deadline=0.5, about=7) | outcomes(world, ["/later"], about=7)
    assert all("503" in it["error"] for it in found.values()), found
    found |= outcomes(world, ["/silent"], deadline=0.5, timeout=0.2, about=7)
    same([it | {"error": bool(it["error"])} for it in found.values()], [{"body": "", "error": True, "about": 7, "in_doubt": True}] * 3)


@rule()
def the_body_of_an_answer_is_text_or_base64_or_left_out(world):
    """Decode a body to text, or give it in Base64. Give an empty text for one that has over 128 KiB, or that breaks off and is not
    asked for again; its status counts."""
    text, large = "Zoë".encode(), b"x" * (128 << 10)
    texts = {
        "/gzip": reply(200, gzip.compress(text), content_encoding="gzip"),
        "/deflate": reply(200, zlib.compress(text), content_encoding="deflate"),
        "/marked": reply(200, b"\xef\xbb\xbf" + text),
        "/little-endian": reply(200, "\ufeffZoë".encode("utf-16-le"), content_type="text/plain; charset=UTF-16"),
        "/big-endian": reply(200, "\ufeffZoë".encode("utf-16-be"), content_type="text/plain; charset=UTF-16"),
        "/latin": reply(200, "Zoë".encode("latin-1"), content_type="text/plain; charset=ISO-8859-1"),
        "/chunks": reply(200, b"3\r\nZo\xc3\r\n1\r\n\xab\r\n0\r\n\r\n", content_length=None, transfer_encoding="chunked"),
        "/until-closed": reply(200, text, content_length=None),
        "/after-hints": b"HTTP/1.1 103 Early Hints\r\n\r\n" + reply(200, text),
    }
    missing = {
        "/broken": reply(200, text, content_length=99),
        "/too-large": reply(200, large + b"x"),
        "/inflates": reply(200, gzip.compress(large * 8), content_encoding="gzip"),
    }
    raw = {
        "/bytes": (b"\x89PNG\xff", {}),
        "/undeclared": ("Zoë".encode("utf-16"), {"content_type": "application/json"}),
        "/unknown": (b"ok", {"content_type": "text/plain; charset=odd"}),
        "/bare-deflate": (zlib.compress(text)[2:-4], {"content_encoding": "deflate"}),
    }
    replies = texts | missing | {path: reply(200, body, **headers) for path, (body, headers) in raw.items()} | {"/large": reply(200, large)}
    world.serve()
    outside = world.server(lambda request: replies[request.path])
    world.service(outside=outside.address, key_lifetime=0)
    found = outcomes(world, replies)
    same({path: found[path] for path in texts}, dict.fromkeys(texts, {"status": 200, "body": "Zoë"}))
    same([(found[it]["status"], found[it]["body"], "error" in found[it]) for it in missing], [(200, "", True)] * 3)
    same(found["/bare-deflate"].pop("error"), "its Content-Encoding cannot be decoded")
    for path, (body, _) in raw.items():
        same(found[path], {"status": 200, "body": base64.b64encode(body).decode(), "base64": True})
    same((len(found["/large"]["body"]), len(outside.requests)), (len(large), len(replies)))


@rule()
def calls_of_a_key_are_made_in_order_and_nothing_else_waits(world):
    """Begin a call when the one before it of the same key has its response. Nothing else waits for it, with up to 64 calls open."""
    answered = barrier(world)
    _, outside = begin(world, lambda request: (request.path != "/first" or answered.wait()) and reply(200, request.path.encode()))
    calls = [{"path": "/first", "timeout": PATIENCE}, {"path": "/second"}]
    world.publish(told("k", calls=calls), *(told(f"k-{n}", calls=calls[:1]) for n in range(50)))
    outside.until(51)
    outcomes(world, ["/other"])
    world.handled(world.publish(told("k")))
    same({it.path for it in outside.requests}, {"/first", "/other"})
    answered.set()
    same([it["data"]["body"] for it in world.events(2, type="Answered", key="k")], ["/first", "/second"])


@rule()
def a_call_is_made_after_its_commit_and_outlasts_its_instance(world):
    """Make a call only after its commit. After a crash or SIGTERM, another instance repeats it under the same key. At
    SIGTERM a courier says `bye` too, also with an attempt under way."""
    never = barrier(world)
    one, outside = begin(world, lambda request: (request.earlier >= 2 or never.wait()) and reply(200), grace=0)
    one.relay.hold("complete")
    world.publish(told("k", calls=[{"path": "/", "timeout": 10 * PATIENCE}]))
    one.relay.held()
    same((one.health(), outside.requests), (200, []))
    one.relay.release()
    outside.until(1)
    one.kill()
    two = world.service("two", outside=outside.address)
    outside.until(2)
    same((two.stop(), len(two.relay.all("bye"))), (0, 2))
    world.service("three", outside=outside.address)
    same([it["data"] for it in world.events(1, type="Answered")], [{"status": 200, "body": ""}])
    same(len({it.headers["idempotency-key"] for it in outside.requests}), 1)


@rule()
def the_versions_of_a_public_event_share_their_fact_and_their_calls(world):
    """Give a produced event with a version in its type the attribute [`dacapofact`](#calls), and derive the keys of its calls from it."""
    _, outside = begin(world, lambda _: reply(200))
    types = ["orders.v1.Placed", "orders.v2.Placed", "orders.v1.Placed", "Made"]
    world.publish(told("k", [event(it, "public") for it in types], id="cause"))
    first, second = (wide("fact", 2, "accounts", "orders.Placed", "cause", place) for place in range(2))
    same([it.get("attributes", {}).get("dacapofact") for it in world.events(4, key="public")], [first, first, second, None])
    world.publish(*(told(key, calls=[{"path": "/"}] * 2, attributes={"dacapofact": first}) for key in ("order-1", "orders.v2/1")))
    keys = [wide("call", REQUESTED, first, "\n", "POST", "/", place) for place in range(2)]
    same(sorted(it.headers["idempotency-key"] for it in outside.until(4)), sorted(keys * 2))


@rule("imports")
def an_imported_call_is_not_made_again(world):
    """Complete a call whose response is in the log already, and do not make it."""
    seen = []
    begin(world, lambda request: seen.append(request) or reply(201, b"sent"))
    outcomes(world, ["/letters"])
    world.replace_log(*world.exported())
    world.handled(world.events(1, type=REQUESTED)[0]["position"])
    same((len(seen), len(world.events(type="Answered"))), (1, 1))


@rule()
def the_key_of_a_call_depends_on_nothing_else_in_its_step(world):
    """Write [its default key](#calls) into each call that has none. Other events and calls of the step, and its body, do not change it."""
    _, outside = begin(world, lambda _: reply(200))
    ann, bob = {"path": "/ann"}, {"path": "/bob"}
    calls = [ann, bob | {"method": "PUT"}, bob | {"idempotency_key": "mine"}, bob | {"body": "1"}, bob | {"body": "2"}]
    world.publish(told("k", [event("Made", "other")], calls, id="cause"))
    world.events(5, type="Heard")
    same([it.get("attributes", {}).get("dacapoplace") for it in world.events(type=REQUESTED)], ["0", "0", None, "0", "1"])
    world.replace_log(told("k", calls=[bob, ann], id="cause"))

    def key(path, method="POST", place=0):
        return wide("call", REQUESTED, "cause", "k", method, path, place)

    before = [key("/ann"), key("/bob", "PUT"), "mine", key("/bob"), key("/bob", place=1)]
    same([it.headers["idempotency-key"] for it in outside.until(7)], [*before, key("/bob"), key("/ann")])


@rule()
def the_key_of_a_call_is_forgotten_with_its_path(world):
    """If the log declares personal fields, write that key into the request, so that it is forgotten with the path."""
    world.serve()
    world.declare_names()
    outside = world.server(lambda _: reply(200))
    world.service(outside=outside.address)
    world.publish(event("Signed", "k", {"name": "Annabel"}), told("k", calls=[{"path": "/Annabel"}], id="cause"))
    world.events(1, type="Heard")
    same(key := outside.requests[0].headers["idempotency-key"], wide("call", REQUESTED, "cause", "k", "POST", "/Annabel", 0))
    world.forget("k")
    assert key not in str(world.events())


@rule()
def calls_of_earlier_releases_keep_their_keys(world):
    """Send the key that a call has in the log. If it has none, derive it from the id of its event."""
    _, outside = begin(world, lambda _: reply(200))
    call = {"to": "mail", "request": {"method": "POST", "path": "/"}, "deadline_ms": 600_000, "timeout_ms": 10_000}
    asked = event(REQUESTED, "k", {"call": call, "answer": "Answered"})
    world.publish(asked | {"id": "old"}, asked | {"attributes": {"dacapofact": "former"}})
    same([it.headers["idempotency-key"] for it in outside.until(2)], [digest(1, "old") + digest(2, "old"), "former"])


@rule()
def a_call_carries_the_trace_of_its_event(world):
    """Send the `traceparent` of a call's event if it is valid, and the call has no header of that name. With it goes a `tracestate` of
    up to 512 ASCII characters, and no `baggage`."""
    _, outside = begin(world, lambda _: reply(200))
    parent = f"00-{'1f' * 16}-{'2e' * 8}-01"
    trace = {"traceparent": parent, "tracestate": "shop=1", "baggage": "user=ann"}
    world.publish(told("k", calls=[{"path": "/"}, {"path": "/", "headers": {"Traceparent": "mine"}}], attributes=trace))
    for flaw in ({"tracestate": "x" * 513}, {"tracestate": "shop=田"}, {"traceparent": f"{parent}-more"}, {"traceparent": "nonsense"}):
        world.publish(told("k", calls=[{"path": "/"}], attributes=trace | flaw))
    sent = [[it.headers[name] for name in trace if name in it.headers] for it in outside.until(6)]
    same(sent, [[parent, "shop=1"], ["mine"], [parent], [parent], [], []])


@rule()
def attempts_keep_to_the_rate_of_their_outside(world):
    """If an outside has a rate, space all attempts evenly, also the repeated ones."""
    world.serve()
    outside = world.server(lambda request: reply(200 if request.earlier else 503))
    world.service(outside=outside.address, rate=10)
    began = time.time()
    same([it["status"] for it in outcomes(world, [f"/{n}" for n in range(8)]).values()], [200] * 8)
    times = sorted(it.time - began for it in outside.requests)
    assert all(after >= 0.099 * n for n, after in enumerate(times)), times


@rule()
def a_call_waits_while_its_outside_has_enough_at_once(world):
    """Keep to an outside's number of calls at once, also if it is above your credit. A call that waits for its turn may expire, but
    has not failed."""
    answered = barrier(world)
    world.serve()
    outside = world.server(lambda _: answered.wait() and reply(200))
    service = world.service(outside=outside.address, at_once=2)
    world.publish(*(told(f"k-{n}", calls=[{"path": "/", "timeout": PATIENCE, "deadline": 0.1}]) for n in range(5)))
    outside.until(2)
    same((outcomes(world, ["/late"], expiry=0.5)["/late"]["error"][:7], len(outside.requests)), ("expired", 2))
    answered.set()
    same([it["data"].get("status") for it in world.events(6, type="Answered")], [None] + [200] * 5)
    same((service.relay.all("nack"), len(outside.requests)), ([], 5))
    same(world.service("two", outside=outside.address, at_once=100).relay.until("hello", service="accounts.mail")["credit"], 100)

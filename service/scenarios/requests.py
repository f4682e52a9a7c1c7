"""Decisions that no event has caused, and their idempotency keys."""

import hashlib
import itertools

from .harness import deposit, event, order, rule, same, until
from .harness.web import ask


@rule()
def a_request_takes_effect_once(world):
    """A request takes effect once for its idempotency key. A repetition gets the first outcome, at any instance."""
    world.serve()
    one, two, ids = world.service(), world.service("two"), ["r", "r/0", "a&b=c %", "x" * 250]
    world.publish(deposit(4))
    first = [one.request(id) for id in ids]
    same([it[0] for it in first], ["Done"] * 4)
    same([it.request(id) for it in (one, two) for id in ids], first * 2)
    world.publish(deposit(4))
    same(([two.request(id) for id in ids], world.decided()), (first, [("Withdrawn", 1)] * 4))


@rule()
def what_a_request_has_read_is_guarded(world):
    """Guard what a request has read. After `inconsistent`, decide again."""
    world.serve()
    service = world.service()
    world.publish(deposit(9))
    service.relay.hold("publish")
    waiting = service.begin_request("r", 4, unless="frozen")
    service.relay.held()
    world.publish(deposit(1, "frozen"))
    service.relay.release()
    same((service.answer(waiting), world.decided()), (("Declined", "has 9"), []))


@rule()
def a_refusal_is_kept(world):
    """[Keep](#kept-responses) a refusal: a late copy must not succeed. Drop what was emitted beside it."""
    world.serve()
    one, two = world.service(), world.service("two")
    same(one.request("refused", 4), ("Declined", "has 0"))
    world.publish(deposit(9))
    same([it.request("refused", 4) for it in (one, two)], [("Declined", "has 0")] * 2)
    kept = [(it["key"][:17], it["version"], it["data"]["status"], type(it["data"]["body"])) for it in world.events(type="RequestAnswered")]
    same((kept, world.decided()), ([("request-accounts-", 1, 409, str)], []))


@rule("routes")
def an_answer_without_events_is_kept(world):
    """Keep also a response that rests on states and has no events."""
    world.serve()
    one, two = world.service(), world.service("two")
    empty = one.request("empty", 4, otherwise="nothing")
    world.publish(deposit(9))
    same((empty[0], [it.request("empty", 4, otherwise="nothing") for it in (one, two)], world.decided()), ("Done", [empty] * 2, []))


def post(service, key, body='{"account":"ann","amount":1}', **headers):
    """Returns the status, and whether the response says that it is a repeat."""
    headers = {"Idempotency-Key": key, "Content-Type": "application/json", **headers}
    status, _, received = until(lambda: (answer := ask(service.port, "POST", "/decide", body, headers))[0] != 503 and answer)
    return status, received["Idempotent-Replayed"]


@rule("routes")
def a_stored_response_goes_only_to_its_user(world):
    """Without a caller, keep a digest of the credentials as `user_hash`. Respond to other credentials with 422, also at a kept refusal."""
    world.serve()
    one, two = world.service(), world.service("two")
    world.publish(deposit(2))
    refused = '{"account":"bob","amount":1,"otherwise":"refuse"}'
    for header, ann, bob in [("Authorization", "Bearer ann", "Bearer bob"), ("Cookie", "id=ann", "id=bob")]:
        same([post(one, header, **{header: ann}), post(two, header, **{header: ann})], [(200, None), (200, "true")])
        same([post(two, header, **{header: bob}), post(two, header)], [(422, None)] * 2)
    same([post(one, "r", refused, Authorization=it) for it in ("Bearer ann", "Bearer bob", "Bearer ann")], [(409, None), (422, None), (409, "true")])
    same(post(two, "Authorization", Authorization="Bearer ann", Cookie="theme=dark"), (200, "true"))
    record = world.events(type="RequestAnswered")[0]
    digest = hashlib.sha256(f"{record['key']}\ncredentials\nauthorization: Bearer ann".encode()).hexdigest()[:32]
    same((record["data"]["user_hash"], world.decided()), (digest, [("Withdrawn", 1)] * 2))


@rule("routes")
def a_repeat_may_write_its_json_in_another_way(world):
    """Compare JSON without its spaces and the order of its members. Give a stored response the header `Idempotent-Replayed`."""
    world.serve()
    service = world.service()
    world.publish(deposit(9))
    bodies = ['{"account":"ann","amount":1}', '{ "amount": 1, "account": "ann" }']
    for key, (first, second) in {"a": bodies, "b": bodies[::-1]}.items():
        same([post(service, key, it) for it in (first, second, first.replace("1", "2"))], [(200, None), (200, "true"), (422, None)])
    same(world.decided(), [("Withdrawn", 1)] * 2)


@rule("decide")
def an_empty_decision_is_made_anew(world):
    """Do not keep a decision that neither emits nor refuses: only its caller knows the response."""
    world.serve()
    service = world.service()
    same(service.request("empty", 4, otherwise="nothing"), ("Done", []))
    world.publish(deposit(9))
    service.request("empty", 4, otherwise="nothing")
    same((world.decided(), world.events(type="RequestAnswered")), ([("Withdrawn", 4)], []))


@rule()
def a_failure_is_not_kept(world):
    """Do not keep any other failure: the request may be repeated."""
    world.serve()
    service = world.service()
    same(service.request("r", needs="ann")[0], "Failed")
    world.publish(deposit(1))
    same((service.request("r", needs="ann")[0], world.decided()), ("Done", [("Withdrawn", 1)]))


@rule()
def overlapping_copies_get_the_first_outcome(world):
    """Copies that overlap at two instances get the outcome that entered the log first, whatever each has decided."""
    world.serve()
    slow, quick = world.service(), world.service("two")
    # The slow copy is held before it reads its account, or when it has decided. Then the balance changes, and the quick one comes.
    cases = [("read", 4, 0), ("read", 0, 0), ("publish", 4, 0), ("publish", 8, 0), ("publish", 0, 4), ("publish", 4, -1), ("publish", 0, 1)]
    for n, (kind, balance, change) in enumerate(cases):
        account = f"account-{n}"
        world.handled(world.publish(deposit(balance, account)))
        # A route without an adapter may have the state at hand, and read only the key of its answer.
        reads_answers = slow.has_routes and not world.described.get("adapter")
        slow.relay.hold(kind, "request-" if kind == "read" and reads_answers else account)
        waiting = slow.begin_request(f"r-{n}", 4, account=account)
        slow.relay.held()
        if change:
            world.publish(deposit(change, account))
        first, is_covered = quick.request(f"r-{n}", 4, account=account), balance + change >= 4
        if not is_covered:
            world.publish(deposit(9, account))
        slow.relay.release()
        same((n, first[0], slow.answer(waiting)), (n, "Done" if is_covered else "Declined", first))
        same(world.decided(key=account), [("Withdrawn", 4)] * is_covered)


@rule()
def many_copies_at_one_instance_get_one_outcome(world):
    """So do copies that overlap at one instance, among other requests for the same key."""
    world.serve()
    service = world.service()
    world.publish(deposit(5))
    waiting = [[service.begin_request(f"r-{n}") for _ in range(3)] for n in range(8)]
    answers = [[service.answer(it) for it in copies] for copies in waiting]
    same(answers, [copies[:1] * 3 for copies in answers])
    same((sorted(copies[0][0] for copies in answers), world.decided()), (["Declined"] * 3 + ["Done"] * 5, [("Withdrawn", 1)] * 5))


@rule("decide")
def a_copy_that_fails_on_what_the_first_did_gets_its_outcome(world):
    """So does a copy that fails because it sees what the first one has done."""
    world.serve()
    slow, quick = world.service(), world.service("two")
    world.handled(world.publish(deposit(4)))
    slow.relay.hold("read", '"ann"')
    waiting = slow.begin_request("r", 4, needs="ann")
    slow.relay.held()
    first = quick.request("r", 4, needs="ann")
    slow.relay.release()
    same((first[0], slow.answer(waiting)), ("Done", first))


@rule()
def a_request_outlasts_a_lost_publish_and_a_lost_receipt(world):
    """A request whose `publish` or `receipts` is lost takes effect once, and gets a response."""
    world.serve()
    service = world.service()
    for round, kind in enumerate(["publish", "receipts"], 1):
        world.publish(deposit(1))
        service.relay.hold(kind)
        waiting = service.begin_request(kind)
        service.relay.held()
        service.relay.cut()
        same((service.answer(waiting)[0], world.decided()), ("Done", [("Withdrawn", 1)] * round))


@rule()
def a_throttled_request_waits_for_resume(world):
    """After `throttled`, wait for `resume`, and send the same events again."""
    world.serve()
    service = world.service()
    service.relay.change = lambda frame: None if frame["kind"] == "publish" else frame
    waiting = service.begin_request("r", 0)
    sent = service.relay.until("publish")
    service.relay.change = lambda frame: frame
    service.relay.tell({"kind": "receipts", "request": sent["request"], "receipts": [{"status": "throttled"} for _ in sent["events"]]})
    world.round_trip()
    same(service.relay.all("publish"), [sent])
    service.relay.tell({"kind": "resume"})
    same((service.answer(waiting)[0], service.relay.until("publish", 2)["events"]), ("Done", sent["events"]))


@rule()
def a_decision_on_another_log_is_not_sent_again(world):
    """Do not send a pending decision to another log. Decide again, or fail."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(9)))
    service.relay.hold("publish")
    waiting = service.begin_request("r", 4)
    service.relay.held()
    world.replace_log(deposit(2))
    assert service.answer(waiting) in [("Declined", "has 2"), ("LogReplaced", None)]
    same(world.decided(), [])


@rule("waiting")
def a_decision_that_outlasts_its_log_is_not_published(world):
    """The same holds for a decision that is still running when the log is replaced."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(9)))
    waiting = service.begin_request("r", 4, gate=world.gate, how="stubborn")
    service.until(gate="enters")
    world.replace_log(deposit(2))
    world.round_trip()
    world.open_gate()
    assert service.answer(waiting) in [("Declined", "has 2"), ("LogReplaced", None)]
    same(world.decided(), [])


@rule()
def the_ids_of_requests_and_of_events_do_not_meet(world):
    """An idempotency key may equal the id of a handled event, whichever comes first. Both take effect."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(99), order("event-first")))
    first = [service.request("event-first"), service.request("request-first")]
    world.handled(world.publish(order("request-first")))
    same([service.request("event-first"), service.request("request-first")], first)
    same((world.decided(), service.relay.all("nack")), ([("Withdrawn", 1)] * 4, []))


@rule("decide")
def the_ids_of_earlier_releases_are_recognised(world):
    """Events with the ids `SERVICE/KEY/n` are that request's outcome, unless they have a cause: then an earlier release's handler
    wrote them."""
    world.serve()
    service, long = world.service(), "x" * 250

    def written(id, **more):
        return event("Withdrawn", "ann", {"amount": 1}, id=id, source="accounts", **more)

    hashed = hashlib.sha256(f"accounts/{long}".encode()).hexdigest()
    last = world.publish(deposit(99), written("accounts/old/0"), written("accounts/old/1"), written(f"{hashed}/0"))
    same(service.outcome(service.begin_request("old")), [[last - 2, 2, True], [last - 1, 3, True]])
    same(service.request(long), ("Done", [last]))
    last = world.publish(event("Other", "k", id="handled"), written("accounts/handled/0", causation="handled"))
    same([service.request("handled") for _ in range(2)], [("Done", [last + 1])] * 2)
    service.request("new")
    same([it["id"] for it in world.events(type="Withdrawn")][5:], ["accounts/new/0"])


@rule("decide")
def a_decision_without_an_id_is_new_each_time(world):
    """A decision without an idempotency key is a new one each time, and nothing is kept of it."""
    world.serve()
    service = world.service()
    world.publish(deposit(2))
    same([service.request(None)[0] for _ in range(3)], ["Done", "Done", "Declined"])
    same((len(world.decided()), world.events(type="RequestAnswered")), (2, []))


@rule("routes")
def a_key_is_for_one_caller_and_one_content(world):
    """An idempotency key is valid for one `Caller`, and another content under it gets 422. The request is kept without its secrets."""
    world.serve()
    port = world.service().port
    world.publish(deposit(9))
    for caller, amount, status in [("a", 1, 200), ("a", 2, 422), ("b", 3, 200)]:
        body = {"account": "ann", "amount": amount, "password": "sesame"}
        same(ask(port, "POST", "/decide", body, {"Idempotency-Key": "r", "Caller": caller})[0], status)
    kept = [it["data"]["request"] for it in world.events(type="RequestAnswered")]
    same([(it["caller"], it["key"], it["body"]["amount"]) for it in kept], [("a", "r", 1), ("b", "r", 3)])
    assert "sesame" not in str(world.events())


@rule("routes")
def a_key_that_has_expired_gets_409(world):
    """Once a record has expired, respond to its key with 409, `first_status` and `took_effect`."""
    world.serve("--keep-requests", "1s")
    service = world.service()
    same(service.request("r", 0)[0], "Done")
    until(lambda: "dacapoannex" in world.events(type="RequestAnswered")[0].get("attributes", ()), "the record expires")
    status, body, _ = ask(world.service("two").port, "POST", "/decide", {"account": "ann", "amount": 0}, {"Idempotency-Key": "r"})
    same((status, body["first_status"], body["took_effect"], len(world.decided())), (409, 200, True, 1))


@rule("waiting")
def a_slow_request_gets_through_a_backlog(world):
    """A decision that waits is not overtaken by your own handlers again and again."""
    world.serve()
    service, fed = world.service(), []

    def feed():
        if len(fed) < 256 + len(service.relay.all("completed")):
            fed.extend(orders := [order(f"o-{len(fed) + n}") for n in range(256)])
            world.publish(*orders)

    feed()
    world.decided(8)
    waiting = service.begin_request("r", 0, pause=0.2)
    until(lambda: feed() or waiting in service.all("n"), "the answer")
    same(service.answer(waiting)[0], "Done")
    assert len(service.all("pauses")) <= 6, service.all("pauses")


@rule("waiting")
def a_handler_is_not_starved_by_requests(world):
    """Nor is a handler that waits overtaken by your own decisions again and again."""
    world.serve()
    service = world.service()
    world.publish(order("o", 7, pause=0.1))
    for n in itertools.count():
        service.request(f"r-{n}", 0)
        assert len(service.all("pauses")) <= 8, service.all("pauses")
        if world.events(type="Declined"):
            break


@rule("waiting")
def a_step_that_keeps_failing_lets_others_by(world):
    """A step that other writers make start again and again lets the steps that share its keys go in between."""
    world.serve()
    service = world.service()

    def overtake(frame):
        if frame["kind"] == "publish" and frame.get("guards"):
            world.publish(deposit(0, "busy"))
        return frame

    service.relay.change = overtake
    service.begin_request("unlucky", 0, unless="busy")
    service.relay.until("receipts", 3)
    world.handled(world.publish(order("o")))
    same(service.request("other", 0)[0], "Done")
    service.relay.change = lambda frame: frame


@rule("decide")
def many_reads_wait_in_order(world):
    """Keep fewer reads open than a bus allows, and let the others wait in order. After `limit_reached`, later ones would overtake."""
    world.serve()
    service = world.service()
    # A client may keep few reads open until it has seen that pages are small.
    same([service.state(f"small-{n}") for n in range(30)], [0] * 30)
    before = len(service.relay.all("read"))
    service.relay.hold("read")
    asked = [service.begin("state", key=f"k-{n}") for n in range(300)]
    service.relay.until("read", before + 100)
    service.relay.until("ping", len(service.relay.all("ping")) + 1)
    assert len(service.relay.all("read")) - before < 256
    service.relay.release()
    same([service.outcome(n)["balance"] for n in asked], [0] * 300)


@rule("waiting")
def an_open_request_is_finished_at_sigterm(world):
    """At SIGTERM, finish the decisions that are open."""
    world.serve()
    service = world.service()
    service.begin_request("r", 0, gate=world.gate)
    service.until(gate="enters")
    pings = len(service.relay.all("ping"))
    service.process.terminate()
    service.relay.until("credit", credit=0)
    service.relay.until("ping", pings + 2)
    world.open_gate()
    same((service.ended(), world.decided()), (0, [("Withdrawn", 0)]))


@rule()
def the_events_of_a_request_continue_its_trace(world):
    """Give all events of a request its `traceparent` and `tracestate`. Ignore a malformed trace. A repeat may have another."""
    world.serve()
    service, withdrawal = world.service(), {"account": "ann", "amount": 0}
    parent, other = (f"00-{digits * 16}-{'cd' * 8}-01" for digits in ("ab", "ef"))
    for id, traceparent, tracestate in [("a", parent, "shop=1"), ("a", other, "shop=2"), ("b", "nonsense", "shop=1"), ("c", other, "x" * 513)]:
        trace = {"traceparent": traceparent, "tracestate": tracestate}
        same(service.answer(service.begin("decide", id=id, order=withdrawal, trace=trace))[0], "Done")
    traces = [[it["attributes"].get(name) for name in trace] for it in world.events(type="Withdrawn")]
    same(traces, [[parent, "shop=1"], [None, None], [other, None]])
